package keys

import (
	"errors"
	"slices"
	"time"
)

const (
	// missingGrace is how long a token must be missing from a file without errors to count as revoked. A file that is
	// half written may have no error.
	missingGrace = 2 * time.Second
	// Limit (cluster): Open requests while their token cannot be read from a damaged file: {}. The requests end.
	damagedGrace = time.Minute
)

// The reasons for which a [Watch] ends.
var (
	errExpired   = errors.New("the token has expired")
	errRevoked   = errors.New("the token was revoked, or has lost a scope")
	errUnread    = errors.New("the token can no longer be read from the file of tokens")
	errLoggedOut = errors.New("the session has ended")
)

// A Watch tells when the token or the session of an open request has lost a right that it had at first. It is not safe
// for concurrent use.
type Watch struct {
	tokens   *TokenSet
	sessions *Sessions // nil for a token.
	session  openSession

	began   time.Time
	first   []grant   // The token's lines when the watch began.
	last    []grant   // Its lines when they last allowed as much.
	missing time.Time // Since when they have not, or zero.
	absent  time.Time // Since when a file without errors has said so, or zero.
}

// Watch begins to watch a token that [TokenSet.Check] has accepted. A watch holds no resources.
func (t *TokenSet) Watch(token string) *Watch {
	return t.watch(openSession{credential: credentialOf(token)})
}

// Watch begins to watch a session, which ends with its token, when it expires, or when it is closed.
func (s *Sessions) Watch(text string) *Watch {
	found, _ := s.find(text) // The watch of an unknown session has ended.
	w := s.tokens.watch(found)
	w.sessions = s
	return w
}

func (t *TokenSet) watch(s openSession) *Watch {
	table, _ := t.read()
	lines := table.grantsOf(s.credential)
	return &Watch{tokens: t, session: s, began: time.Now(), first: lines, last: lines}
}

// Err returns why the request must end, or nil. The caller asks at least once a second, because a token that is missing
// counts as revoked only if it stays so.
func (w *Watch) Err() error {
	table, damage := w.tokens.read()
	now := time.Now()
	if w.sessions != nil && (!now.Before(w.session.end) || w.sessions.isClosed(w.session.mark)) {
		return errLoggedOut
	}
	if lines := table.grantsOf(w.session.credential); w.isKeptBy(lines, now) {
		w.last = lines
		w.missing, w.absent = time.Time{}, time.Time{}
		return nil
	}
	if w.missing.IsZero() {
		w.missing = now
	}
	if damage != nil {
		w.absent = time.Time{}
	} else if w.absent.IsZero() {
		w.absent = now
	}
	switch {
	case len(w.last) == 0, damage == nil && now.Sub(w.absent) >= missingGrace:
		return errRevoked
	case !w.isKeptBy(w.last, now):
		return errExpired
	case now.Sub(w.missing) >= damagedGrace:
		return errUnread
	}
	return nil
}

// HadScope reports whether the token had the scope need when the watch began. It may be called concurrently with Err.
func (w *Watch) HadScope(need Scope) bool { return anyAllows(w.first, need, w.began) }

func anyAllows(lines []grant, need Scope, at time.Time) bool {
	return slices.ContainsFunc(lines, func(g grant) bool { return !g.hasExpired(at) && g.allows(need) })
}

// isKeptBy reports whether lines allow now all that the token allowed at first.
func (w *Watch) isKeptBy(lines []grant, now time.Time) bool {
	isLost := func(need Scope) bool { return w.HadScope(need) && !anyAllows(lines, need, now) }
	isValid := slices.ContainsFunc(lines, func(g grant) bool { return !g.hasExpired(now) })
	return isValid && len(w.first) > 0 && !slices.ContainsFunc(Scopes, isLost)
}
