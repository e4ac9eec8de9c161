package keys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// A TokenSet maps tokens to their owners and scopes. It follows changes of its file: a token that was removed or
// cannot be read is refused. It is safe for concurrent use.
type TokenSet struct {
	path string

	mu     sync.Mutex // guards all below
	log    *slog.Logger
	disk   *diskAccess // nil during the first read, for which no request waits
	readAt time.Time
	own    *digest // what lastReplaced said before that read
	now    tokenFile
	// changed has the tokens that have left the file in the last missingGrace, by the prefixes of their hashes.
	changed map[[8]byte]time.Time
}

// A tokenFile is the result of one read of the file.
type tokenFile struct {
	tokenTable
	err    error // What is wrong with the other lines, or with the file.
	sum    digest
	info   fs.FileInfo // nil if the file could not be read.
	readAt time.Time
}

// A changed file is read until two reads in a row agree, because another process may be writing or replacing it. What
// this process has written is known to be whole.
const (
	rereadDelay = 100 * time.Millisecond
	maxReads    = 5
)

// OpenTokens opens the tokens in dir. The error, an [*Error], says what to do. Later, [TokenSet.Err]
// tells what is wrong with the file.
func OpenTokens(dir string) (*TokenSet, error) {
	t := &TokenSet{path: filepath.Join(dir, Tokens), log: slog.New(slog.DiscardHandler), readAt: time.Now()}
	t.changed = make(map[[8]byte]time.Time)
	if t.now = t.load(tokenFile{}); t.now.err != nil {
		return nil, t.now.err
	}
	t.disk = new(diskAccess)
	return t, nil
}

// Err returns what is wrong with the file, or nil. It may be called on a nil set.
func (t *TokenSet) Err() error {
	if t == nil {
		return nil
	}
	_, err := t.read()
	return err
}

// Unreadable returns why no line of the file can be read, or nil. It is then unknown whether a token is valid. The error
// has no path, so clients may see it. Unreadable may be called on a nil set.
func (t *TokenSet) Unreadable() error {
	if t == nil {
		return nil
	}
	if table, err := t.read(); table.index == nil {
		return errors.Unwrap(err)
	}
	return nil
}

// LogTo makes t log when the file has an error, and when that is mended. The file is read only when
// Check or Err is called.
func (t *TokenSet) LogTo(log *slog.Logger) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.log = log
}

// read returns the tokens that are in force, and what is wrong with the file.
func (t *TokenSet) read() (tokenTable, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := lastReplaced(t.path)
	if time.Since(t.readAt) < ReloadInterval && own == t.own {
		return t.now.tokenTable, t.now.err
	}
	t.own = own
	before := t.now
	now := t.load(before)
	for last, reads := before, 1; !now.is(last) && !now.has(own) && reads < maxReads; reads++ {
		time.Sleep(rereadDelay)
		last, now = now, t.load(now)
	}
	t.now, t.readAt = now, time.Now()
	t.noteChanges(before, now)
	switch {
	case now.err != nil && !now.is(before):
		// Log: Repair the [file](security.md#tokens). No restart is needed.
		t.log.Error("the file of tokens has an error: tokens that cannot be read are refused",
			slog.String("error", now.err.Error()), slog.Int("accepted", len(now.grants)))
	case now.err == nil && before.err != nil:
		// Log: All tokens in the file are accepted again.
		t.log.Info("the file of tokens has no errors any more", slog.Int("accepted", len(now.grants)))
	}
	return now.tokenTable, now.err
}

// load reads the file. It reuses the parsed tokens of before if the contents are the same.
func (t *TokenSet) load(before tokenFile) tokenFile {
	info, err := inTime(t.disk, stat, t.path, maxTokenFile)
	if err != nil {
		return tokenFile{err: err}
	}
	if before.isUnchanged(info) {
		return before
	}
	f := tokenFile{info: info, readAt: time.Now()}
	data, err := inTime(t.disk, read, t.path, maxTokenFile)
	if err != nil {
		return tokenFile{err: err}
	}
	if f.sum = sha256.Sum256(data); f.sum == before.sum {
		f.tokenTable, f.err = before.tokenTable, before.err
	} else if f.tokenTable, err = parseTokens(usertext.Decode(data)); err != nil {
		f.err = &Error{t.path, err, hintLines}
	}
	return f
}

var hintLines = fmt.Sprintf("each line has scopes, a space and a token of %d characters or more", minToken)

// isUnchanged reports whether a large file need not be read again, because its size and time are the same. File
// systems round times, so that proves nothing if the file was read soon after a change.
func (f tokenFile) isUnchanged(now fs.FileInfo) bool {
	if f.info == nil || now.Size() <= maxFile {
		return false
	}
	looksSame := os.SameFile(f.info, now) && now.Size() == f.info.Size() && now.ModTime().Equal(f.info.ModTime())
	return looksSame && f.readAt.Sub(now.ModTime()) > 2*time.Second
}

// is reports whether two reads found the same contents and error.
func (f tokenFile) is(other tokenFile) bool {
	return f.sum == other.sum && fmt.Sprint(f.err) == fmt.Sprint(other.err)
}

// has reports whether the contents have that hash, which may be nil.
func (f tokenFile) has(sum *digest) bool { return sum != nil && f.sum == *sum }

// Check returns the owner of that token, see [AddToken], and whether it has the scope need. owner is
// empty if the token is unknown or has expired. Only hashes are compared, so the time that Check takes
// reveals no token.
func (t *TokenSet) Check(token string, need Scope) (owner string, allowed bool) {
	table, _ := t.read()
	return table.check(credentialOf(token), need)
}

// Expired returns when that token has expired, or the zero time if it is unknown or has not expired.
func (t *TokenSet) Expired(token string) (last time.Time) {
	table, _ := t.read()
	for _, g := range table.grants[sha256.Sum256([]byte(token))] {
		if !g.hasExpired(time.Now()) {
			return time.Time{}
		}
		if g.expires.After(last) {
			last = g.expires
		}
	}
	return last
}

// A credential stands for a token, and does not reveal it.
type credential struct {
	hash       digest
	name       string // Empty if the token has none.
	needsLabel bool
}

func credentialOf(token string) credential {
	return credential{sha256.Sum256([]byte(token)), nameOf(token), needsLabel(token)}
}

// grantsOf returns the lines for c, also those that have expired.
func (t tokenTable) grantsOf(c credential) []grant {
	if c.needsLabel && !slices.Contains(t.names[c.hash], c.name) {
		return nil
	}
	return t.grants[c.hash]
}

// check returns the owner of the token of c, and whether it has the scope need.
func (t tokenTable) check(c credential, need Scope) (owner string, allowed bool) {
	for _, g := range t.grantsOf(c) {
		if g.hasExpired(time.Now()) {
			continue
		}
		owner, allowed = c.name, allowed || g.allows(need)
		if c.name == "" {
			owner = fmt.Sprintf("token-%x", c.hash[:4])
		}
	}
	return owner, allowed
}
