package keys

import (
	"bytes"
	"maps"
	"slices"
)

// This file finds the token of a session without a look at all tokens, because any client can send a cookie.

// hintSize is how many bytes of a token's hash a session shows. Labels and the names of owners show as many.
const hintSize = 4

// A tokenIndex has the hashes of a [tokenTable], in order. It is never modified.
type tokenIndex []digest

func (t tokenTable) newIndex() tokenIndex {
	return slices.SortedFunc(maps.Keys(t.grants), func(a, b digest) int { return bytes.Compare(a[:], b[:]) })
}

// withHint returns the hashes that begin with hint.
func (x tokenIndex) withHint(hint []byte) []digest {
	from, _ := slices.BinarySearchFunc(x, hint, func(hash digest, hint []byte) int { return bytes.Compare(hash[:hintSize], hint) })
	to := from
	for to < len(x) && bytes.HasPrefix(x[to][:], hint) {
		to++
	}
	return x[from:to]
}
