package enroll

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file logs who has made or revoked a token. Commands and editors change the files without the server, even while
// it is stopped. So the server compares the files with what it has logged.

// loggedFile has the tokens as the server has last logged them.
const loggedFile = "tokens.logged"

// What the log says where it cannot name a person.
const (
	byEdit    = "an edit of the file of tokens"
	bySeed    = "the directory of --keys-from"
	byUnknown = "a command or server that has left no name"
)

// A loggedToken is what the log says about a token.
type loggedToken struct {
	Kind      Kind   `json:"kind"`
	Owner     string `json:"owner,omitempty"`
	HasLabel  bool   `json:"label,omitempty"`
	MadeBy    string `json:"made_by"`
	RevokedBy string `json:"revoked_by,omitempty"` // Empty unless it is revoked.
}

// A tokenLog logs the changes of the tokens in one directory of keys. It is not safe for concurrent use.
type tokenLog struct {
	dir    string
	state  *State // nil for a registrar that is no server, and so has only the file of tokens.
	log    *slog.Logger
	logged map[string]loggedToken // By their hashes; nil before the first look.
}

// LogTokens logs each token that is made or revoked in the directory of keys dir, until ctx is done. server is nil for a
// registrar that is no server. That writes nothing to dir, and so logs only what changes while it runs.
func LogTokens(ctx context.Context, dir string, server *Service, log *slog.Logger) {
	l, files := tokenLog{dir: dir, log: log}, []string{keys.Tokens}
	if server != nil {
		l.state, files = server.State, append(files, ledgerFile)
	}
	for done := ""; ctx.Err() == nil; _ = sleep.For(ctx, shareInterval) {
		// After an error, the next round tries again. The other users of these files report it.
		if stamp := stampOf(dir, files...); stamp != done && l.logChanges() == nil {
			done = stamp
		}
	}
}

// logChanges logs what has changed since its last call. A server then saves that, so a crash may repeat a line, but
// loses none.
func (l *tokenLog) logChanges() error {
	if l.state == nil {
		now, err := l.read(nil)
		if err == nil {
			l.report(now)
		}
		return err
	}
	if l.logged == nil { // If the file is missing or damaged, this is the first look.
		l.logged = readLogged(l.dir)
	}
	var now map[string]loggedToken
	// Only under the lock does the ledger agree with the file of tokens.
	if _, err := l.state.update(func(ledger *Ledger) (err error) {
		now, err = l.read(ledger.Tokens)
		return err
	}); err != nil {
		return err
	}
	l.report(now)
	return writeFile(l.dir, loggedFile, encodeJSON(now))
}

// readLogged returns the content of loggedFile in dir, or nil if that is missing or damaged.
func readLogged(dir string) map[string]loggedToken {
	all, _ := readFile(dir, loggedFile, func(text []byte) (all map[string]loggedToken, err error) {
		err = json.Unmarshal(text, &all)
		return all, err
	})
	return all
}

// read returns the tokens of the ledger, those in the file of tokens, and those that have just left that file.
func (l *tokenLog) read(ledger []Token) (map[string]loggedToken, error) {
	listed, err := ownersIn(l.dir, keys.Tokens)
	if err != nil {
		return nil, err
	}
	seeded, err := ownersIn(l.dir, seededFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	now := make(map[string]loggedToken)
	for hash, owner := range listed {
		by := byEdit
		if _, isSeeded := seeded[hash]; isSeeded {
			by = bySeed
		}
		now[hash] = loggedToken{Kind: Login, Owner: owner.Name, HasLabel: owner.HasLabel, MadeBy: by}
	}
	for hash, t := range l.logged {
		isValidIn := func(file map[string]keys.Owner) bool {
			owner, ok := file[hash]
			return ok && (owner.HasLabel || !t.HasLabel)
		}
		_, isListed := listed[hash]
		isOfLedger := t.MadeBy != byEdit && t.MadeBy != bySeed
		isOver := t.RevokedBy != "" && !isListed
		if isOfLedger || isOver || isValidIn(listed) {
			continue
		}
		t.RevokedBy = byEdit
		if t.MadeBy == bySeed && !isValidIn(seeded) {
			t.RevokedBy = bySeed
		}
		now[hash] = t
	}
	for _, t := range ledger {
		one := loggedToken{Kind: t.Kind, Owner: t.Owner, MadeBy: cmp.Or(t.MadeBy, byUnknown)}
		if t.IsRevoked {
			one.RevokedBy = cmp.Or(t.RevokedBy, byUnknown)
		}
		now[t.Hash] = one
	}
	return now, nil
}

// ownersIn returns the owners of the tokens in a file of dir, by the values of [Token.Hash].
func ownersIn(dir, name string) (map[string]keys.Owner, error) {
	all, err := keys.OwnersIn(filepath.Join(dir, name))
	owners := make(map[string]keys.Owner, len(all))
	for hash, owner := range all {
		owners[hex.EncodeToString(hash[:])] = owner
	}
	return owners, err
}

// report logs how now differs from what was logged. The first look leaves out what has no known author, because that may
// be years old.
func (l *tokenLog) report(now map[string]loggedToken) {
	isNews := func(by string) bool { return l.logged != nil || by != byEdit && by != byUnknown }
	for _, hash := range slices.Sorted(maps.Keys(now)) {
		t := now[hash]
		before, isKnown := l.logged[hash]
		about := func(by string) []any {
			id := hash[:min(len(hash), idDigits)]
			return []any{slog.String("id", id), slog.String("kind", string(t.Kind)), slog.String("by", by), slog.String("name", t.Owner)}
		}
		isBack := before.RevokedBy != "" && t.RevokedBy == ""
		if (!isKnown || isBack) && isNews(t.MadeBy) {
			// Log: `by` says [who](security.md#who-did-it) has made the token with this `id` of `tandem token list`.
			l.log.Info("token made", about(t.MadeBy)...)
		}
		if t.RevokedBy != "" && before.RevokedBy == "" && isNews(t.RevokedBy) {
			// Log: `by` says [who](security.md#who-did-it) has revoked the token with this `id`.
			l.log.Info("token revoked", about(t.RevokedBy)...)
		}
	}
	l.logged = now
}
