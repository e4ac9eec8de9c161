package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// This file is the server's side of leaving a server that cannot serve. failover.go is the client's.

const (
	// troubleInterval is how often a request that waits looks whether its server is in trouble.
	troubleInterval = 500 * time.Millisecond
	// maxRefusedBody is how many bytes of a refused request are read.
	maxRefusedBody = 1 << 30
)

const hintTrouble = "this is no fault of the request; use another server, or see what is wrong with: tandem check"

// CannotServe returns the problem for a request that has had no effect, and that another server may be able to serve.
func CannotServe(why error) *Problem {
	p := Problemf(http.StatusServiceUnavailable, webcore.CodeCannotServe, "this server cannot serve the request: %v", why)
	p.Begun = new(false)
	return p.WithHint(hintTrouble).WithRetry(1)
}

// unchecked returns the problem for a request whose token cannot be checked. A handler may have begun its work.
func unchecked(why error) *Problem {
	return Problemf(http.StatusServiceUnavailable, "state", "this server has failed: %v", why).WithHint(hintTrouble).WithRetry(1)
}

// mayLeave reports whether the client of r would go elsewhere now, if this server is in trouble.
func (g *Guard) mayLeave(r *http.Request) bool {
	value := r.Header.Get(webcore.HeaderFailover)
	if value == webcore.FailoverLater {
		return g.OtherWorks != nil && g.OtherWorks()
	}
	return value == "true"
}

// unreadable returns why the server can check no token, or nil. If the file is missing and the server is otherwise well,
// its operator has revoked all tokens.
func (g *Guard) unreadable() error {
	err := g.Tokens.Unreadable()
	isDeleted := errors.Is(err, fs.ErrNotExist) && (g.Trouble == nil || g.Trouble() == nil)
	if err == nil || isDeleted {
		return nil
	}
	return fmt.Errorf("it cannot read its file of tokens: %w", err)
}

// trouble returns why clients should prefer another server, or nil.
func (g *Guard) trouble() error {
	if err := g.unreadable(); err != nil || g.Trouble == nil {
		return err
	}
	return g.Trouble()
}

// divert refuses r or passes it on to another server, if this one is in trouble or is not the one that the client
// means. It reports whether it has answered.
func (g *Guard) divert(w *safeWriter, r *http.Request) bool {
	why := g.Open.CheckList.Answer(w, r)
	if why == nil {
		why = g.trouble()
	}
	if why == nil || r.URL.Path == "/livez" {
		return false
	}
	if g.Holds != nil && g.Holds(r) {
		return false
	}
	w.Header().Set("Connection", "close") // Behind a load balancer, the next connection may lead to another server.
	if !g.mayLeave(r) {
		if !g.Open.Has(r) && g.Standby.forward(w, r, why) {
			return true
		}
		if _, hasToken := bearer(r); !hasToken || IsOpen(r.URL.Path) || g.unreadable() == nil {
			return false
		}
	}
	// A client that is still sending would see a broken connection, and could not know that nothing has begun.
	if r.ContentLength > 0 && r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, r.Body, maxRefusedBody) // BodyTimeout ends it.
	}
	if !g.cors(w, r) {
		CannotServe(why).Write(w)
	}
	return true
}

// MayLeave reports whether the request of ctx has passed a [Guard], and its client would go elsewhere now.
func MayLeave(ctx context.Context) bool {
	a := admissionOf(ctx)
	return a != nil && a.guard.mayLeave(a.request)
}

// OnTrouble calls f once if the server gets into trouble, and the client of the request of ctx can go elsewhere. f must
// not block. The caller calls stop, which waits for f.
func OnTrouble(ctx context.Context, f func(why error)) (stop func()) {
	a := admissionOf(ctx)
	if a == nil || a.request.Header.Get(webcore.HeaderFailover) == "" {
		return func() {}
	}
	var mu sync.Mutex // Guards timer, which is nil after stop.
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(troubleInterval, func() {
		mu.Lock()
		defer mu.Unlock()
		if timer == nil {
			return
		}
		if why := a.guard.trouble(); why != nil && MayLeave(ctx) {
			f(why)
			return
		}
		timer.Reset(troubleInterval)
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
