package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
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

	stream *web.Stream  // nil until it begins.
	hush   func()       // Ends the heartbeats of hold; nil before.
	place  chan Waiting // Takes one place in the queue, for hold to send; nil before.
}

// streamPause is the longest silence for a client that has asked for a stream. HTTP libraries may give up
// after 5 seconds.
const streamPause = 3 * time.Second

// newReply returns the reply to a request with that Accept header.
func (g *Gateway) newReply(w http.ResponseWriter, accept string) *reply {
	r := &reply{w: w, kind: web.StreamOf(accept), pause: g.cfg.Heartbeat}
	if r.kind != "" {
		r.pause = min(r.pause, streamPause)
	}
	return r
}

// waits tells the client the place of its work in the queue, if hold sends heartbeats. It does not wait.
func (r *reply) waits(w cluster.Waiting) {
	select {
	case r.place <- Waiting{w.Ahead, w.Busy, w.Workers}:
	default:
	}
}

// hold sends heartbeats until begin or end.
func (r *reply) hold() {
	if r.kind == "" {
		return
	}
	ctx, stop := context.WithCancel(context.Background()) // They go on while canceled work cleans up.
	r.place = make(chan Waiting, 1)
	var wg sync.WaitGroup
	r.hush = func() { stop(); wg.Wait() }
	wg.Go(func() {
		tick := time.NewTicker(r.pause)
		defer tick.Stop()
		for {
			var err error
			select {
			case <-tick.C:
				err = r.beat()
			case w := <-r.place:
				err = r.j.write(func() error { return r.send(Frame{Type: frameHeartbeat, Context: r.j.id.String(), Waiting: &w}) })
			case <-ctx.Done():
				return
			}
			if err != nil {
				r.j.stop(err)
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
		if out := r.open(); !out.Lines() {
			return out.Comment(frameHeartbeat, "")
		}
		return r.send(f)
	})
}

// send writes f at once.
func (r *reply) send(f Frame) error {
	out := r.open()
	return errors.Join(f.send(out, ""), out.Flush())
}

// end writes a, which is all of the reply or the last frame of its stream.
func (r *reply) end(a *answer) {
	r.quiet()
	switch isResult := a.problem == nil && a.kind == ""; {
	case r.stream != nil, isResult && r.kind != "":
		f := Frame{Type: frameEnd, Context: r.j.id.String(), Outcome: outcomeOf(a.problem), Result: a.body, Problem: a.problem}
		_ = r.send(f) // The client is gone if it fails.
	case a.problem != nil:
		p := *a.problem // Requests with the same Idempotency-Key may write it at the same time.
		p.Write(r.w)
	case isResult:
		r.w.Header().Set("Content-Type", web.JSON)
		_, _ = r.w.Write(a.body) // Likewise.
		_, _ = io.WriteString(r.w, "\n")
	default:
		r.w.Header().Set("Content-Type", a.kind)
		_, _ = r.w.Write(a.body) // Likewise.
	}
}
