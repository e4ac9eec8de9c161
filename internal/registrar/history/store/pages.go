package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"sort"
)

// bbolt trusts its pages. A page that points to itself overflows the stack, and a wrong length takes all memory. No
// recover helps against either, and Tx.Check follows such pointers, too. So this file reads bbolt's format by itself.

// Sizes, offsets and flags of bbolt's format, version 2. Its numbers have the byte order of the machine.
const (
	pageHeader   = 16 // id (8 bytes), flags (2), count (2), further pages (4).
	elementSize  = 16 // In a branch: position, length of the key (4 each), page (8). In a leaf: flags, position, two lengths.
	bucketHeader = 16 // The value of a bucket: root page and sequence (8 each). If the root is 0, a leaf follows.

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10

	metaPageSize = 24
	metaRoot     = 32
	metaFreelist = 48
	metaEnd      = 56
	metaTx       = 64
	metaSum      = 72
	metaLength   = 80

	maxDepth = 24 // Of a tree. One with billions of keys has less than half of that.
)

// Whether the pages beside the path to a key are validated, too.
const (
	withNeighbors = true
	pathOnly      = false
)

// Which edge of a tree is validated.
const (
	lastLeaf  = true
	firstLeaf = false
)

var native = binary.NativeEndian

// panicDamaged panics with a [*brokenError], which [file.recoverDamage] returns.
func panicDamaged(format string, args ...any) { panic(&brokenError{fmt.Sprintf(format, args...)}) }

// survives calls do, and reports false if that panics because of a damaged page. Other panics pass through.
func survives(do func()) (ok bool) {
	defer func() {
		if why := recover(); why != nil {
			if _, isDamage := why.(*brokenError); !isDamage {
				panic(why)
			}
		}
	}()
	do()
	return true
}

// pages reads the pages of a file. Its methods call [panicDamaged] for a page that is not valid.
type pages struct {
	read    func(at, n int64) []byte
	size    int64           // Of a page.
	count   uint64          // How many the file has.
	checked map[uint64]page // If nil, each use checks a page again.
	metas   int             // How many meta pages readPages has found valid.
	forBolt bool            // bbolt uses these pages, and needs more than that they can be read.
}

// readPages returns a validating reader for the pages of a bbolt file of that length, and the valid meta page with the
// latest transaction. It panics with a [*brokenError] if neither of the two meta pages is valid.
func readPages(r io.ReaderAt, length int64) (p *pages, meta []byte) {
	p = &pages{read: func(at, n int64) []byte {
		data := make([]byte, n)
		if _, err := r.ReadAt(data, at); err != nil {
			panicDamaged("%d bytes at %d cannot be read: %v", n, at, err)
		}
		return data
	}}
	// The meta pages are the first two. The page size depends on the machine that made the file, so try offset 0, and
	// then each power of two from 1 to 64 KiB.
	for at := int64(0); at+metaLength <= length && at <= 64<<10; at = max(2*at, 1<<10) {
		m, sum := make([]byte, metaLength), fnv.New64a()
		_, _ = r.ReadAt(m, at) // The checksum shows a failure.
		sum.Write(m[pageHeader:metaSum])
		size := int64(native.Uint32(m[metaPageSize:]))
		isInPlace := size >= metaLength && (at == 0 || at == size)
		isValid := isInPlace && sum.Sum64() == native.Uint64(m[metaSum:])
		if isValid {
			// With only one valid meta page, the caller must assume that the last transaction may be lost.
			p.metas++
		}
		if isValid && (meta == nil || native.Uint64(m[metaTx:]) > native.Uint64(meta[metaTx:])) {
			meta = m
			p.size = size
			// A truncated file has fewer pages than its meta page says.
			p.count = min(native.Uint64(m[metaEnd:]), uint64(length/size))
		}
	}
	if meta == nil {
		panicDamaged("it is no database")
	}
	return p, meta
}

// span returns the header of a page, and how many bytes the page has. Pages 0 and 1 are meta pages, to which nothing
// may point. A page must carry its own id, and end within the file.
func (p *pages) span(id uint64) (header []byte, length int64) {
	if id < 2 || id >= p.count {
		panicDamaged("page %d is outside the file", id)
	}
	header = p.read(int64(id)*p.size, pageHeader)
	// Bytes 12 to 15 of the header say over how many further pages this one extends.
	overflow := uint64(native.Uint32(header[12:]))
	if native.Uint64(header) != id || id+overflow >= p.count {
		panicDamaged("page %d has a wrong header", id)
	}
	return header, int64(overflow+1) * p.size
}

// freelist returns where in the file the numbers of the free pages are, and how many. In bbolt's format, a count of
// 0xFFFF means that the real count follows the header.
func (p *pages) freelist(meta []byte) (at, n int64) {
	id := native.Uint64(meta[metaFreelist:])
	header, length := p.span(id)
	// The header has the page's type at byte 8, and the count at byte 10. Each page number takes 8 bytes.
	at, count := pageHeader, uint64(native.Uint16(header[10:]))
	if count == 0xFFFF {
		at, count = at+8, native.Uint64(p.read(int64(id)*p.size+at, 8))
	}
	if native.Uint16(header[8:]) != freelistPage || count > uint64(length-at)/8 {
		panicDamaged("page %d is no list of free pages", id)
	}
	return int64(id)*p.size + at, int64(count)
}

// checkStart validates what bbolt reads when it opens a file: the file must not be truncated, and the free pages must
// be in ascending order and within the file.
func (p *pages) checkStart(meta []byte) {
	if p.count < native.Uint64(meta[metaEnd:]) {
		panicDamaged("its end is missing")
	}
	at, n := p.freelist(meta)
	// Each page number takes 8 bytes. Pages 0 and 1 are the meta pages, and are never free.
	for list, last := p.read(at, 8*n), uint64(1); len(list) > 0; list = list[8:] {
		id := native.Uint64(list)
		if id <= last || id >= p.count {
			panicDamaged("the list of free pages has page %d", id)
		}
		last = id
	}
}

// maxPage is more than any page needs: a leaf splits when it has five values, and a value has less than 1 MiB.
const maxPage = 32 << 20

// page reads and validates the branch or leaf page with that id. If the page is damaged, it panics with a
// [*brokenError], which the transaction or the salvage recovers.
func (p *pages) page(id uint64) page {
	if known := p.checked[id]; known != nil {
		return known
	}
	_, length := p.span(id)
	// A damaged length must not cause a huge allocation.
	if length > maxPage {
		panicDamaged("page %d is too long", id)
	}
	g := page(p.read(int64(id)*p.size, length))
	if !g.isValid() {
		panicDamaged("page %d is not valid", id)
	}
	// Only pages in bbolt's memory mapping are cached. A reader of the plain file has no cache, because its pages are
	// copies, which would pile up in memory.
	if p.checked != nil {
		p.checked[id] = g
	}
	return g
}

// descend returns the leaf below root in which key belongs. It panics with a [*brokenError] if a page on the way is
// damaged, such as a child that is empty or has keys outside the range that its parent gives it. With around, it also
// checks the pages beside the path, to which a cursor may move and with which a page may merge. These are each sibling,
// and the path to its nearest leaf.
func (p *pages) descend(root uint64, key []byte, around bool) page {
	g := p.page(root)
	for depth := 0; !g.isLeaf(); depth++ {
		if depth == maxDepth {
			panicDamaged("the pages below page %d form a cycle", root)
		}
		i := g.search(key)
		if around && i > 0 {
			p.validChild(g, i-1)
			p.validateEdge(g.child(i-1), lastLeaf)
		}
		if around && i+1 < g.len() {
			// A sibling with keys out of order could send a cursor back to earlier keys, in an endless loop.
			p.validChild(g, i+1)
			p.validateEdge(g.child(i+1), firstLeaf)
		}
		g = p.validChild(g, i)
	}
	return g
}

// encloses reports whether the keys of child, which must have some, lie in the range that the branch g gives its child
// i. That range is from key i up to key i+1. The first child has no lower bound, and the last no upper one.
func (g page) encloses(i int, child page) bool {
	if i > 0 && bytes.Compare(child.key(0), g.key(i)) < 0 {
		return false
	}
	isLast := i+1 >= g.len()
	return isLast || bytes.Compare(child.key(child.len()-1), g.key(i+1)) < 0
}

// validChild returns child i of the branch page g. It panics with a [*brokenError] if the child is empty, or has keys
// outside the range that g gives it.
func (p *pages) validChild(g page, i int) page {
	c := p.page(g.child(i))
	if c.len() == 0 || !g.encloses(i, c) {
		panicDamaged("page %d is in the wrong place", g.child(i))
	}
	// This matters only if bbolt may write the page, and not in a salvage. bbolt looks for the page's first key in the
	// branch. If that is not there, it adds a child, and the old one keeps pointing to a page that is now free.
	if p.forBolt && !bytes.Equal(c.key(0), g.key(i)) {
		panicDamaged("page %d does not begin with the key that its branch has", g.child(i))
	}
	return c
}

// validateEdge validates the pages from root down to its first leaf, or its last one if last is set. It panics with a
// [*brokenError] on damage. No real tree is maxDepth deep, so that depth means a cycle.
func (p *pages) validateEdge(root uint64, last bool) {
	g := p.page(root)
	for depth := 0; !g.isLeaf(); depth++ {
		if depth == maxDepth {
			panicDamaged("the pages below page %d form a cycle", root)
		}
		if last {
			g = p.validChild(g, g.len()-1)
		} else {
			g = p.validChild(g, 0)
		}
	}
}

// A page is a branch or a leaf. Only isValid may be called for one that has not been checked.
type page []byte

func (g page) len() int     { return int(native.Uint16(g[10:])) }
func (g page) isLeaf() bool { return native.Uint16(g[8:]) == leafPage }

// bounds returns the offsets in g at which the key of element i begins, its value begins, and that value ends.
func (g page) bounds(i int) (key, value, end int64) {
	at := pageHeader + i*elementSize
	// An element consists of 32-bit fields. In a branch, which has no values, they begin with the key's position and
	// length. In a leaf they are flags, position, key length and value length. Positions are relative to the element.
	field := func(n int) int64 { return int64(native.Uint32(g[at+4*n:])) }
	key = int64(at)
	if !g.isLeaf() {
		return key + field(0), key + field(0) + field(1), key + field(0) + field(1)
	}
	return key + field(1), key + field(1) + field(2), key + field(1) + field(2) + field(3)
}

func (g page) key(i int) []byte   { key, value, _ := g.bounds(i); return g[key:value] }
func (g page) value(i int) []byte { _, value, end := g.bounds(i); return g[value:end] }
func (g page) child(i int) uint64 { return native.Uint64(g[pageHeader+i*elementSize+8:]) }

// search returns the last element whose key is not above key, or else the first.
func (g page) search(key []byte) int {
	return max(0, sort.Search(g.len(), func(i int) bool { return bytes.Compare(g.key(i), key) > 0 })-1)
}

// get returns the value of key in the leaf g, or nil. As in bbolt, a nested bucket is no value.
func (g page) get(key []byte) []byte {
	i := g.search(key)
	if g.len() == 0 || !bytes.Equal(g.key(i), key) || g.hasBucket(i) {
		return nil
	}
	return slices.Clip(g.value(i))
}

// hasBucket reports whether element i of g is a nested bucket. A leaf element begins with its flags, and that is the only
// flag.
func (g page) hasBucket(i int) bool {
	return g.isLeaf() && native.Uint32(g[pageHeader+i*elementSize:]) != 0
}

// isValid reports whether g is a leaf or a non-empty branch, whose elements lie within g and have strictly ascending
// keys.
func (g page) isValid() bool {
	if len(g) < pageHeader || pageHeader+g.len()*elementSize > len(g) {
		return false
	}
	// The page's type is at byte 8.
	if !g.isLeaf() && (native.Uint16(g[8:]) != branchPage || g.len() == 0) {
		return false
	}
	var last []byte
	for i := range g.len() {
		key, value, end := g.bounds(i)
		if end > int64(len(g)) || bytes.Compare(g[key:value], last) <= 0 {
			return false
		}
		if g.hasBucket(i) && !isValidBucket(g[value:end]) {
			return false
		}
		last = g[key:value]
	}
	return true
}

// isValidBucket reports whether value describes a bucket: it names a root page, or a valid leaf follows inline.
func isValidBucket(value []byte) bool {
	if len(value) < bucketHeader {
		return false
	}
	inline := page(value[bucketHeader:])
	return native.Uint64(value) != 0 || inline.isValid() && inline.isLeaf()
}
