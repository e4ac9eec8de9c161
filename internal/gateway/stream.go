package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// These are the values of [Frame.Type].
const (
	frameStarted   = "started"
	frameValue     = "value"
	frameHeartbeat = "heartbeat"
	frameEnd       = "end"

	// Only programs have these, and functions whose client asks for their logs.
	frameStdout = "stdout"
	frameStderr = "stderr"
	frameFiles  = "files"

	// Only runs have these.
	frameGap   = "gap"
	frameRetry = "retry"
)

type (
	// A Frame is one message of a stream.
	Frame = api.Frame
	// Waiting is the position of work in the queue for workers.
	Waiting = api.Waiting
	// An Exit says how a program has ended by itself.
	Exit = api.Exit
)

// errHeartbeat interrupts a read from a stream when a heartbeat is due.
var errHeartbeat = errors.New("heartbeat")

// relayStream implements [job.Work].Serve. It passes input to s, and its output to the client. The caller writes the last
// frame.
func (c *call) relayStream(ctx, reading context.Context, s *job.Stream) error {
	to := c.to
	defer to.j.AcceptInput(ctx, s)()
	if to.input != nil {
		to.input.start(to)
	}
	if s.Spec.Program != nil {
		to.mayBeShort = s.Spec.NoInput && to.kind == web.Frames
		c.output = programOutput{to: to}
		err := relay(reading, to, s, Frame{}, c.output.write)
		return cmp.Or(err, c.output.finish())
	}
	started, err := to.valueFrame(s, s.First)
	if err != nil {
		return err
	}
	return relay(reading, to, s, started, func(m job.Message) error {
		f, err := to.valueFrame(s, m.Value)
		switch {
		case err != nil:
			return err
		case !to.isRaw:
			return to.write(f)
		case f.Size == nil || !c.in.wantsBytes():
			return streamsError(c.in, http.StatusNotAcceptable).WithHint("the endpoint has sent a value that Accept rules out, and was canceled; accept " + web.Lines)
		}
		return to.writeRaw(f.Raw)
	})
}

// allowStream decides whether the client gets a stream as frames or raw. It refuses a request with an Idempotency-Key,
// because a stream is not stored for a repeat, and a client whose Accept header rules out a stream.
func (r *reply) allowStream(in *runInput) error {
	hasBytesArgument := in.Input == "" && in.Type == web.Bytes
	switch {
	case hasBytesArgument && r.kind == "" && !strings.Contains(strings.ToLower(in.Accept), web.Bytes):
		return streamsError(in, http.StatusUnsupportedMediaType).
			WithHint("accept " + web.Lines + " or " + web.SSE + "; to send the body as the input of the stream, add ?input=body")
	case in.Key != "":
		return web.Problemf(http.StatusUnprocessableEntity, "key-stream", "%s returns a stream, which cannot be repeated", r.j).
			WithHint("leave out Idempotency-Key")
	case r.kind != "" || in.Accept == "" || strings.Contains(in.Accept, "*"):
		return nil
	// A client that uploads a stream may want only the result, as JSON.
	case web.Quality(in.Accept, web.Bytes) > 0, in.program == nil && in.Input != "" && web.Quality(in.Accept, web.JSON) > 0:
		r.isRaw = true
		if in.program != nil && len(in.program.Fetch)+len(in.program.FetchBase64) > 0 {
			return web.Problemf(http.StatusNotAcceptable, "streams", "fetched files come in frames").WithHint("accept " + web.Frames + " or " + web.Lines)
		}
		return nil
	}
	return streamsError(in, http.StatusNotAcceptable).WithHint("accept " + web.Lines + ", " + web.SSE + " or " + web.Bytes)
}

// streamsError refuses a request that does not suit an endpoint that streams.
func streamsError(in *runInput, status int) *web.Problem {
	return web.Problemf(status, "streams", "%s returns a stream", strings.TrimSuffix(in.Name+"/"+in.Endpoint, "/"))
}

// valueFrame returns the frame for a value of the endpoint. Bytes stay raw if the client can take them so.
func (r *reply) valueFrame(s *job.Stream, v value.Undecoded) (Frame, error) {
	f := Frame{Type: frameValue}
	if r.kind == web.Frames || r.isRaw {
		if data, ok := v.SentBytes(); ok {
			return f.WithBytes(data), nil
		}
	}
	text, err := s.JSON(v)
	f.Value = json.RawMessage(text)
	return f, err
}

// outputFrame returns a frame of that type with output of a program. JSON strings must be valid UTF-8, so other output
// also comes as Bytes, which are exact.
func (r *reply) outputFrame(kind string, data []byte) Frame {
	f := Frame{Type: kind}
	if r.kind == web.Frames {
		return f.WithBytes(data)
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
func relay(ctx context.Context, to *reply, s *job.Stream, started Frame, write func(job.Message) error) error {
	var unread uint64       // how many messages are known to wait
	flush := func() error { // A burst of messages takes few writes.
		if unread > 1 {
			unread--
			return nil
		}
		if unread = uint64(s.State().Unread); unread > 0 {
			return nil
		}
		return to.flush()
	}
	writeAndFlush := func(m job.Message) error {
		to.mu.Lock()
		defer to.mu.Unlock()
		if err := write(m); err != nil {
			return err
		}
		return flush()
	}
	err := to.begin(started)
	idle, keepAlive := to.untilHeartbeat(), to.heartbeat
	if to.mayBeShort {
		idle, keepAlive = shortProgram, to.flush
	} else if err == nil {
		err = to.exclusively(flush)
	}
	// Each round lasts until the next heartbeat is due.
	for ; err == nil; idle, keepAlive = to.untilHeartbeat(), to.heartbeat {
		beat, stop := context.WithTimeoutCause(ctx, idle, errHeartbeat)
		err = s.Receive(beat, writeAndFlush)
		if err == nil {
			// The endpoint may go on working after its stream has ended.
			if err = s.Wait(beat); !errors.Is(err, errHeartbeat) {
				stop()
				return nil // Job.Run returns the outcome.
			}
		}
		stop()
		if errors.Is(err, errHeartbeat) {
			err = to.exclusively(keepAlive)
		}
	}
	return err
}
