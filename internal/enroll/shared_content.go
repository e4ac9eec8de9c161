package enroll

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file decides what the database of copies without state has, without I/O.

// sharedFiles are the files that all copies have alike. Of the tokens, that is the lines which are not the ledger's.
var sharedFiles = [...]string{caFile, caKeyFile, keys.IDFile, keys.Node, keys.Registrar, keys.Tokens}

// A content is all of a directory of keys that must outlast a copy.
type content struct {
	Files  map[string]string `json:"files"`
	Ledger Ledger            `json:"ledger"`          // Without its servers.
	Names  []string          `json:"names,omitempty"` // For certificates, the oldest first.
	// Logged says of each token that a copy has logged, by its hash, whether that was as revoked.
	Logged map[string]bool `json:"logged,omitempty"`
}

func parseContent(data []byte) (c content, err error) {
	if err = json.Unmarshal(data, &c); err == nil {
		err = c.Ledger.check()
	}
	if err == nil && len(c.Files) == 0 {
		err = errors.New("there are no files")
	}
	if err != nil {
		return c, fmt.Errorf("the keys in the database: %w", err)
	}
	return c, nil
}

func (c *content) encode() []byte {
	data, _ := json.Marshal(c) // It fails for none of our types.
	return data
}

// withoutServers returns the part of l that the database has. Copies come and go, and have a table of their own.
func withoutServers(l Ledger) *Ledger {
	l.Servers, l.Removals = nil, nil
	return &l
}

// with returns c and all that a copy has in own. That copy's files were last made like base. The ledger merges in any
// order. Of two edits of one file, the first to reach the database stays.
func (c *content) with(own *content, base map[string]string, now time.Time) content {
	next := content{Files: maps.Clone(c.Files), Ledger: c.Ledger.merge(withoutServers(own.Ledger), now), Names: c.Names, Logged: make(map[string]bool)}
	for name, text := range own.Files {
		if c.Files[name] == base[name] {
			next.Files[name] = text
		}
	}
	next.Files[keys.Tokens] = handwritten(next.Files[keys.Tokens], &next.Ledger) // No such line may outlast a revocation.
	for _, name := range own.Names {
		next.Names = withName(next.Names, name)
	}
	for _, t := range next.Ledger.Tokens {
		there, isThere := c.Logged[t.Hash]
		if here, isHere := own.Logged[t.Hash]; isHere || isThere {
			next.Logged[t.Hash] = here || there
		}
	}
	return next
}

// withName returns names and name. If they are too many, the oldest address goes, which was probably that of a copy.
func withName(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	names = slices.Clone(names)
	if len(names) >= maxNames {
		i := max(0, slices.IndexFunc(names, func(old string) bool {
			_, err := netip.ParseAddr(old)
			return err == nil
		}))
		names = slices.Delete(names, i, i+1)
	}
	return append(names, name)
}

// handwritten returns the lines of a file of tokens that do not follow from l.
func handwritten(tokens string, l *Ledger) string {
	var own []keys.Hash
	for _, t := range l.Tokens {
		own = append(own, t.listed().Hash)
	}
	return keys.WithoutTokens(tokens, own)
}

// replaceLines returns text with the lines of next in place of those of previous.
func replaceLines(text, previous, next string) string {
	isReplaced := make(map[string]bool)
	for line := range strings.Lines(previous + next) {
		isReplaced[strings.TrimSuffix(line, "\n")] = true
	}
	var b strings.Builder
	b.WriteString(next)
	for line := range strings.Lines(text) {
		if !isReplaced[strings.TrimSuffix(line, "\n")] {
			b.WriteString(line)
		}
	}
	return b.String()
}
