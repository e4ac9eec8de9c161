package store

import (
	"bytes"
	"errors"
	"unsafe"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// mappedPages returns a validating reader for the pages in bbolt's memory mapping. It may be used until tx commits or
// ends.
func mappedPages(tx *bolt.Tx) *pages {
	info := tx.DB().Info()
	// info.Data is the address of the mapping, as a uintptr.
	data := unsafe.Slice(*(**byte)(unsafe.Pointer(&info.Data)), tx.Size())
	// forBolt adds the checks that are needed before bbolt itself may modify the pages.
	return &pages{
		read: func(at, n int64) []byte { return data[at : at+n] }, size: int64(info.PageSize),
		count: uint64(tx.Size()) / uint64(info.PageSize), checked: make(map[uint64]page), forBolt: true,
	}
}

// A bucket is a bucket of bbolt that checks each page before bbolt reads it (S14).
type bucket struct {
	bolt  *bolt.Bucket // Nil without a file, or if that has no such bucket yet. Then it reads as empty.
	pages *pages
}

// Bucket returns the named bucket, after validating the pages that lead to it. Without a file, the bucket reads as
// empty.
func (t *txn) Bucket(name []byte) bucket {
	if t.Tx == nil {
		return bucket{}
	}
	for _, known := range t.opened {
		if bytes.Equal(known.name, name) {
			return bucket{known.bolt, t.pages}
		}
	}
	// Names are keys of the root bucket. A write may merge a page with its neighbors, so it validates those too.
	bucket{t.Cursor().Bucket(), t.pages}.validatePath(name, t.Writable())
	b := t.Tx.Bucket(name)
	if b != nil { // The transaction may still create it.
		t.opened = append(t.opened, openedBucket{name, b})
	}
	return bucket{b, t.pages}
}

// An openedBucket is one that a transaction has found. The pages that lead to it stay as they are until the commit.
type openedBucket struct {
	name []byte
	bolt *bolt.Bucket
}

// root returns the first page of b. It is 0 for a small bucket, which was checked with the page that holds it.
func (b bucket) root() uint64 { return uint64(b.bolt.Root()) }

// validatePath validates the pages on the path to key, because bbolt can crash or loop on damaged ones. With around, it
// includes their neighbors. It returns the leaf, or nil for an inline bucket, which has no pages of its own. Damage
// causes a panic, which the transaction returns as an error.
func (b bucket) validatePath(key []byte, around bool) page {
	if b.root() == 0 {
		return nil
	}
	return b.pages.descend(b.root(), key, around)
}

// Get returns the value of key, or nil if the key or the bucket does not exist. It validates the pages before bbolt
// reads them.
func (b bucket) Get(key []byte) []byte {
	if b.bolt == nil {
		return nil
	}
	// Only a transaction that writes has keys that its pages lack. Any other need not search twice.
	if leaf := b.validatePath(key, pathOnly); leaf != nil && !b.bolt.Writable() {
		return leaf.get(key)
	}
	return b.bolt.Get(key)
}

func (b bucket) Put(key, value []byte) error {
	b.validatePath(key, pathOnly)
	return panicIfBucket(b.bolt.Put(key, value))
}

func (b bucket) Delete(key []byte) error {
	b.validatePath(key, withNeighbors)
	return panicIfBucket(b.bolt.Delete(key))
}

// panicIfBucket returns err, but panics if err says that a key names a bucket: only a damaged file has nested buckets.
// The transaction returns the panic as an error.
func panicIfBucket(err error) error {
	if errors.Is(err, bolterrors.ErrIncompatibleValue) {
		panicDamaged("a bucket has a bucket in place of a value")
	}
	return err
}

// Cursor returns a cursor that validates pages before bbolt reads them. If the bucket does not exist, the cursor finds
// nothing.
func (b bucket) Cursor() *cursor {
	if b.bolt == nil {
		return new(cursor)
	}
	return &cursor{in: b, bolt: b.bolt.Cursor()}
}

// A cursor moves through a [bucket]. The leaves beside its position have always been checked.
type cursor struct {
	in   bucket
	bolt *bolt.Cursor
	leaf page // The one whose neighbors were checked last.
}

// isInLeaf reports whether key lies within the leaf that was checked last. There is none before the first check, or in
// a bucket without pages of its own.
func (c *cursor) isInLeaf(key []byte) bool {
	if c.leaf == nil || c.leaf.len() == 0 {
		return false
	}
	return bytes.Compare(key, c.leaf.key(0)) >= 0 && bytes.Compare(key, c.leaf.key(c.leaf.len()-1)) <= 0
}

// validateAround validates the leaf of key and its neighbors, to which the cursor may move next, and returns its
// arguments. There is nothing to do at the end of the bucket (a nil key), or within the leaf that was validated last.
func (c *cursor) validateAround(key, value []byte) (_, _ []byte) {
	if key != nil && !c.isInLeaf(key) {
		c.leaf = c.in.validatePath(key, withNeighbors)
	}
	return key, value
}

// Seek moves to key, or to the next key above it. It returns that key and its value, or nil at the end or if the bucket
// does not exist.
func (c *cursor) Seek(key []byte) (_, _ []byte) {
	if c.bolt == nil {
		return nil, nil
	}
	// Validate the pages before bbolt reads them, and again around the result, which may be in the next leaf.
	c.validateAround(key, nil)
	return c.validateAround(c.bolt.Seek(key))
}

func (c *cursor) First() (_, _ []byte) { return c.Seek([]byte{}) }
func (c *cursor) Next() (_, _ []byte)  { return c.validateAround(c.bolt.Next()) }
func (c *cursor) Prev() (_, _ []byte)  { return c.validateAround(c.bolt.Prev()) }

// Last moves to the last key, after validating the pages that lead there. A small bucket is stored inline in its
// parent, and has no pages (root 0).
func (c *cursor) Last() (_, _ []byte) {
	if c.in.root() != 0 {
		c.in.pages.validateEdge(c.in.root(), lastLeaf)
	}
	return c.validateAround(c.bolt.Last())
}
