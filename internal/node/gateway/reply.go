package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/web"
)

// A reply writes the response to one request. If the client accepts a stream, the reply sends heartbeats while the work
// waits for a worker or a function runs. Otherwise a proxy would take the silence for a failure.
type reply struct {
	w        http.ResponseWriter
	j        *job
	kind     string        // the type of stream that the client accepts, or ""; see [web.StreamOf]
	interval time.Duration // time between heartbeats

	stream        *web.Stream  // nil until the first frame
	endHeartbeats func()       // ends the goroutine of startHeartbeats; nil if there is none
	place         chan Waiting // passes the place in the queue to that goroutine; nil if there is none
}

// maxStreamSilence is the longest silence for a client that has asked for a stream. HTTP libraries may give up
// after 5 seconds.
const maxStreamSilence = 3 * time.Second

// newReply returns the reply to a request with that Accept header.
func (g *Gateway) newReply(w http.ResponseWriter, accept string) *reply {
	r := &reply{w: w, kind: web.StreamOf(accept), interval: g.cfg.Heartbeat}
	if r.kind != "" {
		r.interval = min(r.interval, maxStreamSilence)
	}
	return r
}

// waits sends the place of the work in the queue, if heartbeats are being sent. It does not block.
func (r *reply) waits(w cluster.Waiting) {
	select {
	case r.place <- Waiting{w.Ahead, w.Busy, w.Workers}:
	default: // There are no heartbeats, or the last place has not been sent yet.
	}
}

// startHeartbeats sends heartbeats until stopHeartbeats is called, if the client accepts a stream.
func (r *reply) startHeartbeats() {
	if r.kind == "" {
		return
	}
	ctx, stop := context.WithCancel(context.Background()) // Heartbeats continue while canceled work cleans up.
	r.place = make(chan Waiting, 1)
	var wg sync.WaitGroup
	r.endHeartbeats = func() { stop(); wg.Wait() }
	wg.Go(func() {
		tick := time.NewTicker(r.interval)
		defer tick.Stop()
		for {
			var err error
			select {
			case <-tick.C:
				err = r.heartbeat()
			case w := <-r.place:
				err = r.j.write(func() error { return r.send(Frame{Type: frameHeartbeat, Context: r.j.id.String(), Waiting: &w}) })
			case <-ctx.Done():
				return
			}
			if err != nil {
				r.j.stop(err) // The client is gone or does not read, so cancel its work.
				return
			}
		}
	})
}

// stopHeartbeats ends the heartbeats and waits for their goroutine. It may be called more than once.
func (r *reply) stopHeartbeats() {
	if r.endHeartbeats != nil {
		r.endHeartbeats()
	}
}

// begin stops the heartbeats and returns the stream. From then on, only the caller writes to it.
func (r *reply) begin() *web.Stream {
	r.stopHeartbeats()
	return r.open()
}

// open returns the stream, and creates it on first use. It has lines of JSON, unless the client has asked for
// server-sent events.
func (r *reply) open() *web.Stream {
	if r.stream == nil {
		r.stream = web.NewStream(r.w, r.kind != web.SSE)
	}
	return r.stream
}

// heartbeat writes one heartbeat: a frame, or a comment in server-sent events.
func (r *reply) heartbeat() error {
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

// end writes a, as the last frame if the response is a stream, and otherwise as the whole response.
func (r *reply) end(a *answer) {
	r.stopHeartbeats()
	switch isResult := a.problem == nil && a.kind == ""; {
	// A stream has begun, or the client has asked for one. A problem before the first frame still gets its status.
	case r.stream != nil, isResult && r.kind != "":
		f := Frame{Type: frameEnd, Context: r.j.id.String(), Outcome: outcomeOf(a.problem), Result: a.body, Problem: a.problem}
		_ = r.send(f) // The client is gone if it fails.
	case a.problem != nil:
		p := *a.problem // Requests with the same Idempotency-Key may write it at the same time.
		p.Write(r.w)
	case isResult:
		r.w.Header().Set("Content-Type", web.JSON)
		_, _ = r.w.Write(a.body) // A write fails only if the client is gone.
		_, _ = io.WriteString(r.w, "\n")
	default: // The result is bytes or CBOR.
		r.w.Header().Set("Content-Type", a.kind)
		r.w.Header().Set("Content-Length", strconv.Itoa(len(a.body))) // Clients can then read it into one buffer.
		_, _ = r.w.Write(a.body)                                      // A write fails only if the client is gone.
	}
}
