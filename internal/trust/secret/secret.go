// Package secret has the one secret that equal copies of a server share.
//
// The secret is no key of the cluster. Copies and administrators prove with it who they are, and it seals the keys in
// a database. So it can change while the keys stay: during a change, a copy has both the new secret and the old one.
package secret

import (
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// Hint says how to get a good secret.
const Hint = "make one with: openssl rand -hex 32"

const (
	// Limit (cluster): Secrets that a copy has at the same time: {}. With more, it does not start.
	maxSecrets = 4
	// minLength is that of 128 random bits in base 32.
	minLength = 26
	// minDistinct is so low that random text of minLength in hex has more, except once in a million.
	minDistinct = 7
	// maxPattern is the shortest repetition or sequence that counts as made by hand.
	maxPattern = 10
	// rounds slow down the guessing of a secret that a person has chosen, and that has passed the checks.
	rounds = 20_000
)

// ErrWeak says that somebody could guess a secret.
var ErrWeak = errors.New("the secret is weak")

// A Secret is one secret. It keeps only keys that follow from its text, and no verb of package fmt prints those.
type Secret struct {
	key       func() []byte
	undecoded Set // The first secret of a set has them for all.
}

// A Set has the secrets of one copy, the present one first. It is empty for a server that has no secret.
type Set []Secret

// Parse returns the secrets in text, which commas or space separate. Give it a variable or a file as it is, because
// [Set.Undecoded] depends on that. An error matches [ErrWeak] if a secret could be guessed. No error has any part of text.
func Parse(text string) (Set, error) {
	texts := split(usertext.Decode([]byte(text)), func(r rune) bool { return isQuote(r) || usertext.IsBlank(r) })
	for i, one := range texts {
		switch why := weakness(one); {
		case why != "" && len(texts) == 1:
			return nil, fmt.Errorf("%w: it %s", ErrWeak, why)
		case why != "":
			return nil, fmt.Errorf("%w: commas and spaces separate several secrets, and number %d %s", ErrWeak, i+1, why)
		}
	}
	if len(texts) == 0 && strings.TrimSpace(text) != "" {
		return nil, fmt.Errorf("%w: it has only commas or quotes", ErrWeak)
	}
	if len(texts) > maxSecrets {
		return nil, fmt.Errorf("there are %d secrets, and a copy takes at most %d", len(texts), maxSecrets)
	}
	set, err := derive(texts)
	if len(set) > 0 {
		set[0].undecoded, err = derive(undecodedTexts(text, texts))
	}
	return set, err
}

// split returns the secrets in text, without the characters around each that isPadding reports.
func split(text string, isPadding func(rune) bool) (texts []string) {
	for one := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if one = strings.TrimFunc(one, isPadding); one != "" {
			texts = append(texts, one)
		}
	}
	return texts
}

func isQuote(r rune) bool { return r == '"' || r == '\'' }

func derive(texts []string) (Set, error) {
	var set Set
	for _, one := range texts {
		key, err := pbkdf2.Key(sha256.New, one, []byte("tandem secret of copies"), rounds, sha256.Size)
		if err != nil {
			return nil, err
		}
		set = append(set, Secret{key: func() []byte { return key }})
	}
	return set, nil
}

// weakness returns why text could be guessed, or "".
func weakness(text string) string {
	if len(text) < minLength {
		return fmt.Sprintf("has %d characters, and needs at least %d", len(text), minLength)
	}
	lower := strings.ToLower(text)
	for _, word := range []string{"secret", "password", "changeme", "change-me", "change_me", "example", "openssl"} {
		if strings.Contains(lower, word) {
			return "looks like a placeholder"
		}
	}
	distinct := make(map[byte]bool)
	for i, sequence := 0, 0; i < len(text); i++ {
		distinct[text[i]] = true
		sequence++
		if i == 0 || text[i] != text[i-1]+1 {
			sequence = 1
		}
		isRepeated := i+maxPattern <= len(text) && strings.Contains(text[i+1:], text[i:i+maxPattern])
		if isRepeated || sequence >= maxPattern {
			return "follows a pattern"
		}
	}
	if len(distinct) < minDistinct {
		return "has too few different characters"
	}
	return ""
}

// Key returns 32 bytes that follow from s and purpose. They reveal neither s nor the key for another purpose.
func (s Secret) Key(purpose string) []byte {
	return must.Get(hkdf.Expand(sha256.New, s.key(), purpose, sha256.Size))
}
