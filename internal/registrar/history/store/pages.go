package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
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

var native = binary.NativeEndian

// damage panics with a [*brokenError], which [file.guard] returns.
func damage(format string, args ...any) { panic(&brokenError{fmt.Sprintf(format, args...)}) }

// survives calls do, and reports whether it has met no damage.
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

// pages reads the pages of a file. Its methods call [damage] for a page that is not valid.
type pages struct {
	read    func(at, n int64) []byte
	size    int64           // Of a page.
	count   uint64          // How many the file has.
	checked map[uint64]page // If nil, each use checks a page again.
	metas   int             // How many meta pages readPages has found valid.
	forBolt bool            // bbolt uses these pages, and needs more than that they can be read.
}

// readPages returns the pages of a file of that length, and its newest valid meta page.
func readPages(r io.ReaderAt, length int64) (p *pages, meta []byte) {
	p = &pages{read: func(at, n int64) []byte {
		data := make([]byte, n)
		if _, err := r.ReadAt(data, at); err != nil {
			damage("%d bytes at %d cannot be read: %v", n, at, err)
		}
		return data
	}}
	// The second meta page is the second page, whose position depends on the machine that has made the file.
	for at := int64(0); at+metaLength <= length && at <= 64<<10; at = max(2*at, 1<<10) {
		m, sum := make([]byte, metaLength), fnv.New64a()
		_, _ = r.ReadAt(m, at) // The checksum shows a failure.
		sum.Write(m[pageHeader:metaSum])
		size := int64(native.Uint32(m[metaPageSize:]))
		isInPlace := size >= metaLength && (at == 0 || at == size)
		isValid := isInPlace && sum.Sum64() == native.Uint64(m[metaSum:])
		if isValid {
			p.metas++
		}
		if isValid && (meta == nil || native.Uint64(m[metaTx:]) > native.Uint64(meta[metaTx:])) {
			meta = m
			p.size = size
			p.count = min(native.Uint64(m[metaEnd:]), uint64(length/size))
		}
	}
	if meta == nil {
		damage("it is no database")
	}
	return p, meta
}

// span returns the header of a page, and how many bytes the page has. Pages 0 and 1 are meta pages, to which nothing
// may point. A page must carry its own id, and end within the file.
func (p *pages) span(id uint64) (header []byte, length int64) {
	if id < 2 || id >= p.count {
		damage("page %d is outside the file", id)
	}
	header = p.read(int64(id)*p.size, pageHeader)
	further := uint64(native.Uint32(header[12:]))
	if native.Uint64(header) != id || id+further >= p.count {
		damage("page %d has a wrong header", id)
	}
	return header, int64(further+1) * p.size
}

// freelist returns where in the file the numbers of the free pages are, and how many. In bbolt's format, a count of
// 0xFFFF means that the real count follows the header.
func (p *pages) freelist(meta []byte) (at, n int64) {
	id := native.Uint64(meta[metaFreelist:])
	header, length := p.span(id)
	at, count := pageHeader, uint64(native.Uint16(header[10:]))
	if count == 0xFFFF {
		at, count = at+8, native.Uint64(p.read(int64(id)*p.size+at, 8))
	}
	if native.Uint16(header[8:]) != freelistPage || count > uint64(length-at)/8 {
		damage("page %d is no list of free pages", id)
	}
	return int64(id)*p.size + at, int64(count)
}

// checkStart validates what bbolt reads when it opens a file: the file must not be truncated, and the free pages must
// be in ascending order and within the file.
func (p *pages) checkStart(meta []byte) {
	if p.count < native.Uint64(meta[metaEnd:]) {
		damage("its end is missing")
	}
	at, n := p.freelist(meta)
	for list, last := p.read(at, 8*n), uint64(1); len(list) > 0; list = list[8:] {
		id := native.Uint64(list)
		if id <= last || id >= p.count {
			damage("the list of free pages has page %d", id)
		}
		last = id
	}
}

// maxPage is more than any page needs: a leaf splits when it has five values, and a value has less than 1 MiB.
const maxPage = 32 << 20

// page returns a branch or a leaf.
func (p *pages) page(id uint64) page {
	if known := p.checked[id]; known != nil {
		return known
	}
	_, length := p.span(id)
	if length > maxPage {
		damage("page %d is too long", id)
	}
	g := page(p.read(int64(id)*p.size, length))
	if !g.isValid() {
		damage("page %d is not valid", id)
	}
	if p.checked != nil {
		p.checked[id] = g
	}
	return g
}

// descend returns the leaf below root in which key belongs. With around, it also checks the pages beside the path, to
// which a cursor may move and with which a page may merge.
func (p *pages) descend(root uint64, key []byte, around bool) page {
	g := p.page(root)
	for depth := 0; !g.isLeaf(); depth++ {
		if depth == maxDepth {
			damage("the pages below page %d form a cycle", root)
		}
		i := g.search(key)
		if around && i > 0 {
			p.below(g, i-1)
			p.edge(g.child(i-1), true)
		}
		if around && i+1 < g.len() {
			p.below(g, i+1) // Otherwise a cursor could go back to earlier keys, without an end.
			p.edge(g.child(i+1), false)
		}
		g = p.below(g, i)
	}
	return g
}

// encloses reports whether the keys of child, which must have some, lie in the range that the branch g gives its child i.
func (g page) encloses(i int, child page) bool {
	if i > 0 && bytes.Compare(child.key(0), g.key(i)) < 0 {
		return false
	}
	isLast := i+1 >= g.len()
	return isLast || bytes.Compare(child.key(child.len()-1), g.key(i+1)) < 0
}

// below returns a child of the branch g. It must have the keys that g expects there.
func (p *pages) below(g page, i int) page {
	c := p.page(g.child(i))
	if c.len() == 0 || !g.encloses(i, c) {
		damage("page %d is in the wrong place", g.child(i))
	}
	// When bbolt writes a page, it looks for the page's first key in the branch. If that is not there, it adds a child,
	// and the old one goes on pointing to a page that is now free.
	if p.forBolt && !bytes.Equal(c.key(0), g.key(i)) {
		damage("page %d does not begin with the key that its branch has", g.child(i))
	}
	return c
}

// edge checks the path to the first or the last leaf below root.
func (p *pages) edge(root uint64, last bool) {
	g := p.page(root)
	for depth := 0; !g.isLeaf(); depth++ {
		if depth == maxDepth {
			damage("the pages below page %d form a cycle", root)
		}
		if last {
			g = p.below(g, g.len()-1)
		} else {
			g = p.below(g, 0)
		}
	}
}

// A page is a branch or a leaf. Only isValid may be called for one that has not been checked.
type page []byte

func (g page) len() int     { return int(native.Uint16(g[10:])) }
func (g page) isLeaf() bool { return native.Uint16(g[8:]) == leafPage }

// bounds returns where the key of an element begins, and where it and the value end.
func (g page) bounds(i int) (key, value, end int64) {
	at := pageHeader + i*elementSize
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

// isValid reports whether all elements are within g, and in order.
func (g page) isValid() bool {
	if len(g) < pageHeader || pageHeader+g.len()*elementSize > len(g) {
		return false
	}
	if !g.isLeaf() && (native.Uint16(g[8:]) != branchPage || g.len() == 0) {
		return false
	}
	var last []byte
	for i := range g.len() {
		key, value, end := g.bounds(i)
		if end > int64(len(g)) || bytes.Compare(g[key:value], last) <= 0 {
			return false
		}
		if isBucket := g.isLeaf() && native.Uint32(g[pageHeader+i*elementSize:]) != 0; isBucket && !isValidBucket(g[value:end]) {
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
