package gateway

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file reads the input of a job from the bodies of requests.

// maxWhole is the size up to which a body of known length is read before any of it is sent. It is the largest body
// that nginx passes on by default.
const maxWhole = 1 << 20

// isSmall reports whether the body of r is read before any of it is sent.
func isSmall(r *http.Request) bool { return r.ContentLength >= 0 && r.ContentLength <= maxWhole }

// messages returns the messages in from: lines of JSON or else bytes. b holds the memory for long lines.
func (b *body) messages(from io.Reader, isLines bool) upload.Messages {
	if !isLines {
		return upload.Bytes(from)
	}
	return upload.Lines(from, func(length int) error {
		if int64(length) > b.g.cfg.MaxBody {
			return web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "a line has more than %d bytes", b.g.cfg.MaxBody).
				WithLimit(b.g.cfg.MaxBody).WithHint("send less at once")
		}
		return b.Reserve(costJSON * int64(length))
	})
}

// A bodyInput is the body of a request that is also the input of its work.
type bodyInput struct {
	r        *http.Request
	memory   *body
	messages upload.Messages
	from     *web.Body    // nil if the body was read at once
	held     *upload.Held // the answer, if it waits for the end of the body
	wg       sync.WaitGroup
}

// readInput makes the body of the request the input of its work. A large body is read while the answer is written.
func (g *Gateway) readInput(to *reply, r *http.Request, in *runInput) error {
	u := &bodyInput{r: r, memory: g.newBody(r.Context())}
	to.input = u
	isLines := in.program == nil && in.Type == web.Lines
	if isSmall(r) {
		err := u.memory.Load(to.w, r, maxWhole, costBytes)
		u.messages = u.memory.messages(bytes.NewReader(u.memory.Data), isLines)
		return err
	}
	if expectsContinue(r) {
		to.w.WriteHeader(http.StatusContinue) // net/http would not send it after the first frame.
	}
	_ = http.NewResponseController(to.w).EnableFullDuplex() // Every server of net/http can do that.
	to.w.Header().Set("Connection", "close")                // The work may end before its input does.
	u.from = web.NewBody(to.w, r, web.Pace{Pause: to.pause})
	u.messages = u.memory.messages(u.from, isLines)
	to.body.Store(u.from)
	to.interval = min(to.interval, maxStreamIdle) // Only a write shows that a client with unread data has died.
	if web.ShowsProxy(r) {
		u.held = g.spool.Hold(to.w)
		to.w = u.held
	}
	return nil
}

// start passes the body to the job of to, until finish. If it does not arrive whole, the work is canceled.
func (u *bodyInput) start(to *reply) {
	j := to.j
	u.wg.Go(func() {
		err := j.Feed(j.Context(), false, func(ctx context.Context, sink job.Sink) error {
			return new(upload.Count).Send(ctx, sink, u.messages, true)
		})
		isBroken := err != nil && !upload.IsClosed(err)
		if isBroken && u.r.Context().Err() != nil {
			to.disconnected()
		} else if isBroken {
			j.Cancel(j.Cause(err))
		}
		u.release()
	})
}

// release sends what was held back of the answer.
func (u *bodyInput) release() (isWhole bool) { return u.held == nil || u.held.Release() == nil }

// probe sends one more status 100 to a client that has asked for one, before the answer. Raw output has no
// heartbeats, and the end of a connection queues behind the data of the body. But the kernel of a dead client answers
// any data with a reset.
func (u *bodyInput) probe(w http.ResponseWriter) {
	if u.from != nil && u.held == nil && expectsContinue(u.r) {
		w.WriteHeader(http.StatusContinue)
	}
}

// expectsContinue reports whether the client of r waits for status 100 before it sends the body.
func expectsContinue(r *http.Request) bool {
	return r.ProtoAtLeast(1, 1) && strings.EqualFold(r.Header.Get("Expect"), "100-continue")
}

// maxDrain is how long the gateway discards a file that its work has not read to the end. curl reports a failure if it
// cannot send all of it.
const maxDrain = 30 * time.Second

// finish ends the input of work that has ended, and reports whether the client got all of the answer.
func (u *bodyInput) finish(w http.ResponseWriter) (isWhole bool) {
	defer u.memory.Free()
	if u.from == nil {
		u.wg.Wait()
		return true
	}
	_ = http.NewResponseController(w).Flush() // The client is gone if it fails.
	u.from.Stop(web.Linger)
	u.wg.Wait()
	isWhole = u.release()
	if u.r.ContentLength > 0 {
		u.from.Drain(maxDrain)
	} else { // It may never end.
		u.from.Drain(web.Linger)
	}
	return isWhole
}

// headerPause sets how long the client may pause in a stream.
const headerPause = "X-Tandem-Max-Pause"

// defaultPause is how long the client of a stream of bytes may send or read nothing. nginx waits as long.
//
// Limit (gateway): Pause in streamed input, or in reading a program's output or bytes: {}. The request fails, and its
// work is canceled. Setting: `X-Tandem-Max-Pause`, up to an hour.
const defaultPause = time.Minute

// A Pause puts the header X-Tandem-Max-Pause into the API's description.
type Pause struct {
	MaxPause string `header:"X-Tandem-Max-Pause" doc:"How long the client may send nothing of a streamed body, or read nothing of the answer, like 10m. By default a minute, and at most an hour."`
}

// pauseOf returns how long the client of r may pause.
func pauseOf(r *http.Request) (time.Duration, error) {
	text := cmp.Or(r.Header.Get(headerPause), defaultPause.String())
	d, err := web.ParseTimeout(text)
	if err != nil {
		return 0, web.Problemf(http.StatusBadRequest, "timeout", "%s: %.40q: %v", headerPause, text, err)
	}
	return min(d, time.Hour), nil
}
