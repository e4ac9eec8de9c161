package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/web"
)

// A reply is what the client of a request gets. If the client accepts a stream, its
// heartbeats begin while there is nothing else to send: the work waits for a worker, or
// an endpoint without a stream does it. Proxies would take the silence for a failure.
type reply struct {
	w     http.ResponseWriter
	j     *job
	kind  string        // The type of stream that the client accepts, see [web.StreamOf].
	pause time.Duration // Between heartbeats.

	stream *web.Stream // nil until it begins.
	hush   func()      // Ends the heartbeats of hold; nil before.
}

// hold sends heartbeats until begin or end.
func (r *reply) hold() {
	if r.kind == "" {
		return
	}
	ctx, stop := context.WithCancel(r.j.ctx)
	var wg sync.WaitGroup
	r.hush = func() { stop(); wg.Wait() }
	wg.Go(func() {
		tick := time.NewTicker(r.pause)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if err := r.beat(); err != nil {
					r.j.stop(err)
					return
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

// quiet ends the heartbeats of hold.
func (r *reply) quiet() {
	if r.hush != nil {
		r.hush()
	}
}

// begin returns the stream, on which only the caller now writes.
func (r *reply) begin() *web.Stream {
	r.quiet()
	return r.open()
}

func (r *reply) open() *web.Stream {
	if r.stream == nil {
		r.stream = web.NewStream(r.w, r.kind != web.SSE)
	}
	return r.stream
}

// beat writes a heartbeat.
func (r *reply) beat() error {
	return r.j.write(func() error {
		f := Frame{Type: frameHeartbeat}
		if r.stream == nil { // Clients read the id from the first frame.
			f.Context = r.j.id.String()
		}
		out := r.open()
		if !out.Lines() {
			return out.Comment(frameHeartbeat, "")
		}
		return errors.Join(out.Send(frameHeartbeat, "", f), out.Flush())
	})
}

// end writes a, which is all of the reply or the last frame of its stream.
func (r *reply) end(a *answer) {
	r.quiet()
	switch isResult := a.problem == nil && a.kind == ""; {
	case r.stream != nil, isResult && r.kind != "":
		f := Frame{Type: frameEnd, Context: r.j.id.String(), Outcome: outcomeOf(a.problem), Result: a.body, Problem: a.problem}
		out := r.open()
		_ = errors.Join(out.Send(f.Type, "", f), out.Flush()) // The client is gone if it fails.
	case a.problem != nil:
		p := *a.problem // Requests with the same Idempotency-Key may write it at the same time.
		p.Write(r.w)
	case isResult:
		r.w.Header().Set("Content-Type", web.JSON)
		_, _ = r.w.Write(slices.Concat(a.body, []byte("\n"))) // Likewise.
	default:
		r.w.Header().Set("Content-Type", a.kind)
		_, _ = r.w.Write(a.body) // Likewise.
	}
}
