package keys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

const (
	nameMark = "~"
	maxOwner = 64 // maximum length of an owner's name in bytes
)

// AddToken makes a token that never expires, and adds its hash to the tokens in dir. It needs the name of
// its owner and at least one scope.
//
// The name is part of the token, like alice~SECRET. Servers compare the hash of the whole text, so
// the name cannot be changed. The owner of a token without a name is called by the first digits of its hash,
// like token-9f86d081.
func AddToken(dir, owner string, scopes ...Scope) (token string, err error) {
	return NewToken{Owner: owner, Scopes: scopes}.Add(dir)
}

// A NewToken describes a token to make.
type NewToken struct {
	Owner   string
	Scopes  []Scope
	Expires time.Time // Zero means never.
}

// Add makes the token that t describes, and adds its hash to the tokens in dir. It leaves the file as it is if servers
// would not accept the result.
func (t NewToken) Add(dir string) (token string, err error) {
	token, err = NewSecret(t.Owner)
	if err != nil {
		return "", err
	}
	if cert := OwnAuthority(dir); cert != nil { // So its client needs no ca.crt.
		token += "." + string(PinOf(cert))
	}
	text, err := t.lines(sha256.Sum256([]byte(token)))
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, Tokens)
	old, err := read(path, maxTokenFile)
	if err != nil {
		return "", err
	}
	oldText := usertext.Decode(old)
	if oldText != "" && !strings.HasSuffix(oldText, "\n") {
		text = "\n" + text
	}
	data := textfile.EncodeLike(old, text)
	if _, err := parseTokens(oldText + text); err != nil {
		return "", &Error{path, err, "no token was added; correct or delete that line, or delete tokens that are no longer used; " + hintLines}
	}
	if len(old)+len(data) > maxTokenFile {
		return "", &Error{path, fmt.Errorf("it would have more than %d bytes", maxTokenFile), "no token was added; delete tokens that are no longer used"}
	}
	if err := appendTo(path, data); err != nil {
		return "", &Error{path, err, "run this where the file can be written, as the user that owns it; then copy it to where processes read it"}
	}
	return token, nil
}

// lines returns the label and the line of the token with that hash.
func (t NewToken) lines(hash digest) (string, error) {
	if len(t.Scopes) == 0 {
		return "", errors.New("no scope")
	}
	scopes := make([]string, len(t.Scopes))
	for i, word := range t.Scopes {
		s, err := parseScope(strings.TrimSpace(string(word)))
		if err != nil {
			return "", err
		}
		scopes[i] = string(s)
	}
	line := fmt.Sprintf("%v\n%s %s%x", label{t.Owner, [4]byte(hash[:])}, strings.Join(scopes, ","), hashPrefix, hash)
	if !t.Expires.IsZero() {
		line += " " + expiresPrefix + t.Expires.UTC().Format(time.RFC3339)
	}
	return line + "\n", nil
}

// appendTo appends data to a file, which keeps its owner and mode. If the disk is full, it removes the part that
// was written.
func appendTo(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	n, err := f.Write(data)
	if end, failure := f.Seek(0, io.SeekCurrent); err != nil && failure == nil && n > 0 {
		err = errors.Join(err, f.Truncate(end-int64(n)))
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// needsLabel reports whether token is valid only with its [label].
func needsLabel(token string) bool {
	name := nameOf(token)
	return name != "" && strings.HasPrefix(token[len(name)+len(nameMark):], labeledPrefix)
}

// nameOf returns the name in a token, or "".
func nameOf(token string) string {
	name, secret, _ := strings.Cut(token, nameMark)
	if len(secret) < minToken || !isOwner(name) {
		return ""
	}
	return name
}

// CheckOwner returns an error unless a token can have that name.
func CheckOwner(name string) error {
	if !isOwner(name) {
		return fmt.Errorf("name %.64q: want 1 to %d letters of English, digits, dots, underscores and hyphens, and not token- at the start", name, maxOwner)
	}
	return nil
}

// isOwner reports whether name is valid for a token's owner. The prefix "token-" is reserved for unnamed tokens.
func isOwner(name string) bool {
	if name == "" || len(name) > maxOwner || strings.HasPrefix(name, "token-") {
		return false
	}
	return !strings.ContainsFunc(name, isInvalidInOwner)
}

// isInvalidInOwner reports whether r is anything but an ASCII letter, a digit, a dot, an underscore or a hyphen.
func isInvalidInOwner(r rune) bool {
	switch {
	case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return false
	}
	return !strings.ContainsRune("._-", r)
}
