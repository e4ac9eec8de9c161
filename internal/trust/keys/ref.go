package keys

import (
	"maps"
	"slices"
	"time"
)

// A Ref names a token, so that work can outlast its request and still end with that token. It gives no rights over HTTP,
// but shows the servers that a machine has got a job of that token.
type Ref struct {
	Prefix     [8]byte // Of the token's hash.
	NeedsLabel bool
	Expires    int64 // In seconds since 1970. Zero means never.
}

// HasExpired reports whether the token has expired at now, unless its file has changed since r was made.
func (r Ref) HasExpired(now time.Time) bool { return r.Expires != 0 && now.Unix() >= r.Expires }

// Ref returns the token that w watches. It expires with the last of its lines that let it start work. Ref is safe for
// concurrent use.
func (w *Watch) Ref() Ref {
	r := Ref{NeedsLabel: w.session.needsLabel}
	copy(r.Prefix[:], w.session.hash[:])
	for _, g := range w.first {
		if !g.allows(Tools) {
			continue
		}
		if g.expires.IsZero() {
			r.Expires = 0
			return r
		}
		r.Expires = max(r.Expires, g.expires.Unix())
	}
	return r
}

// A Standing is what a file says about a token. Processes send it to each other, so the values must stay.
type Standing byte

// The standings.
const (
	Unsure  Standing = iota // The token has just left the file, or the file is damaged.
	Valid                   // It may start work.
	Expired                 // It could start work until its expiry.
	Missing                 // The file does not let it start work, and perhaps never has.
)

// StandingOf returns what the file says about the token of r. Like a [Watch], it gives a token time to return.
func (t *TokenSet) StandingOf(r Ref) Standing {
	table, damage := t.read()
	if s := table.standingOf(r); s != Missing {
		return s
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if at, ok := t.changed[r.Prefix]; damage != nil || ok && time.Since(at) < missingGrace {
		return Unsure
	}
	return Missing
}

// IsOf reports whether r names a valid token of owner.
func (t *TokenSet) IsOf(r Ref, owner string) bool {
	table, _ := t.read() // The valid lines of a damaged file count.
	return table.standingOf(r) == Valid && slices.ContainsFunc(table.index().withHint(r.Prefix[:hintSize]), func(hash digest) bool {
		return [8]byte(hash[:]) == r.Prefix && slices.Contains(table.names[hash], owner)
	})
}

// standingOf returns Valid, Expired or Missing. Only the lines that let the token start work count.
func (t tokenTable) standingOf(r Ref) Standing {
	if t.index == nil {
		return Missing
	}
	s := Missing
	for _, hash := range t.index().withHint(r.Prefix[:hintSize]) {
		if [8]byte(hash[:]) != r.Prefix || r.NeedsLabel && len(t.names[hash]) == 0 {
			continue
		}
		for _, g := range t.grants[hash] {
			if !g.allows(Tools) {
				continue
			}
			if !g.hasExpired(time.Now()) {
				return Valid
			}
			s = Expired
		}
	}
	return s
}

// noteChanges records the tokens that have lost a line, a label or the right to start work between two reads of the
// file. They are Unsure for missingGrace, and are then forgotten. t.mu is held.
func (t *TokenSet) noteChanges(before, now tokenFile) {
	maps.DeleteFunc(t.changed, func(_ [8]byte, at time.Time) bool { return time.Since(at) >= missingGrace })
	if now.sum == before.sum {
		return
	}
	at := time.Now()
	if now.err == nil && now.info.ModTime().Before(at) { // The file is read only on demand, so the change may be old.
		at = now.info.ModTime()
	}
	startsWork := func(g grant) bool { return g.allows(Tools) }
	for hash, lines := range before.grants {
		isKept := slices.ContainsFunc(now.grants[hash], startsWork) && len(now.names[hash]) >= len(before.names[hash])
		if !isKept && slices.ContainsFunc(lines, startsWork) {
			t.changed[[8]byte(hash[:])] = at
		}
	}
}
