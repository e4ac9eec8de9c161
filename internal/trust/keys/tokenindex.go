package keys

import (
	"bytes"
	"maps"
	"slices"
)

// This file finds the token of a session without a look at all tokens, because any client can send a cookie.

// hintSize is how many bytes of a token's hash a session shows. Labels and the names of owners show as many.
const hintSize = 4

// maxGuesses is how many tokens are tried for a session of an earlier release, which has only the token's name.
const maxGuesses = 32

// A tokenIndex finds the hashes of a [tokenTable]. It is never modified.
type tokenIndex struct {
	sorted    []digest
	byName    map[string][]digest // At most maxGuesses+1 for each name.
	unlabeled []digest            // Hashes that may have any name; at most maxGuesses+1.
}

func (t tokenTable) newIndex() *tokenIndex {
	x := &tokenIndex{byName: make(map[string][]digest)}
	x.sorted = slices.SortedFunc(maps.Keys(t.grants), func(a, b digest) int { return bytes.Compare(a[:], b[:]) })
	for _, hash := range x.sorted {
		names := t.names[hash]
		if names == nil && len(x.unlabeled) <= maxGuesses {
			x.unlabeled = append(x.unlabeled, hash)
		}
		for _, name := range names {
			if len(x.byName[name]) <= maxGuesses {
				x.byName[name] = append(x.byName[name], hash)
			}
		}
	}
	return x
}

// withHint returns the hashes that begin with hint.
func (x *tokenIndex) withHint(hint []byte) []digest {
	from, _ := slices.BinarySearchFunc(x.sorted, hint, func(hash digest, hint []byte) int { return bytes.Compare(hash[:hintSize], hint) })
	to := from
	for to < len(x.sorted) && bytes.HasPrefix(x.sorted[to][:], hint) {
		to++
	}
	return x.sorted[from:to]
}

// withName returns the hashes of the tokens that may have that name, or none if there are more than maxGuesses.
func (x *tokenIndex) withName(name string, needsLabel bool) []digest {
	hashes := x.byName[name]
	if !needsLabel {
		hashes = slices.Concat(hashes, x.unlabeled)
	}
	if len(hashes) > maxGuesses {
		return nil
	}
	return hashes
}
