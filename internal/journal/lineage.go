package journal

import (
	"encoding/hex"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// A Lineage has the ids of jobs and runs of which each has started the next. The zero value is empty. A long one keeps
// only the first and the last [LineageEnd] ids. Its text is the hex digits of each id, followed by a space.
type Lineage string

// LineageEnd is how many ids a [Lineage] keeps at each end.
const LineageEnd = 16

const lineageStep = 2*len(identity.UUID{}) + 1

// With returns l followed by those of ids that are neither zero nor in l.
func (l Lineage) With(ids ...identity.UUID) Lineage {
	for _, id := range ids {
		if id != (identity.UUID{}) && !l.Has(id) {
			l += Lineage(hex.EncodeToString(id[:]) + " ")
		}
	}
	if end := LineageEnd * lineageStep; len(l) > 2*end {
		return l[:end] + l[len(l)-end:]
	}
	return l
}

// Has reports whether l has id.
func (l Lineage) Has(id identity.UUID) bool {
	return strings.Contains(string(l), hex.EncodeToString(id[:]))
}

// IDs returns the ids of l, the oldest ancestor first. It skips damaged ones.
func (l Lineage) IDs() (ids []identity.UUID) {
	for ; len(l) >= lineageStep; l = l[lineageStep:] {
		var id identity.UUID
		if _, err := hex.Decode(id[:], []byte(l[:lineageStep-1])); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
