package keys

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// The file of tokens has a line for each token: its scopes, the token or its hash, and perhaps an expiry.
//
//	admin admin~4XKQ7M2NB6TZ...
//	# alice~ is sha256:9f86d081
//	observe,call sha256:9f86d081884c7d65... expires=2027-01-31T00:00:00Z
//
// A hash does not show whose token it is. So the name stands in a comment,
// the label. People revoke tokens by deleting the lines that have a name.
// For that to work, a token from [AddToken] is valid only while both of its lines are there.

const (
	minToken = 16 // Bytes. A random token of this length cannot be guessed.
	// Limit (cluster): Tokens in a file: {}, in {maxTokenFile bytes}. The process reports an error. A Secret of
	// Kubernetes holds only about 7,000.
	maxTokens = 200_000

	hashPrefix    = "sha256:"
	expiresPrefix = "expires="

	// labeledPrefix begins the secret of a token that needs its label.
	labeledPrefix = "tdm_"
)

// A digest is the SHA-256 of a token.
type digest = [sha256.Size]byte

// A grant is what one line of the file allows.
type grant struct {
	scopes  []Scope
	expires time.Time // Zero means never.
}

// A label says that the token whose hash begins with prefix has that name.
type label struct {
	name   string
	prefix [4]byte
}

// String returns the label's line.
func (l label) String() string {
	return fmt.Sprintf("# %s%s is %s%x", l.name, nameMark, hashPrefix, l.prefix)
}

// parseLabel is the reverse of String. ok is false for any other line.
func parseLabel(line string) (l label, ok bool) {
	comment, isComment := strings.CutPrefix(strings.TrimFunc(line, usertext.IsBlank), "#")
	if !isComment {
		return l, false
	}
	w := strings.FieldsFunc(comment, usertext.IsBlank)
	if len(w) < 3 {
		return l, false
	}
	name, hasMark := strings.CutSuffix(w[0], nameMark)
	prefix, isHash, err := parseHash(w[2])
	isHashPrefix := err == nil && isHash && len(prefix) == len(l.prefix)
	if !hasMark || !isHashPrefix {
		return l, false
	}
	return label{strings.Clone(name), [4]byte(prefix)}, true
}

// parseHash returns the bytes of a word like sha256:9f86. isHash is false if word does not begin like one.
func parseHash(word string) (sum []byte, isHash bool, err error) {
	if len(word) < len(hashPrefix) || !strings.EqualFold(word[:len(hashPrefix)], hashPrefix) {
		return nil, false, nil
	}
	sum, err = hex.DecodeString(word[len(hashPrefix):])
	return sum, true, err
}

// A tokenTable holds the valid lines of a file of tokens. It does not hold the tokens themselves.
type tokenTable struct {
	grants map[digest][]grant
	names  map[digest][]string // The names that each token may have. A hash without a label has none.
	index  func() tokenIndex   // It makes the index on first use. It is nil if the file could not be read.
}

// ErrNoToken says that a file of tokens has no error, but no token either.
var ErrNoToken = errors.New("it holds no token")

// parseTokens returns the tokens of all valid lines, and an error for the first other line.
func parseTokens(text string) (tokenTable, error) {
	labels := make(map[[4]byte][]string)
	for line := range strings.Lines(text) {
		if l, ok := parseLabel(line); ok {
			labels[l.prefix] = append(labels[l.prefix], l.name)
		}
	}
	t := tokenTable{grants: make(map[digest][]grant), names: make(map[digest][]string)}
	t.index = sync.OnceValue(t.newIndex)
	err := lines(text, func(line string) error {
		token, g, err := parseTokenLine(line)
		if err != nil {
			return err
		}
		hash, names := sha256.Sum256([]byte(token)), []string{strings.Clone(nameOf(token))}
		switch sum, isHash, err := parseHash(token); {
		case isHash && (err != nil || len(sum) != sha256.Size):
			return errors.New("sha256: is not followed by 64 hex digits")
		case isHash:
			hash, names = digest(sum), labels[[4]byte(sum)]
		case len(token) < minToken:
			return fmt.Errorf("a token of %d characters can be guessed: make it %d at least", len(token), minToken)
		}
		if len(t.grants) >= maxTokens && t.grants[hash] == nil {
			return fmt.Errorf("more than %d tokens", maxTokens)
		}
		t.grants[hash] = append(t.grants[hash], g)
		if len(names) > 0 {
			t.names[hash] = names
		}
		return nil
	})
	if err == nil && len(t.grants) == 0 {
		err = ErrNoToken
	}
	return t, err
}

// parseTokenLine splits a line into the token or its hash, and what that allows. Errors do not quote
// words that may be tokens.
func parseTokenLine(line string) (token string, g grant, err error) {
	w := words(line)
	for len(w) > 2 && (strings.HasSuffix(w[0], ",") || w[1] == ",") { // People write "observe, call".
		w = append([]string{w[0] + w[1]}, w[2:]...)
	}
	if len(w) == 3 && strings.HasPrefix(w[2], expiresPrefix) {
		if g.expires, err = ParseExpiry(strings.TrimPrefix(w[2], expiresPrefix)); err != nil {
			return "", g, fmt.Errorf("expires: %w", err)
		}
		w = w[:2]
	}
	if len(w) != 2 {
		return "", g, errors.New("want scopes, a space and a token")
	}
	for word := range strings.SplitSeq(w[0], ",") {
		s, err := parseScope(word)
		if err != nil {
			return "", g, err
		}
		g.scopes = append(g.scopes, s)
	}
	return w[1], g, checkEncoding(w[1])
}

// checkEncoding refuses a token with bytes that are no text. They would not be the letters that an editor shows.
func checkEncoding(token string) error {
	if strings.ContainsRune(token, utf8.RuneError) {
		return errEncoding
	}
	return nil
}

var errEncoding = errors.New("a token is in an unknown encoding: save the file as UTF-8")

// ParseExpiry reads a time in the format of RFC 3339, or a date, which means the start of that day in UTC.
func ParseExpiry(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil && t.Year() >= 1970 {
			return t.UTC(), nil
		}
	}
	return time.Time{}, errors.New("want a date like 2027-01-31, or a time like 2027-01-31T12:00:00Z")
}

// ReadToken returns the token of a client. The file holds only that token, or is a file of tokens. Of
// several that have not expired, ReadToken returns the one that allows most.
func ReadToken(path string) (token string, err error) {
	text, err := readText(path, maxTokenFile)
	if err != nil {
		return "", err
	}
	token, err = TokenIn(text)
	if err != nil {
		return "", &Error{path, err, "commands cannot use a hash or an expired token; save your token in a file of its own, and give --token-file or $TANDEM_TOKEN_FILE that file"}
	}
	return token, nil
}

// TokenIn is [ReadToken] for the text of such a file.
func TokenIn(text string) (token string, err error) {
	most := 0
	unreadable := lines(text, func(line string) error {
		candidate, g, err := parseTokenLine(line)
		if w := words(line); len(w) == 1 {
			candidate = usertext.Clean(w[0])
			err = checkEncoding(candidate)
		}
		if errors.Is(err, errEncoding) {
			return err
		}
		if err != nil || g.hasExpired(time.Now()) {
			return nil //nolint:nilerr // Servers skip that line, too.
		}
		worth := 1 + len(g.scopes)
		if slices.Contains(g.scopes, Admin) {
			worth = len(text)
		}
		if _, isHash, _ := parseHash(candidate); worth > most && !isHash {
			token, most = candidate, worth
		}
		return nil
	})
	if token == "" {
		return "", cmp.Or(unreadable, ErrNoToken)
	}
	return token, nil
}

// TokenOf returns the token of a client that has a directory of keys.
func TokenOf(dir string) (string, error) { return ReadToken(filepath.Join(dir, Tokens)) }
