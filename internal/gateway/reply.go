package gateway

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A reply writes the response to one request. If the client accepts a stream, the reply sends heartbeats while the work
// waits for a worker or a function runs. Otherwise a proxy would take the silence for a failure.
type reply struct {
	w        http.ResponseWriter
	j        *job.Job
	kind     string        // the type of stream that the client accepts, or ""; see [web.FormatOf]
	interval time.Duration // time between heartbeats
	pause    time.Duration // how long the client may pause in a stream; see setPause
	idDelay  time.Duration // replaces firstHeartbeat, unless it is zero
	input    *bodyInput    // nil unless the body of the request is the input of the work
	upload   *arrival      // nil unless the argument is passed on while it arrives; nothing is written before its end

	endID identity.UUID // the id by which the history knows the work, once that has ended; otherwise zero

	// started is the first frame while it is held back; see begin. startDelay is how long that may last.
	started    *Frame
	startDelay time.Duration

	isCall     bool // the run that the client reads ends with the request
	tellsSteps bool // see [api.PreferSteps]
	mayBeShort bool // the first frame may stay in the buffer for shortProgram

	isRaw  bool // the client gets the bytes of a stream without frames
	hasRaw bool // some of them were written
	isCut  bool // the work has failed after that, so the response must break off

	mu         sync.Mutex // held for each write while writeLog may be called, and for logFailure
	logFailure error      // why writeLog has failed

	stream   *web.Stream             // nil until the first frame
	pulse    *web.Pulse              // sends heartbeats; nil if there are none
	position atomic.Pointer[Waiting] // the position in the queue for the next heartbeat, or nil

	instance atomic.Pointer[string] // the id of the entity's actor, or nil

	// writing is when the current or failed write to the client began, as a duration after j.Since. It is zero if there
	// is no such write.
	writing    atomic.Int64
	writePause atomic.Int64             // replaces [web.WriteTimeout], unless it is zero
	body       atomic.Pointer[web.Body] // the body of the request, if the work reads it as its input
}

// maxStreamIdle is the longest silence for a client that has asked for a stream. HTTP libraries may give up
// after 5 seconds.
const maxStreamIdle = 3 * time.Second

// newReply returns the reply to a request with that Accept header.
func (g *Gateway) newReply(w http.ResponseWriter, accept string) *reply {
	r := &reply{w: w, kind: web.FormatOf(accept), interval: g.cfg.Heartbeat, startDelay: g.startDelay}
	if r.kind != "" {
		r.interval = min(r.interval, maxStreamIdle)
	}
	return r
}

// setPause sets how long the client of req may pause. Clients of JSON streams must read within [web.WriteTimeout]
// unless they ask for more. carriesBytes says that the request or its answer may be a stream of bytes.
func (r *reply) setPause(req *http.Request, carriesBytes bool) (err error) {
	if r.pause, err = pauseOf(req); err != nil {
		return err
	}
	isJSON := !carriesBytes && r.kind != web.Frames
	if isJSON && req.Header.Get(headerPause) == "" {
		return nil
	}
	web.SetWriteTimeout(req, r.pause)
	r.writePause.Store(int64(r.pause))
	return nil
}

// startDelay is how long the first frame of a stream may be held back; see [reply.begin].
const startDelay = 250 * time.Millisecond

// shortProgram is how long the first frame of a program without input waits for the next one. The whole answer of a
// short program then takes one write.
const shortProgram = 10 * time.Millisecond

// firstHeartbeat is when a client of [web.Frames] gets the headers at the latest. It can then cancel its work by id.
// earlyHeartbeat replaces it for [Options.EarlyID], at the price of a second write for more jobs.
const firstHeartbeat, earlyHeartbeat = 100 * time.Millisecond, 5 * time.Millisecond

// shortWait is how long work waits for a worker before its client is told. Under load, most work waits for a moment,
// and telling each client would slow all of them.
const shortWait = 50 * time.Millisecond

// waits sends the position of the work in the queue, if heartbeats are being sent and the wait is not short. It does not
// block.
func (r *reply) waits(w work.Waiting) {
	r.position.Store(&Waiting{Ahead: w.Ahead, Busy: w.Busy, Workers: w.Workers})
	if r.tellsSteps { // Without the id, the client could not cancel this work before the work whose worker it would get.
		r.pulse.Within(0)
		return
	}
	r.pulse.Within(shortWait)
}

// assigned ends the wait for a worker, and tells a client that has asked for it the node which gets the work. A function
// has no other sign of its begin.
func (r *reply) assigned(node string) error {
	r.position.Store(nil)
	if !r.tellsSteps || r.pulse == nil {
		return nil
	}
	return r.exclusively(func() error {
		r.tellInstance()
		return r.timed(func() error { return r.send(Frame{Type: frameHeartbeat, Context: r.j.ID.String(), Node: node}) })
	})
}

// startHeartbeats sends heartbeats until stopHeartbeats is called, if the client accepts a stream. They continue while
// canceled work cleans up.
func (r *reply) startHeartbeats() {
	if r.kind == "" {
		return
	}
	first := r.interval
	if r.kind == web.Frames {
		first = min(first, cmp.Or(r.idDelay, firstHeartbeat))
	}
	r.pulse = web.NewPulse(first, r.interval, func() bool {
		r.upload.wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.tellInstance()
		var err error
		if w := r.position.Swap(nil); w != nil {
			err = r.timed(func() error { return r.send(Frame{Type: frameHeartbeat, Context: r.j.ID.String(), Waiting: w}) })
		} else {
			err = r.heartbeat()
		}
		if err != nil {
			r.j.Cancel(err) // The client is gone or does not read, so cancel its work.
		}
		return err == nil
	})
}

// stopHeartbeats ends the heartbeats, and waits for one that is being written. It may be called more than once.
func (r *reply) stopHeartbeats() { r.pulse.Stop() }

// begin stops the heartbeats and writes the frame started, which has the first value of a stream. From then on, only
// the caller writes.
//
// Pools report a start before the handler has seen its argument. So for a client that has not asked for a stream, begin
// holds an empty first value back for a moment. A handler that rejects its argument then causes status 422.
func (r *reply) begin(started Frame) error {
	r.stopHeartbeats()
	r.mu.Lock()
	defer r.mu.Unlock()
	started.Instance = r.tellInstance()
	if r.isRaw {
		return r.writeRaw(started.Raw)
	}
	started.Type, started.Context = frameStarted, r.j.ID.String()
	if r.kind == "" && string(started.Value) == string(value.Null) {
		r.started = &started
		return nil
	}
	return r.write(started)
}

// open returns the stream, and creates it on first use. It has lines of JSON, unless the client has asked for
// another format.
func (r *reply) open() *web.Stream {
	if r.stream != nil {
		return r.stream
	}
	if r.kind == web.Frames {
		r.stream = web.NewFrames(r.w)
	} else {
		r.stream = web.NewStream(r.w, r.kind != web.SSE)
	}
	return r.stream
}

// heartbeat writes one heartbeat: a frame, or a comment in server-sent events. Raw output has none.
func (r *reply) heartbeat() error {
	switch {
	case r.isRaw:
		if r.input != nil && !r.hasRaw {
			r.input.probe(r.w)
		}
		return nil
	case r.started != nil:
		return cmp.Or(r.writeStarted(), r.flush())
	}
	return r.timed(func() error {
		f := Frame{Type: frameHeartbeat}
		if r.stream == nil { // Clients read the id from the first frame.
			f.Context = r.j.ID.String()
		}
		if out := r.open(); !out.Lines() {
			return out.Comment(frameHeartbeat, "")
		}
		return r.send(f)
	})
}

// write writes f, which may stay in a buffer until flush.
func (r *reply) write(f Frame) error {
	if err := r.writeStarted(); err != nil {
		return err
	}
	return r.timed(func() error { return f.Send(r.open(), "") })
}

// writeStarted writes the first frame, if begin has held it back.
func (r *reply) writeStarted() error {
	started := r.started
	r.started = nil
	if started == nil {
		return nil
	}
	return r.write(*started)
}

// untilHeartbeat returns how long r may write nothing before heartbeat is due.
func (r *reply) untilHeartbeat() time.Duration {
	if r.started != nil {
		return r.startDelay
	}
	return r.interval
}

// writeRaw writes raw output, which may stay in a buffer until flush. The first byte fixes the status.
func (r *reply) writeRaw(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	if !r.hasRaw {
		r.hasRaw = true
		r.w.Header().Set("Content-Type", web.Bytes)
		r.w.Header().Set("X-Accel-Buffering", "no") // See [web.NewStream].
	}
	return r.timed(func() error {
		_, err := r.w.Write(data)
		return err
	})
}

// flush sends what was written of a stream.
func (r *reply) flush() error {
	if r.isRaw && !r.hasRaw || r.started != nil { // A failure can still get its status.
		return nil
	}
	if r.stream != nil { // It may have a buffer of its own.
		return r.timed(r.stream.Flush)
	}
	return r.timed(http.NewResponseController(r.w).Flush)
}

// send writes f at once.
func (r *reply) send(f Frame) error {
	out := r.open()
	return errors.Join(f.Send(out, ""), out.Flush())
}

// end writes a, as the last frame if the response is a stream, and otherwise as the whole response.
func (r *reply) end(a *answer) {
	r.stopHeartbeats()
	if a.instance != nil { // The answer may be that of an earlier request with the same key.
		r.instance.Store(a.instance)
	}
	instance := r.tellInstance()
	id := cmp.Or(r.endID, r.j.ID).String()
	r.w.Header().Set(headerContext, id) // It has no effect after the first frame.
	if a.problem == nil || a.problem.Code != codeBadRequest {
		_ = r.writeStarted() // The client is gone if it fails.
	}
	switch isResult := a.problem == nil && a.kind == ""; {
	case r.hasRaw:
		r.isCut = a.problem != nil
		if a.kind == web.Bytes {
			_ = r.writeRaw(a.body) // The client is gone if it fails.
		}
	// A stream has begun, or the client has asked for one. A problem before the first frame still gets its status.
	case r.stream != nil, isResult && r.kind != "", a.kind == web.Bytes && r.kind == web.Frames:
		f := Frame{Type: frameEnd, Context: id, Instance: instance, Outcome: outcomeOf(a.problem), Problem: a.problem, Exit: a.exit, Link: a.link}
		if a.kind == web.Bytes {
			f = f.WithBytes(a.body)
			*f.Size += a.unsent
		} else {
			f.Result = a.body
		}
		if f.Size != nil && r.stream == nil && r.input == nil {
			_ = r.open().SendOnly(f, *f.Size, f.Raw) // The client is gone if it fails.
			return
		}
		// The client is gone if these fail. The end of the handler flushes, but finish may wait for the input before.
		_ = errors.Join(f.Send(r.open(), ""), r.stream.End())
		if r.input != nil {
			_ = r.stream.Flush()
		}
	case a.problem != nil:
		p := *a.problem // Requests with the same Idempotency-Key may write it at the same time.
		p.Write(r.w)
	case isResult:
		r.w.Header().Set("Content-Type", web.JSON)
		_, _ = r.w.Write(a.body) // A write fails only if the client is gone.
		_, _ = io.WriteString(r.w, "\n")
	default: // The result is bytes or CBOR.
		r.w.Header().Set("Content-Type", a.kind)
		r.w.Header().Set("Content-Length", strconv.Itoa(len(a.body)+a.unsent)) // Clients can then read it into one buffer.
		_, _ = r.w.Write(a.body)                                               // A write fails only if the client is gone.
	}
}

// finish completes the response to req after end, and must be the last thing that its handler does. It breaks off raw
// output that is incomplete, because the client could not tell otherwise.
func (r *reply) finish(w http.ResponseWriter, req *http.Request) {
	if r.input != nil && !r.input.finish(r.w) || r.isCut {
		web.Abort(w, req)
	}
}
