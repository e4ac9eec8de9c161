package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/node/invoke"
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

	// Only runs have these.
	frameStdout = "stdout"
	frameStderr = "stderr"
	frameGap    = "gap"
)

// A Frame is one message of a stream.
type Frame struct {
	Type    string          `json:"type" enum:"started,value,heartbeat,end,stdout,stderr,gap" doc:"started: the endpoint runs, and value is its first one. value: one more. heartbeat: nothing happened for a while; SSE has a comment instead, unless the frame has the member waiting. end: the last frame. A stream without it was cut. stdout, stderr: value is text from the program of a run that node exec has started. gap: frames of a run, up to seq, are no longer kept."`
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
}

// largeValue is the size from which the value of a frame is written without being copied.
const largeValue = 32 << 10

// send writes f to out, as the event with that id. id may be empty. A large value or result is written separately,
// because encoding it with the frame would copy it.
func (f Frame) send(out *web.Stream, id string) error {
	switch v, result := f.Value, f.Result; {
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

// A relay passes the stream of an endpoint on to the client.
type relay struct {
	*web.Stream
	to *reply
	s  *invoke.Stream
}

// stream opens the endpoint and answers with its stream. The caller writes the last frame. It refuses a request with an
// Idempotency-Key, because a stream is not stored for a repeat, and a client whose Accept header rules out a stream.
// The result is that of the endpoint.
func stream(ctx context.Context, to *reply, p *cluster.Portal, in *runInput, arg value.Data) (value.JSON, error) {
	switch {
	case in.Key != "":
		return nil, web.Problemf(http.StatusUnprocessableEntity, "key-stream", "%s/%s returns a stream, which cannot be repeated", in.Name, in.Endpoint).
			WithHint("leave out Idempotency-Key")
	case to.kind == "" && in.Accept != "" && !strings.Contains(in.Accept, "*"):
		return nil, streamsError(in, http.StatusNotAcceptable).WithHint("accept " + web.Lines + " or " + web.SSE)
	}
	task := cluster.Task[value.Data, value.JSON, value.JSON, value.JSON, value.JSON](in.Endpoint)
	ret, err := invoke.Open(ctx, p, task, arg, func(ctx, reading context.Context, s *invoke.Stream, first value.JSON) error {
		// Other requests may send messages to the stream until this function returns.
		defer to.j.setStream(ctx, s)()
		t := &relay{to.begin(), to, s}
		if err := t.write(Frame{Type: frameStarted, Context: to.j.id.String()}, first); err != nil {
			return err
		}
		return t.copy(reading)
	})
	return ret.OrNull(), err
}

// streamsError refuses a request that does not suit an endpoint that streams.
func streamsError(in *runInput, status int) *web.Problem {
	return web.Problemf(status, "streams", "%s/%s returns a stream", in.Name, in.Endpoint)
}

// copy writes the values of the endpoint, and heartbeats between them, until the endpoint has ended.
func (t *relay) copy(ctx context.Context) error {
	for ended := false; ; { // Each round lasts until the next heartbeat is due.
		beat, stop := context.WithTimeoutCause(ctx, t.to.interval, errHeartbeat)
		var err error
		if !ended {
			ended, err = t.values(beat)
		}
		if ended && err == nil {
			_, err = t.s.Result(beat) // The endpoint may go on working after its stream has ended.
			if !errors.Is(err, errHeartbeat) {
				stop()
				return nil // Open returns the outcome.
			}
		}
		stop()
		if errors.Is(err, errHeartbeat) {
			err = t.to.heartbeat()
		}
		if err != nil {
			return err
		}
	}
}

// values writes the values of the stream until ctx is done or the stream ends. ended reports that the stream has ended
// without an error.
func (t *relay) values(ctx context.Context) (ended bool, err error) {
	for v, err := range t.s.All(ctx) {
		if err != nil {
			return false, err
		}
		if err := t.write(Frame{Type: frameValue}, v); err != nil {
			return false, err
		}
	}
	return true, nil
}

// write writes f with v as its value. It flushes when no more values wait.
func (t *relay) write(f Frame, v value.JSON) error {
	f.Value = json.RawMessage(v)
	return t.to.j.write(func() error {
		err := f.send(t.Stream, "")
		if err == nil && t.s.State().Unread == 0 {
			err = t.Flush()
		}
		return err
	})
}
