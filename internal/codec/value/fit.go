package value

import (
	"bytes"
	"fmt"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/gojson"
)

// fitTraits has the traits of the kinds that need a [fitChecker].
var fitTraits = map[reflect.Kind]traits{reflect.Array: holdsArray, reflect.Float32: holdsFloat32, reflect.Float64: holdsFloat64}

// A fitChecker finds what packages cbor and encoding/json change without an error: they cut and pad arrays, and round
// numbers to floats. It reads CBOR that has been decoded already, and so is well-formed.
type fitChecker struct {
	reader
	fromJSON bool // The CBOR was converted from JSON, and has the digits of its numbers.
}

// value checks that the next item fits the type of p.
func (c *fitChecker) value(p *plan) error {
	for p.typ.Kind() == reflect.Pointer && p.has(mayNotFit) {
		p = p.elem
	}
	if !p.has(mayNotFit) {
		return c.skip()
	}
	start := c.rest
	major, n, size, err := c.head()
	isOther := false
	for err == nil && major == majorTag {
		if n == tagJSON && !c.fromJSON { // It is the output of MarshalJSON.
			return c.skip()
		}
		isOther = isOther || bytes.HasPrefix(start, []byte(tagOther))
		start = c.rest
		major, n, size, err = c.head()
	}
	switch kind := p.typ.Kind(); {
	case err != nil:
		return err
	case c.isForMethod(p, major, isOther): // The method decides what fits.
		return c.skipFrom(start)
	case kind == reflect.Float32, kind == reflect.Float64:
		return c.number(p, major, n, size)
	case kind == reflect.Array && major == majorBytes:
		data, _ := c.bytes(major, n)
		return checkLength(p, len(data), "bytes")
	case major != p.major(): // The decoder deals with an item of another type.
		return c.skipFrom(start)
	case kind == reflect.Map:
		return c.entries(p, n)
	case kind != reflect.Struct:
		return c.list(p, n)
	}
	return c.fields(p, n)
}

// skipFrom goes back to start, where an item begins, and skips that item.
func (c *fitChecker) skipFrom(start []byte) error {
	c.rest = start
	return c.skip()
}

// isForMethod reports whether a method of the type reads an item with that major type. isOther says that the item has
// [tagOther].
func (c *fitChecker) isForMethod(p *plan, major byte, isOther bool) bool {
	switch {
	case p.reads == 0:
		return false
	case c.fromJSON:
		return p.reads&textual != 0 || p.hasOnlyCBORForm()
	case p.reads&byCBOR != 0 && !isOther:
		return true
	}
	return major == majorBytes && p.reads&binaries != 0
}

func (c *fitChecker) skip() error {
	_, err := c.item()
	return err
}

// list checks the n elements of a slice or an array.
func (c *fitChecker) list(p *plan, n uint64) error {
	head, size := floatItem(p)
	count := c.skipRows(p.elem, n)
	for ; uint64(count) < n && (n != indefinite || !c.cut("\xff")); count++ {
		if c.rest[0] == head { // The usual element of a long list needs no call.
			c.rest = c.rest[size:]
		} else if err := c.value(p.elem); err != nil {
			return withinEntry(err, reflect.Value{}, count)
		}
	}
	if p.typ.Kind() != reflect.Array {
		return nil
	}
	return checkLength(p, count, "elements")
}

// floatItem returns the first byte and the size of a float that fits the elements of p.
func floatItem(p *plan) (head byte, size int) {
	if p.elem.has(holdsFloat32) {
		return itemFloat32, 5
	}
	return itemFloat64, 9
}

// skipRows skips up to n items that are short arrays of floats and fit the type of p, such as points, and counts them.
func (c *fitChecker) skipRows(p *plan, n uint64) (count int) {
	if p.typ.Kind() != reflect.Array || p.elem == nil || p.typ.Len() >= 24 {
		return 0
	}
	head, size := floatItem(p)
	first, rowSize := majorArray<<5|byte(p.typ.Len()), 1+p.typ.Len()*size
	for ; uint64(count) < n && c.rest[0] == first; count++ {
		for at := 1; at < rowSize; at += size {
			if c.rest[at] != head {
				return count
			}
		}
		c.rest = c.rest[rowSize:]
	}
	return count
}

func checkLength(p *plan, n int, unit string) error {
	if n != p.typ.Len() {
		return refuse("is a %v, but the number of %s that have arrived is %d", p.typ, unit, n)
	}
	return nil
}

// entries checks the n entries of a map.
func (c *fitChecker) entries(p *plan, n uint64) error {
	return c.parts(n, func(int) error {
		key := c.reader
		if err := c.value(p.key); err != nil {
			return within(err, reflect.Value{}, "[key]")
		}
		err := c.value(p.elem)
		if err == nil {
			return nil
		}
		name, other := key.name()
		if other != nil {
			name = []byte("key")
		}
		return withinEntry(err, reflect.Value{}, string(name))
	})
}

// fields checks the n fields of a struct.
func (c *fitChecker) fields(p *plan, n uint64) error {
	return c.parts(n, func(i int) error {
		if p.isArray {
			// Extras come first, and do not fit into an array.
			i += slices.IndexFunc(p.fields, func(f field) bool { return f.extra == noExtra })
		} else {
			name, err := c.name()
			if err != nil {
				return err
			}
			i = p.indexOf(name)
		}
		if i < 0 || i >= len(p.fields) {
			return c.skip()
		}
		if err := c.value(p.fields[i].plan); err != nil {
			return within(err, reflect.Value{}, "."+p.fields[i].path)
		}
		return nil
	})
}

// number checks an item for a float. Its head has been read.
func (c *fitChecker) number(p *plan, major byte, n uint64, size int) error {
	width, precision := 64, 53
	if p.own&holdsFloat32 != 0 {
		width, precision = 32, 24
	}
	var rounded any
	switch major {
	case majorUint, majorNegative:
		sign := ""
		if major == majorNegative {
			sign, n = "-", n+1
		}
		if bits.Len64(n)-bits.TrailingZeros64(n) > precision {
			rounded = sign + strconv.FormatUint(n, 10)
		}
	case majorSimple:
		isNarrowed := size == 8 && width == 32
		if f := math.Float64frombits(n); isNarrowed && !fitsFloat32(f) {
			rounded = f
		}
	case majorBytes, majorText: // JSON has text in a field with the option string.
		digits, _ := c.bytes(major, n)
		if c.fromJSON && len(digits) >= longDigits(p) && gojson.IsRounded(string(digits), width) {
			rounded = fmt.Sprintf("%.40s", digits)
		}
	}
	if rounded != nil {
		return refuse("is a %v, which cannot hold %v exactly: declare an integer type, or send a float", p.typ, rounded)
	}
	return nil
}

// fitsFloat32 reports whether a float32 holds f exactly, or prints the same, as it does for 0.1.
func fitsFloat32(f float64) bool {
	near := float64(float32(f))
	if near == f || math.IsNaN(f) {
		return true
	}
	printed, _ := strconv.ParseFloat(strconv.FormatFloat(near, 'g', -1, 32), 64)
	return printed == f
}

// longDigits returns how many digits an integer has at least if a float in the type of p cannot hold it.
func longDigits(p *plan) int {
	if p.has(holdsFloat32) {
		return len("16777217")
	}
	return len("9007199254740993")
}

// cborMayNotFit reports whether data needs a [fitChecker] for the type of p. Floats need one only if a byte of data may
// begin a long number.
func cborMayNotFit(data []byte, p *plan) bool {
	if !p.has(mayNotFit) || p.has(holdsArray) {
		return p.has(holdsArray)
	}
	heads := []byte{majorUint<<5 | 27, majorNegative<<5 | 27, majorUint<<5 | 26, majorNegative<<5 | 26, itemFloat64}
	if !p.has(holdsFloat32) {
		heads = heads[:2]
	}
	return slices.ContainsFunc(heads, func(head byte) bool { return bytes.IndexByte(data, head) >= 0 })
}

// jsonMayNotFit reports whether JSON that has been decoded needs a check that it fits the type of p.
func jsonMayNotFit(j JSON, p *plan) bool {
	if p.has(holdsArray) && !(&listCounter{j}).fits(p) {
		return true
	}
	if !p.has(holdsFloat32 | holdsFloat64) {
		return false
	}
	long, start := longDigits(p), 0
	for i, c := range j {
		if c-'0' > 9 {
			start = i + 1
		} else if i+1-start == long && (start == 0 || j[start-1] != '.') {
			return true
		}
	}
	return false
}
