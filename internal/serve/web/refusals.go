package web

import (
	"cmp"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A reason says why a token was refused.
type reason int

const (
	tokenMissing reason = iota
	tokenUnknown
	tokenExpired
	tokenNotAllowed
	reasons
)

var reasonNames = [reasons]string{"missing", "unknown", "expired", "not allowed"}

// refusalInterval is the shortest time between two log lines with the same reason.
const refusalInterval = 10 * time.Second

// A refusalLog limits how often refusals are logged, because anyone can cause them. Each reason has its own limit, so
// that a scanner without a token does not hide a client whose token has expired.
type refusalLog struct {
	mu      sync.Mutex // guards the fields below
	logged  [reasons]time.Time
	omitted [reasons]int
}

// allow reports whether a refusal is to be logged now and, if so, how many were not since the last one.
func (l *refusalLog) allow(why reason) (omitted int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.logged[why]) < refusalInterval {
		l.omitted[why]++
		return 0, false
	}
	omitted = l.omitted[why]
	l.logged[why], l.omitted[why] = time.Now(), 0
	return omitted, true
}

// logRefusal logs that r has got status 401 or 403, if its token is the cause. It logs no text of the request, since a
// client may have put its token anywhere.
func (g *Guard) logRefusal(r *http.Request, status int, log *slog.Logger) {
	token, ok := bearer(r)
	owner, _ := g.rights(r, keys.Observe)
	isLogin := !ok && r.PostForm.Has("token")
	if isLogin {
		token = formToken(r)
		owner, _ = g.Tokens.Check(token, keys.Observe)
	}
	if session, err := r.Cookie(cookieName); err == nil {
		token = cmp.Or(token, session.Value)
	}
	why := tokenUnknown
	switch {
	case owner != "" && (status == http.StatusForbidden || isLogin):
		why = tokenNotAllowed
	case owner != "" || status == http.StatusForbidden:
		return
	case token == "":
		why = tokenMissing
	case !g.Tokens.Expired(token).IsZero():
		why = tokenExpired
	}
	omitted, ok := g.refusals.allow(why)
	if !ok {
		return
	}
	if owner != "" {
		log = log.With(slog.String("owner", owner))
	}
	// Log: The client at `from` got 401 or 403; `reason` is `missing`, `unknown`, `expired`, or `not allowed` with the
	// token's `owner`. Each reason is logged at most once in 10 seconds, `omitted` counts the rest, and the token is
	// never logged.
	log.Warn("token refused", slog.String("reason", reasonNames[why]), slog.String("from", r.RemoteAddr), slog.Int("omitted", omitted))
}
