package keys

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// SessionTime is how long a session lasts.
const SessionTime = 12 * time.Hour

// Sessions let browsers in whose users have entered a token, so that browsers need not
// store the token itself.
//
// A session is the time of its end, a seal, and the name in its token, if there is one. The seal is
// of the time, the token's hash and the name, by the key of registrars. Registrars store nothing, so
// each of them accepts the sessions of the others, and those from before a restart. A session also
// ends when its token is removed or expires. The name ends with ~ if the token needs its [label].
type Sessions struct {
	ring   *Keyring
	tokens *TokenSet

	mu     sync.Mutex           // Guards closed.
	closed map[string]time.Time // The seals of closed sessions, and when these expire.
}

// maxClosed is how many closed sessions a registrar remembers. Beyond that, it forgets the one that expires first.
const maxClosed = 10_000

// NewSessions returns the sessions of registrars with that ring of keys.
func NewSessions(registrars *Keyring, tokens *TokenSet) *Sessions {
	return &Sessions{ring: registrars, tokens: tokens, closed: make(map[string]time.Time)}
}

// Open returns a new session for the owner of token. It consists of characters that a cookie
// may have.
func (s *Sessions) Open(token string) string {
	hash := sha256.Sum256([]byte(token))
	name := nameOf(token)
	if needsLabel(token) {
		name += nameMark
	}
	var end string
	var mark []byte
	// Sessions of one token differ only in their end, so one that was closed this second would come back.
	for at := time.Now().Add(SessionTime).Unix(); mark == nil || s.isClosed(mark); at-- {
		end = strconv.FormatInt(at, 10)
		mark = seal(s.ring.Derive(session)[0], sessionText(end, hash[:], name))
	}
	text := end + "." + base64.RawURLEncoding.EncodeToString(mark)
	if name != "" {
		text += "." + name
	}
	return text
}

// Close ends a session at this registrar, until that restarts. It ignores a text that is no valid session.
func (s *Sessions) Close(text string) {
	if owner, _ := s.Check(text, Observe); owner == "" {
		return
	}
	_, rest, _ := strings.Cut(text, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	mark, _ := base64.RawURLEncoding.DecodeString(encoded) // Check has decoded it.
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.closed, func(_ string, end time.Time) bool { return time.Now().After(end) })
	if len(s.closed) >= maxClosed {
		delete(s.closed, slices.MinFunc(slices.Collect(maps.Keys(s.closed)), func(a, b string) int { return s.closed[a].Compare(s.closed[b]) }))
	}
	s.closed[string(mark)] = time.Now().Add(SessionTime)
}

func (s *Sessions) isClosed(mark []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.closed[string(mark)]
	return ok
}

// Check is like [TokenSet.Check] for the token that a session was opened with. An expired or closed session is
// treated as unknown.
func (s *Sessions) Check(text string, need Scope) (owner string, allowed bool) {
	end, rest, _ := strings.Cut(text, ".")
	encoded, name, _ := strings.Cut(rest, ".")
	seconds, err := strconv.ParseInt(end, 10, 64)
	if err != nil || !time.Now().Before(time.Unix(seconds, 0)) {
		return "", false
	}
	mark, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || s.isClosed(mark) {
		return "", false
	}
	table, _ := s.tokens.read()
	plain, isLabeled := strings.CutSuffix(name, nameMark)
	keys := s.ring.Derive(session)
	for hash := range table.grants {
		// Any client can send a cookie, so compute an HMAC only for tokens that may have this name.
		if names := table.names[hash]; names != nil && !slices.Contains(names, plain) {
			continue
		}
		if slices.ContainsFunc(keys, func(key []byte) bool { return hmac.Equal(seal(key, sessionText(end, hash[:], name)), mark) }) {
			return table.check(hash, plain, isLabeled, need)
		}
	}
	return "", false
}

// sessionText returns the text that a session's HMAC covers.
func sessionText(end string, hash []byte, name string) []byte {
	return slices.Concat([]byte(end+"\n"), hash, []byte(name))
}
