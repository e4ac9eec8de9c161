package meaning

import "encoding/binary"

// The major types of CBOR that have more than a head.
const (
	cborBytes = 2 + iota
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

const (
	cborSet      = 258 // The tag of an array that is a set.
	maxCBORDepth = 1000
)

// OfCBOR returns the hash of CBOR, in which a float differs from any integer and from a float of another width. It
// reports false if data is damaged, or has an item of indefinite length.
func OfCBOR(data []byte) (Hash, bool) {
	r := cborReader{rest: data}
	r.value(0, false)
	return r.cut(0), !r.isDamaged && len(r.rest) == 0
}

// A cborReader turns CBOR into its form.
type cborReader struct {
	form
	rest      []byte
	isDamaged bool
}

// take reads n bytes. If there are fewer, it returns none.
func (r *cborReader) take(n uint64) (data []byte) {
	if r.isDamaged = r.isDamaged || n > uint64(len(r.rest)); !r.isDamaged {
		data, r.rest = r.rest[:n], r.rest[n:]
	}
	return data
}

// head reads the first byte of an item, and the number that belongs to it.
func (r *cborReader) head() (first byte, n uint64) {
	for _, first = range r.take(1) {
		n = uint64(first & 31)
	}
	if size := n; size >= 24 {
		r.isDamaged, n = r.isDamaged || size > 27, 0
		for _, b := range r.take(1 << (size - 24)) {
			n = n<<8 | uint64(b)
		}
	}
	return first, n
}

func (r *cborReader) value(depth int, isSet bool) {
	first, n := r.head()
	if r.isDamaged = r.isDamaged || depth > maxCBORDepth; r.isDamaged {
		return
	}
	inner := func() { r.value(depth+1, false) }
	next := func() bool {
		if n == 0 || r.isDamaged {
			return false
		}
		n--
		inner()
		return true
	}
	switch major := first >> 5; {
	case major == cborBytes || major == cborText:
		r.addText(major, r.take(n))
	case major == cborArray && isSet:
		r.addSet('s', next)
	case major == cborArray:
		r.addList(next)
	case major == cborMap:
		r.addMap(next, inner)
	case major == cborSimple:
		r.form = binary.AppendUvarint(append(r.form, first), n)
	default:
		r.form = binary.AppendUvarint(append(r.form, major), n)
		if major == cborTag {
			r.value(depth+1, n == cborSet)
		}
	}
}
