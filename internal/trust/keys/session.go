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
//
// The first bytes of the token's hash follow the seal, so that a check costs the same with any number of tokens.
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
	text := end + "." + base64.RawURLEncoding.EncodeToString(append(mark, hash[:hintSize]...))
	if name != "" {
		text += "." + name
	}
	return text
}

// Close ends a session at this registrar, until that restarts. It ignores a text that is no valid session.
func (s *Sessions) Close(text string) {
	found, ok := s.find(text)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.closed, func(_ string, end time.Time) bool { return time.Now().After(end) })
	if len(s.closed) >= maxClosed {
		delete(s.closed, slices.MinFunc(slices.Collect(maps.Keys(s.closed)), func(a, b string) int { return s.closed[a].Compare(s.closed[b]) }))
	}
	s.closed[string(found.mark)] = time.Now().Add(SessionTime)
}

func (s *Sessions) isClosed(mark []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.closed[string(mark)]
	return ok
}

// Check returns the owner of the token that a session was opened with, and whether it has the scope need. An expired or
// closed session is treated as unknown.
func (s *Sessions) Check(text string, need Scope) (owner string, allowed bool) {
	found, ok := s.find(text)
	if !ok {
		return "", false
	}
	table, _ := s.tokens.read()
	return table.check(found.credential, need)
}

// An openSession is a session whose seal is right.
type openSession struct {
	credential
	mark []byte // The seal.
	end  time.Time
}

// maxSession is more bytes than a session has. A longer text is not sealed, which takes time.
const maxSession = 256

// find returns the session of text, unless that has ended or its token is not in the file.
func (s *Sessions) find(text string) (_ openSession, ok bool) {
	end, rest, _ := strings.Cut(text, ".")
	encoded, name, _ := strings.Cut(rest, ".")
	seconds, err := strconv.ParseInt(end, 10, 64)
	if err != nil || len(text) > maxSession || !time.Now().Before(time.Unix(seconds, 0)) {
		return openSession{}, false
	}
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(data) < sha256.Size || s.isClosed(data[:sha256.Size]) {
		return openSession{}, false
	}
	found := openSession{mark: data[:sha256.Size], end: time.Unix(seconds, 0)}
	found.name, found.needsLabel = strings.CutSuffix(name, nameMark)
	keys := s.ring.Derive(session)
	for _, found.hash = range s.candidates(data[sha256.Size:]) {
		sealed := sessionText(end, found.hash[:], name)
		if slices.ContainsFunc(keys, func(key []byte) bool { return hmac.Equal(seal(key, sealed), found.mark) }) {
			return found, true
		}
	}
	return openSession{}, false
}

// candidates returns the few hashes that a session with that hint may be of.
func (s *Sessions) candidates(hint []byte) []digest {
	table, _ := s.tokens.read()
	if table.index == nil || len(hint) != hintSize {
		return nil
	}
	return table.index().withHint(hint)
}

// sessionText returns the text that a session's HMAC covers.
func sessionText(end string, hash []byte, name string) []byte {
	return slices.Concat([]byte(end+"\n"), hash, []byte(name))
}
