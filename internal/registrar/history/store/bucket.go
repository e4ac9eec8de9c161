package store

import (
	"bytes"
	"errors"
	"unsafe"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// mappedPages returns the pages that tx sees. They are valid until tx commits or ends.
func mappedPages(tx *bolt.Tx) *pages {
	info := tx.DB().Info()
	data := unsafe.Slice(*(**byte)(unsafe.Pointer(&info.Data)), tx.Size())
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
	bucket{t.Cursor().Bucket(), t.pages}.check(name, t.Writable())
	return bucket{t.Tx.Bucket(name), t.pages}
}

// root returns the first page of b. It is 0 for a small bucket, which was checked with the page that holds it.
func (b bucket) root() uint64 { return uint64(b.bolt.Root()) }

// check validates the pages on the path to key, because bbolt can crash or loop on damaged ones. With around, it
// includes their neighbors. It returns the leaf, or nil for an inline bucket, which has no pages of its own.
func (b bucket) check(key []byte, around bool) page {
	if b.root() == 0 {
		return nil
	}
	return b.pages.descend(b.root(), key, around)
}

func (b bucket) Get(key []byte) []byte {
	if b.bolt == nil {
		return nil
	}
	b.check(key, false)
	return b.bolt.Get(key)
}

func (b bucket) Put(key, value []byte) error {
	b.check(key, false)
	return damageIfBucket(b.bolt.Put(key, value))
}

func (b bucket) Delete(key []byte) error {
	b.check(key, true)
	return damageIfBucket(b.bolt.Delete(key))
}

// damageIfBucket returns err, unless it says that a key names a bucket. Only a damaged file has one within another.
func damageIfBucket(err error) error {
	if errors.Is(err, bolterrors.ErrIncompatibleValue) {
		damage("a bucket has a bucket in place of a value")
	}
	return err
}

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

// isInLeaf reports whether key lies within the leaf that was checked last.
func (c *cursor) isInLeaf(key []byte) bool {
	if c.leaf == nil || c.leaf.len() == 0 {
		return false
	}
	return bytes.Compare(key, c.leaf.key(0)) >= 0 && bytes.Compare(key, c.leaf.key(c.leaf.len()-1)) <= 0
}

// at checks the leaves around key, unless key is in the same leaf as before.
func (c *cursor) at(key, value []byte) (_, _ []byte) {
	if key != nil && !c.isInLeaf(key) {
		c.leaf = c.in.check(key, true)
	}
	return key, value
}

// Seek moves to key, or to the next key above it.
func (c *cursor) Seek(key []byte) (_, _ []byte) {
	if c.bolt == nil {
		return nil, nil
	}
	c.at(key, nil)
	return c.at(c.bolt.Seek(key))
}

func (c *cursor) First() (_, _ []byte) { return c.Seek([]byte{}) }
func (c *cursor) Next() (_, _ []byte)  { return c.at(c.bolt.Next()) }
func (c *cursor) Prev() (_, _ []byte)  { return c.at(c.bolt.Prev()) }

// Last moves to the last key, after validating the pages that lead there. An inline bucket has none.
func (c *cursor) Last() (_, _ []byte) {
	if c.in.root() != 0 {
		c.in.pages.edge(c.in.root(), true)
	}
	return c.at(c.bolt.Last())
}
