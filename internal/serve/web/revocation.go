package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// watchInterval is how often the token of an open request is checked.
const watchInterval = 500 * time.Millisecond

// A revokedError is the cause with which a request ends whose token is no longer valid.
type revokedError struct{ error }

// Is reports whether target is [context.Canceled], so that handlers treat the end like a disconnect.
func (revokedError) Is(target error) bool { return target == context.Canceled }

// Revoked returns why [WhileValid] has ended the request of ctx, or nil if it has not.
func Revoked(ctx context.Context) error {
	if r, ok := ctx.Value(revocationKey{}).(*revocation); ok {
		if e, isRevoked := errors.AsType[revokedError](context.Cause(r.ctx)); isRevoked {
			return e.error
		}
	}
	return nil
}

// WhileValid returns h, but ends each request whose token is revoked, expires or loses a scope, or whose session ends.
// To h, the client then seems to have left: the context is done, and reads and writes fail. The client gets status 401
// or, if the response has begun, a response that breaks off. The result must be behind a [Guard].
func WhileValid(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		watch := admissionOf(r.Context()).watch()
		if watch == nil {
			h.ServeHTTP(w, r)
			return
		}
		v := &revocation{ResponseWriter: w, watch: watch}
		v.ctx, v.cancel = context.WithCancelCause(context.WithValue(r.Context(), revocationKey{}, v))
		watched := r.WithContext(v.ctx)
		if r.ContentLength != 0 {
			watched.Body = revocableBody{r.Body, v}
		}
		v.start()
		defer v.stop()
		defer func() { r.Pattern = watched.Pattern }() // The request metrics read the pattern from r.
		h.ServeHTTP(v, watched)
		if why := Revoked(v.ctx); why != nil {
			v.refuse(r, why)
		}
	})
}

// TokenOf returns the token of the request of ctx, or the one that has opened its session. ok is false for a delegate, and
// without tokens. The request must be behind [WhileValid].
func TokenOf(ctx context.Context) (_ keys.Ref, ok bool) {
	if w := tokenWatchOf(ctx); w != nil {
		return w.Ref(), true
	}
	return keys.Ref{}, false
}

// tokenWatchOf returns the watch of the token or session of the request of ctx, or nil.
func tokenWatchOf(ctx context.Context) (w *keys.Watch) {
	if v, isWatched := ctx.Value(revocationKey{}).(*revocation); isWatched {
		w, _ = v.watch.(*keys.Watch)
	}
	return w
}

// A watcher tells why a request must end, or nil.
type watcher interface{ Err() error }

// A watchFunc is a function as a [watcher].
type watchFunc func() error

// Err calls f.
func (f watchFunc) Err() error { return f() }

// watch returns a watch of the request's token or session, or nil if it has needed neither.
func (a *admission) watch() watcher {
	g := a.guard
	if g.WatchDelegate != nil {
		if f := g.WatchDelegate(a); f != nil {
			return watchFunc(f)
		}
	}
	if g.Tokens == nil || g.Delegates != nil || a.name == "" {
		return nil
	}
	if token, ok := bearer(a.request); ok {
		return g.Tokens.Watch(token)
	}
	c, _ := a.request.Cookie(cookieName) // Without a token, the name is from this cookie.
	return g.Sessions.Watch(c.Value)
}

// revocationKey is the context key for a *revocation.
type revocationKey struct{}

// A revocation watches the token of one request, and is the writer of its response.
type revocation struct {
	http.ResponseWriter
	ctx      context.Context // That of the request, which the writer must see.
	cancel   context.CancelCauseFunc
	hasBegun bool // A part of the final response was written.

	mu    sync.Mutex // Guards timer, and the calls of watch.Err.
	watch watcher
	timer *time.Timer // nil after stop.
}

func (v *revocation) start() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.timer = time.AfterFunc(watchInterval, v.check)
}

// check ends the request if its token is no longer valid, and otherwise sets the timer again.
func (v *revocation) check() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.timer == nil {
		return
	}
	if err := v.watch.Err(); err != nil {
		v.cancel(revokedError{err})
		return
	}
	v.timer.Reset(watchInterval)
}

// stop ends the watch, and waits for a check that runs.
func (v *revocation) stop() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.timer.Stop()
	v.timer = nil
	v.cancel(nil)
}

// err returns the error of reads and writes, or nil while they are allowed.
func (v *revocation) err() error {
	if v.ctx.Err() == nil || Revoked(v.ctx) == nil {
		return nil
	}
	return context.Cause(v.ctx)
}

// Write implements [io.Writer].
func (v *revocation) Write(data []byte) (int, error) {
	if err := v.err(); err != nil {
		return 0, err
	}
	v.hasBegun = true
	return v.ResponseWriter.Write(data)
}

// WriteHeader implements [http.ResponseWriter].
func (v *revocation) WriteHeader(status int) {
	if v.err() == nil {
		v.hasBegun = v.hasBegun || status >= http.StatusOK
		v.ResponseWriter.WriteHeader(status)
	}
}

// FlushError is called by [http.ResponseController.Flush].
func (v *revocation) FlushError() error {
	if err := v.err(); err != nil {
		return err
	}
	v.hasBegun = true
	return http.NewResponseController(v.ResponseWriter).Flush()
}

// Unwrap lets [http.ResponseController] find the connection.
func (v *revocation) Unwrap() http.ResponseWriter { return v.ResponseWriter }

// refuse answers r with status 401, or 503 if the server is at fault, or breaks off a response that has begun. It is
// called after the handler has returned.
func (v *revocation) refuse(r *http.Request, why error) {
	if v.hasBegun {
		Abort(v.ResponseWriter, r)
	}
	header := v.Header()
	for name := range header { // The handler's headers describe an answer that the client does not get.
		isForAllAnswers := name == "Vary" || name == "Cache-Control" || name == "X-Content-Type-Options"
		if !isForAllAnswers && !strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}
	header.Set("Connection", "close") // A part of the body may be unread.
	if failure := admissionOf(r.Context()).guard.unreadable(); failure != nil {
		unchecked(failure).Write(v.ResponseWriter)
		return
	}
	p := Problemf(http.StatusUnauthorized, "token", "the request was ended: %v", why).
		WithHint("a call has been canceled, and a run goes on; use a valid token to see what has happened")
	p.GetHeaders().Set("WWW-Authenticate", `Bearer realm="tandem"`)
	p.Write(v.ResponseWriter)
}

// A revocableBody is the body of a request that has a [revocation].
type revocableBody struct {
	io.ReadCloser
	v *revocation
}

// Read implements [io.Reader]. It drops what arrives after the end of the token.
func (b revocableBody) Read(buf []byte) (int, error) {
	n, err := b.ReadCloser.Read(buf)
	if revoked := b.v.err(); revoked != nil {
		return 0, revoked
	}
	return n, err
}
