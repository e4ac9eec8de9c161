package tagged

import (
	"bytes"
	"compress/zlib"
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// This file reads what a worker says about classes that have their own JSON. The module _own_json of the Python package
// writes it.

const (
	// ownNote comes before a string with a compressed [ownForm]. The JSON of a user never has that name outside of a string.
	ownNote = noteName + `:{"json":`
	maxOwn  = 8 << 20
)

// An ownForm says how the plain JSON of an answer differs from that answer without its tags. It has at most one member.
// It is in a note or, if the answer has no object, in a last part to which no tag refers. Readers of tags ignore both.
type ownForm struct {
	Patch   json.RawMessage `json:"patch"` // See [patched].
	Plain   json.RawMessage `json:"plain"`
	Refused string          `json:"refused"`
}

func ownFormOf(value []byte, parts [][]byte) (own ownForm, _ error) {
	for _, before := range []string{",", "{"} { // Without it, the name could be the end of a longer one.
		if _, rest, ok := bytes.Cut(value, []byte(before+ownNote)); ok {
			return inflateOwnForm(rest[:lengthUpTo(rest, ',')])
		}
	}
	last := len(parts) - 1
	isUsed := func(tag string) bool { return bytes.Contains(value, fmt.Appendf(nil, tag, last)) }
	if last < 0 || slices.ContainsFunc([]string{`{"$bytes":%d}`, `{"$secret":%d}`, `{"$array":[%d,`}, isUsed) {
		return own, nil
	}
	if json.Unmarshal(parts[last], &own) != nil {
		return ownForm{}, nil //nolint:nilerr // Some other tag uses the part.
	}
	return own, nil
}

func inflateOwnForm(text []byte) (own ownForm, _ error) {
	r, err := zlib.NewReader(bytes.NewReader(fromText(text, len(text))))
	if err != nil {
		return own, errDamaged
	}
	data, err := io.ReadAll(io.LimitReader(r, maxOwn))
	if err != nil || json.Unmarshal(data, &own) != nil {
		return own, errDamaged
	}
	return own, nil
}

// patched appends the JSON text to out, with the changes in patch. A patch is one of these:
//
//	null              no change
//	[VALUE]           another value, or a new member at the end of its object
//	[]                the removal of a member
//	{"items":[…]}     for an array: a patch for each item
//	{NAME:PATCH, …}   for an object
func patched(out, text, patch []byte, depth int) ([]byte, error) {
	switch {
	case len(patch) == 0 || patch[0] == 'n':
		return append(out, text...), nil
	case patch[0] == '[' && item(patch, 0) != nil:
		return append(out, item(patch, 0)...), nil
	case patch[0] != '{' || depth > maxPlainDepth:
		return nil, errDamaged
	case bytes.HasPrefix(text, []byte("[")):
		_, list := splitMember(item(patch, 0))
		if !bytes.HasPrefix(list, []byte("[")) { // Pieces of a string would pass for JSON.
			return nil, errDamaged
		}
		return patchedArray(out, text, slices.Collect(items(list)), depth+1)
	case bytes.HasPrefix(text, []byte("{")):
		return patchedObject(out, text, patch, depth+1)
	}
	return nil, errDamaged
}

func patchedArray(out, text []byte, patches [][]byte, depth int) (_ []byte, err error) {
	out = append(out, '[')
	for each := range items(text) {
		if len(patches) == 0 {
			return nil, errDamaged
		}
		if out, err = patched(withComma(out), each, patches[0], depth); err != nil {
			return nil, err
		}
		patches = patches[1:]
	}
	return append(out, ']'), nil
}

func patchedObject(out, text, patch []byte, depth int) (_ []byte, err error) {
	patches := make(map[string][]byte)
	for member := range items(patch) {
		name, change := splitMember(member)
		patches[unquoted(name)] = change
	}
	out = append(out, '{')
	for member := range items(text) {
		name, content := splitMember(member)
		key := unquoted(name)
		change := patches[key]
		delete(patches, key)
		if string(change) == "[]" {
			continue
		}
		if out, err = patched(append(withComma(out), name+":"...), content, change, depth); err != nil {
			return nil, err
		}
	}
	for member := range items(patch) {
		name, change := splitMember(member)
		if patches[unquoted(name)] == nil {
			continue
		}
		if change[0] != '[' {
			return nil, errDamaged
		}
		if out, err = patched(append(withComma(out), name+":"...), nil, change, depth); err != nil {
			return nil, err
		}
	}
	return append(out, '}'), nil
}

// unquoted returns the text in a valid JSON string.
func unquoted(quoted string) (text string) {
	_ = json.Unmarshal([]byte(quoted), &text) // Its callers have checked the JSON.
	return text
}
