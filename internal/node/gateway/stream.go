package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/node/upload"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// These are the values of [Frame.Type].
const (
	frameStarted   = "started"
	frameValue     = "value"
	frameHeartbeat = "heartbeat"
	frameEnd       = "end"

	// Only programs have these.
	frameStdout = "stdout"
	frameStderr = "stderr"
	frameFiles  = "files"

	frameGap = "gap" // Only runs have it.
)

// A Frame is one message of a stream.
type Frame struct {
	Type    string          `json:"type" enum:"started,value,heartbeat,end,stdout,stderr,gap,files" doc:"started: the endpoint runs, and value is its first one. value: one more. heartbeat: nothing happened for a while; SSE has a comment instead, unless the frame has the member waiting. end: the last frame. A stream without it was cut. stdout, stderr: value is text from a program. gap: frames of a run, up to seq, are no longer kept. files: bytes is a part of the tar archive with what a program was asked to fetch. Skip frames of other types."`
	Seq     uint64          `json:"seq,omitempty" doc:"Number of the frame in the output of a run, from 1."`
	Context string          `json:"context,omitempty" doc:"Id of the context, in the first and the last frame."`
	Value   json.RawMessage `json:"value,omitempty" doc:"Any JSON."`
	Outcome string          `json:"outcome,omitempty" enum:"ok,error,canceled,deadline,link_lost" doc:"How the work ended, in the last frame."`
	Result  json.RawMessage `json:"result,omitempty" doc:"The result of the endpoint, if the outcome is ok. Any JSON."`
	Problem *web.Problem    `json:"problem,omitempty" doc:"What went wrong, if the outcome is not ok."`
	Bytes   []byte          `json:"bytes,omitempty" doc:"The exact output of a program, if it is not UTF-8."`
	Dropped uint64          `json:"dropped,omitempty" doc:"How many frames a gap stands for."`
	Run     *journal.Run    `json:"run,omitempty" doc:"The state of a run, in the first and the last frame."`
	Waiting *Waiting        `json:"waiting,omitempty" doc:"In a heartbeat that comes at once if the work has to wait for a worker."`
	Exit    *Exit           `json:"exit,omitempty" doc:"In the last frame of a program that has ended by itself."`
	Size    *int            `json:"size,omitempty" doc:"Only in application/vnd.tandem.frames: so many raw bytes follow the newline of this frame. They are its value, or in the last frame its result."`

	raw []byte // the bytes that Size counts
}

// withBytes returns f with data as its raw bytes.
func (f Frame) withBytes(data []byte) Frame {
	f.Size, f.raw = new(len(data)), data
	return f
}

// largeValue is the size from which the value of a frame is written without being copied.
const largeValue = 32 << 10

// send writes f to out, as the event with that id. id may be empty. A large value or result is written separately,
// because encoding it with the frame would copy it.
func (f Frame) send(out *web.Stream, id string) error {
	switch v, result := f.Value, f.Result; {
	case f.Size != nil:
		return out.SendBytes(f, f.raw)
	case len(v) >= largeValue:
		f.Value = nil
		return out.SendWith(f.Type, id, f, "value", v)
	case len(result) >= largeValue:
		f.Result = nil
		return out.SendWith(f.Type, id, f, "result", result)
	}
	return out.Send(f.Type, id, f)
}

// Waiting is the place of work in the queue for workers, when it began to wait.
type Waiting struct {
	Ahead   int `json:"ahead" doc:"How many jobs come first."`
	Busy    int `json:"busy" doc:"How many workers are busy."`
	Workers int `json:"workers" doc:"How many workers there are."`
}

// errHeartbeat interrupts a read from a stream when a heartbeat is due.
var errHeartbeat = errors.New("heartbeat")

// stream opens the endpoint and answers with its stream. The caller writes the last frame, with the returned answer.
func stream(ctx context.Context, to *reply, p *cluster.Portal, in *runInput, arg value.Data) (*answer, error) {
	if err := to.allowStream(in); err != nil {
		return nil, err
	}
	task := cluster.Task[value.Data, value.Undecoded, value.Data, value.Undecoded, value.Undecoded](in.Endpoint)
	ret, err := invoke.Open(ctx, p, task, arg, func(ctx, reading context.Context, s *cluster.Parent[value.Data, value.Undecoded, value.Undecoded], first value.Undecoded) error {
		defer accept(ctx, to, s, upload.Message.Data)()
		started, err := to.valueFrame(in, first)
		if err != nil {
			return err
		}
		return relay(reading, to, s, started, func(v value.Undecoded) error {
			f, err := to.valueFrame(in, v)
			switch {
			case err != nil:
				return err
			case !to.isRaw:
				return to.write(f)
			case f.Size == nil || !in.wantsBytes():
				return streamsError(in, http.StatusNotAcceptable).WithHint("the endpoint has sent a value that Accept rules out, and was canceled; accept " + web.Lines)
			}
			return to.writeRaw(f.raw)
		})
	})
	if err != nil {
		return nil, err
	}
	return to.result(in, ret)
}

// allowStream decides whether the client gets a stream as frames or raw. It refuses a request with an Idempotency-Key,
// because a stream is not stored for a repeat, and a client whose Accept header rules out a stream.
func (r *reply) allowStream(in *runInput) error {
	switch {
	case in.Key != "":
		return web.Problemf(http.StatusUnprocessableEntity, "key-stream", "%s returns a stream, which cannot be repeated", r.j).
			WithHint("leave out Idempotency-Key")
	case r.kind != "" || in.Accept == "" || strings.Contains(in.Accept, "*"):
		return nil
	// A client that uploads a stream may want only the result, as JSON.
	case web.Quality(in.Accept, web.Bytes) > 0, in.program == nil && in.Input != "" && web.Quality(in.Accept, web.JSON) > 0:
		r.isRaw = true
		return nil
	}
	return streamsError(in, http.StatusNotAcceptable).WithHint("accept " + web.Lines + ", " + web.SSE + " or " + web.Bytes)
}

// streamsError refuses a request that does not suit an endpoint that streams.
func streamsError(in *runInput, status int) *web.Problem {
	return web.Problemf(status, "streams", "%s returns a stream", strings.TrimSuffix(in.Name+"/"+in.Endpoint, "/"))
}

// valueFrame returns the frame for a value of the endpoint. Bytes stay raw if the client can take them so.
func (r *reply) valueFrame(in *runInput, v value.Undecoded) (Frame, error) {
	f := Frame{Type: frameValue}
	if r.kind == web.Frames || r.isRaw {
		if data, ok := v.SentBytes(); ok {
			return f.withBytes(data), nil
		}
	}
	text, err := v.JSON()
	if f.Value = json.RawMessage(text); err != nil {
		return f, &cluster.BadMessage{What: "message", Endpoint: in.Endpoint, Want: "bytes or JSON", Why: err.Error()}
	}
	return f, nil
}

// outputFrame returns a frame of that type with output of a program. JSON strings must be valid UTF-8, so other output
// also comes as Bytes, which are exact.
func (r *reply) outputFrame(kind string, data []byte) Frame {
	f := Frame{Type: kind}
	if r.kind == web.Frames {
		return f.withBytes(data)
	}
	if kind != frameFiles {
		f.Value = json.RawMessage(value.Text(strings.ToValidUTF8(string(data), "\uFFFD")))
	}
	if kind == frameFiles || !utf8.Valid(data) {
		f.Bytes = data
	}
	return f
}

// relay passes the stream s on to the client until the endpoint has ended: the first value in started, then each
// message through write, and heartbeats between them.
func relay[Down, Up, Ret any](ctx context.Context, to *reply, s *cluster.Parent[Down, Up, Ret], started Frame, write func(Up) error) error {
	flush := func() error { // A burst of messages takes few writes.
		if s.State().Unread > 0 {
			return nil
		}
		return to.flush()
	}
	err := to.begin(started)
	silence, breakSilence := to.silence(), to.heartbeat
	if to.mayBeShort {
		silence, breakSilence = shortProgram, to.flush
	} else if err == nil {
		err = flush()
	}
	// Each round lasts until the next heartbeat is due.
	for ; err == nil; silence, breakSilence = to.silence(), to.heartbeat {
		beat, stop := context.WithTimeoutCause(ctx, silence, errHeartbeat)
		err = copyValues(beat, s, write, flush)
		if err == nil {
			// The endpoint may go on working after its stream has ended.
			if _, err = s.Result(beat); !errors.Is(err, errHeartbeat) {
				stop()
				return nil // Open returns the outcome.
			}
		}
		if stop(); errors.Is(err, errHeartbeat) {
			err = breakSilence()
		}
	}
	return err
}

// copyValues writes and flushes the messages of s until they end or ctx is done.
func copyValues[Down, Up, Ret any](ctx context.Context, s *cluster.Parent[Down, Up, Ret], write func(Up) error, flush func() error) error {
	for v, err := range s.All(ctx) {
		if err == nil {
			err = write(v)
		}
		if err == nil {
			err = flush()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
