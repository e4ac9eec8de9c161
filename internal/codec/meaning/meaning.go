// Package meaning hashes an argument by its value, so that equal arguments have one hash in every process and language.
// The order of a map or a set does not count, nor does the spelling of a text or a number: 10.0 equals 10. The order of a
// list counts, and so does the kind of a value: 1 differs from "1" and from true.
//
// Histories keep these hashes, so the hash of a value must never change.
package meaning

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// A Hash stands for all equal values.
type Hash = [sha256.Size]byte

// maxPending is how many bytes of a list or a text are kept as they are. More are replaced with their hash.
const maxPending = 4 << 10

// A form is the normal form of the values that have been read so far. Each value begins with a byte for its kind, and shows
// where it ends. Maps, sets and long lists are replaced with their hashes, so a form stays small.
type form []byte

func (f *form) addText(kind byte, text []byte) {
	*f = binary.AppendUvarint(append(*f, kind), uint64(len(text)))
	if len(text) > maxPending {
		sum := sha256.Sum256(text)
		text = sum[:]
	}
	*f = append(*f, text...)
}

// cut removes all from start on, and returns its hash.
func (f *form) cut(start int) Hash {
	sum := sha256.Sum256((*f)[start:])
	*f = (*f)[:start]
	return sum
}

// addList adds the items that next adds, one in each call, until it returns false.
func (f *form) addList(next func() bool) {
	start := len(*f)
	for *f = append(*f, '['); next(); {
		if len(*f)-start > maxPending {
			sum := f.cut(start)
			*f = append(append(*f, '+'), sum[:]...)
		}
	}
	*f = append(*f, ']')
}

// addSet is like addList for items whose order does not count.
func (f *form) addSet(kind byte, next func() bool) {
	var items []Hash
	for start := len(*f); next(); {
		items = append(items, f.cut(start))
	}
	slices.SortFunc(items, func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
	f.addHashes(kind, items)
}

// A member is a pair of a map.
type member struct{ key, whole Hash }

// addMap is like addSet for pairs. key adds the next key unless it returns false, and value adds its value. A key may occur
// twice. A reader then takes the last value, so these keep their order.
func (f *form) addMap(key func() bool, value func()) {
	var members []member
	for start := len(*f); key(); {
		name := sha256.Sum256((*f)[start:])
		value()
		members = append(members, member{name, f.cut(start)})
	}
	slices.SortStableFunc(members, func(a, b member) int { return bytes.Compare(a.key[:], b.key[:]) })
	items := make([]Hash, len(members))
	for i, m := range members {
		items[i] = m.whole
	}
	f.addHashes('{', items)
}

func (f *form) addHashes(kind byte, items []Hash) {
	all := sha256.New()
	for i := range items {
		_, _ = all.Write(items[i][:]) // A write to a hash never fails.
	}
	*f = all.Sum(append(*f, kind))
}
