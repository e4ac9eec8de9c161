package tagged

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// set writes the items of a set in the order that the module _sets of the Python package gives them.
func (c *converter) set(list []byte, depth int) error {
	start := len(c.out)
	if err := c.value(list, depth); err != nil {
		return err
	}
	text := bytes.Clone(c.out[start:])
	if !json.Valid(text) || text[0] != '[' {
		return errDamaged
	}
	sorted := setItemOf(text, depth).inner
	slices.SortFunc(sorted, compareSetItems)
	c.out = append(c.out[:start], '[')
	for _, each := range sorted {
		c.out = append(withComma(c.out), each.json...)
	}
	c.add("]")
	return nil
}

// A setItem is valid JSON in a form that is quick to compare.
type setItem struct {
	json   []byte
	kind   int // The kinds are in the order null, false, true, number, string, array, object.
	number float64
	text   string
	inner  []setItem // The items of an array, or the names and values of an object.
}

const kindNumber = 3

func setItemOf(text []byte, depth int) setItem {
	s := setItem{json: text, kind: strings.IndexByte(`nft0"[{`, text[0])}
	if depth > maxPlainDepth {
		return s
	}
	switch {
	case s.kind < 0 || s.kind == kindNumber:
		s.kind = kindNumber
		s.number, _ = strconv.ParseFloat(string(text), 64) // One that is too large is an infinity.
	case text[0] == '"':
		s.text = unquoted(string(text))
	case text[0] == '[':
		for each := range items(text) {
			s.inner = append(s.inner, setItemOf(each, depth+1))
		}
	case text[0] == '{':
		for member := range items(text) {
			name, content := splitMember(member)
			s.inner = append(s.inner, setItemOf([]byte(name), depth), setItemOf(content, depth+1))
		}
	}
	return s
}

func compareSetItems(a, b setItem) int {
	if order := cmp.Or(a.kind-b.kind, cmp.Compare(a.number, b.number), strings.Compare(a.text, b.text)); order != 0 {
		return order
	}
	if a.kind != kindNumber {
		return slices.CompareFunc(a.inner, b.inner, compareSetItems)
	}
	// Large integers may be the same as floats. Python writes none with more digits than these.
	const maxDigits = 4300
	var x, y big.Int
	if max(len(a.json), len(b.json)) <= maxDigits && x.UnmarshalJSON(a.json) == nil && y.UnmarshalJSON(b.json) == nil {
		return x.Cmp(&y)
	}
	return 0
}
