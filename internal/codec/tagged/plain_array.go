package tagged

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A dtype describes the items of an array of numpy.
type dtype struct {
	kind        byte // b, i, u, f or U.
	size        int  // In bytes.
	isBigEndian bool
}

// parseDtype reads a description such as "<f8". ok is false unless its items are numbers or texts of JSON.
func parseDtype(text string) (d dtype, ok bool) {
	if len(text) < 3 {
		return d, false
	}
	size, err := strconv.ParseUint(text[2:], 10, 24)
	d = dtype{text[1], int(size), text[0] == '>'}
	if d.kind == 'U' {
		d.size *= 4
		return d, err == nil
	}
	return d, slices.Contains([]string{"b1", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4", "f8"}, text[1:])
}

// bits returns the number in up to eight bytes.
func (d dtype) bits(data []byte) (n uint64) {
	for i, b := range data {
		if d.isBigEndian {
			i = len(data) - 1 - i
		}
		n |= uint64(b) << (8 * i)
	}
	return n
}

// array writes the content of $array as nested lists.
func (c *converter) array(content []byte) error {
	data, err := c.take(item(content, 0))
	var shape []int
	if err != nil || json.Unmarshal(item(content, 1), &shape) != nil || len(shape) > maxDepth {
		return errDamaged
	}
	d, ok := parseDtype(strings.Trim(string(item(content, 2)), `"`))
	if !ok {
		return fmt.Errorf("it has an array with the dtype %.80s", item(content, 2))
	}
	size := float64(d.size) // An integer could overflow.
	for _, length := range shape {
		size *= float64(length)
	}
	if size != float64(len(data)) || slices.ContainsFunc(shape, func(length int) bool { return length < 0 }) {
		return errDamaged
	}
	return c.rows(data, shape, d)
}

func (c *converter) rows(data []byte, shape []int, d dtype) error {
	if len(c.out) > maxPlain {
		return fmt.Errorf("its arrays take more than %d MiB as JSON", maxPlain>>20)
	}
	if len(shape) == 0 {
		return c.cell(data, d)
	}
	c.add("[")
	for i := range shape[0] {
		c.next()
		size := len(data) / shape[0]
		if err := c.rows(data[i*size:(i+1)*size], shape[1:], d); err != nil {
			return err
		}
	}
	c.add("]")
	return nil
}

func (c *converter) cell(data []byte, d dtype) error {
	switch d.kind {
	case 'b':
		c.out = strconv.AppendBool(c.out, data[0] != 0)
	case 'u':
		c.out = strconv.AppendUint(c.out, d.bits(data), 10)
	case 'i':
		unused := 64 - 8*d.size
		c.out = strconv.AppendInt(c.out, int64(d.bits(data)<<unused)>>unused, 10)
	case 'U':
		var text []rune
		for letter := range slices.Chunk(data, 4) {
			text = append(text, rune(d.bits(letter)))
		}
		c.addQuoted(strings.TrimRight(string(text), "\x00"))
	default:
		return c.float(floatOf(d.bits(data), d.size))
	}
	return nil
}

// float writes f as Python does, so a whole number stays a float.
func (c *converter) float(f float64) error {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return errors.New("it has an array with NaN or an infinity")
	}
	start, format := len(c.out), byte('f')
	if size := math.Abs(f); size >= 1e16 || size < 1e-4 && size != 0 {
		format = 'e'
	}
	if c.out = strconv.AppendFloat(c.out, f, format, -1, 64); !bytes.ContainsAny(c.out[start:], ".e") {
		c.add(".0")
	}
	return nil
}

// floatOf returns the number of IEEE 754 with those bits and that size in bytes.
func floatOf(bits uint64, size int) float64 {
	switch size {
	case 8:
		return math.Float64frombits(bits)
	case 4:
		return float64(math.Float32frombits(uint32(bits)))
	}
	sign := 1 - 2*float64(bits>>15)
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	switch exponent {
	case 0:
		return sign * math.Ldexp(fraction, -24)
	case 31:
		return math.NaN()
	}
	return sign * math.Ldexp(1024+fraction, exponent-25)
}
