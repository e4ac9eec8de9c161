package keys

import (
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// A Hash is the SHA-256 of a token.
type Hash = digest

// A Listed is a token as the file of tokens has it.
type Listed struct {
	NewToken
	Hash Hash
}

// NewSecret returns the text of a new token for owner. No file has it yet.
func NewSecret(owner string) (string, error) {
	if err := CheckOwner(owner); err != nil {
		return "", err
	}
	return owner + nameMark + labeledPrefix + rand.Text(), nil
}

// ListedTokens returns a function that reports whether the file of tokens in dir has both lines of a token. It fails if
// any line of that file has an error.
func ListedTokens(dir string) (isListed func(Hash) bool, err error) {
	path := filepath.Join(dir, Tokens)
	text, err := readText(path, maxTokenFile)
	if err != nil {
		return nil, err
	}
	table, err := parseTokens(text)
	if err != nil {
		return nil, &Error{path, err, hintLines}
	}
	return func(hash Hash) bool { return len(table.names[hash]) > 0 }, nil
}

// NamesIn returns the names of the tokens in the file of tokens in dir, also of expired ones. It skips lines with errors,
// as servers do. A hash without its comment has no known name.
func NamesIn(dir string) (names []string, err error) {
	text, err := readText(filepath.Join(dir, Tokens), maxTokenFile)
	if err != nil {
		return nil, err
	}
	table, _ := parseTokens(text)
	for _, ofToken := range table.names {
		names = append(names, ofToken...)
	}
	return names, nil
}

// EditTokens adds and removes tokens in the file of tokens in dir. Its other lines stay.
func EditTokens(dir string, add []Listed, remove []Hash) error {
	path := filepath.Join(dir, Tokens)
	old, err := readText(path, maxTokenFile)
	if err != nil {
		return err
	}
	var text strings.Builder
	text.WriteString(WithoutTokens(old, remove))
	for _, t := range add {
		if !isOwner(t.Owner) {
			return fmt.Errorf("%.64q is not the name of an owner", t.Owner)
		}
		lines, err := t.lines(t.Hash)
		if err != nil {
			return err
		}
		text.WriteString(lines)
	}
	if _, err := parseTokens(text.String()); err != nil {
		return &Error{path, fmt.Errorf("after this change, %w", err), "nothing was changed; " + hintLines}
	}
	return Replace(path, []byte(text.String()))
}

// WithoutTokens returns the text of a file of tokens without the lines of those in remove.
func WithoutTokens(old string, remove []Hash) string {
	isRemoved := make(map[string]bool) // By the hash, and by the part of it that a label has.
	for _, hash := range remove {
		isRemoved[string(hash[:])] = true
		isRemoved[string(hash[:len(label{}.prefix)])] = true
	}
	var text strings.Builder
	for line := range strings.Lines(old) {
		if !isRemoved[string(hashIn(line))] {
			text.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	return text.String()
}

// hashIn returns the hash in a line of the file, or the part of it that a label has, or nil.
func hashIn(line string) []byte {
	if l, ok := parseLabel(line); ok {
		return l.prefix[:]
	}
	token, _, _ := parseTokenLine(line) // A comment has no token.
	hash, _, _ := parseHash(token)
	return hash
}

// An Owner is what the file of tokens says about the owner of a token.
type Owner struct {
	Name     string // It may be empty.
	HasLabel bool   // The name stands in a comment. Deleting that revokes a token which Tandem has made.
}

// OwnersIn returns the tokens in the file of tokens at path, each with its owner. It fails if any line has an error.
func OwnersIn(path string) (map[Hash]Owner, error) {
	text, err := readText(path, maxTokenFile)
	if err != nil {
		return nil, err
	}
	table, err := parseTokens(text)
	if err != nil && !errors.Is(err, ErrNoToken) {
		return nil, &Error{path, err, hintLines}
	}
	hasLabel := make(map[[4]byte]bool)
	for line := range strings.Lines(text) {
		if l, ok := parseLabel(line); ok {
			hasLabel[l.prefix] = true
		}
	}
	owners := make(map[Hash]Owner, len(table.grants))
	for hash := range table.grants {
		owners[hash] = Owner{strings.Join(table.names[hash], ","), hasLabel[[4]byte(hash[:])]}
	}
	return owners, nil
}
