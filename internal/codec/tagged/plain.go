package tagged

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	maxPlainDepth = 256       // Each level reads its text again.
	maxPlain      = 128 << 20 // Bytes of JSON that arrays may grow to.
)

var errDamaged = errors.New("it is damaged")

// Plain returns an answer in [FormatTags] as the JSON that its function gives to callers in other languages. The error
// says why there is none.
//
// Most values need only lose their tags. If a class has its own JSON, the worker says so: see [ownForm].
func Plain(text []byte) ([]byte, error) {
	if !DependsOnFormat(text) {
		return text, nil
	}
	text, parts := Unpack(text)
	own, err := ownFormOf(text, parts)
	switch {
	case err != nil:
		return nil, err
	case own.Refused != "":
		return nil, errors.New(own.Refused)
	case own.Plain != nil:
		return own.Plain, nil
	}
	c := converter{parts: parts}
	if err := c.value(text, 0); err != nil && c.failedAt != "" {
		return nil, fmt.Errorf("%w in result%.200s", err, c.failedAt)
	} else if err != nil {
		return nil, err
	}
	if !json.Valid(c.out) {
		return nil, errDamaged
	}
	if own.Patch != nil {
		return patched(nil, c.out, own.Patch, 0)
	}
	return c.out, nil
}

// A converter writes JSON without its tags, as pydantic writes the values for which they stand.
type converter struct {
	out      []byte
	parts    [][]byte
	failedAt string // The way to the value that has no plain JSON.
}

func (c *converter) add(text string) { c.out = append(c.out, text...) }

func (c *converter) addQuoted(text string) {
	quoted, _ := json.Marshal(text) // Every string can be encoded.
	c.out = append(c.out, quoted...)
}

// next writes the comma before an item or a member, unless that is the first.
func (c *converter) next() { c.out = withComma(c.out) }

func withComma(out []byte) []byte {
	if last := out[len(out)-1]; last != '[' && last != '{' {
		return append(out, ',')
	}
	return out
}

func (c *converter) value(text []byte, depth int) error {
	switch {
	case !mayHaveTags(text) || text[0] != '[' && text[0] != '{':
		c.out = append(c.out, text...)
		return nil
	case depth > maxPlainDepth:
		return errors.New("it is nested too deeply")
	case text[0] == '{':
		return c.object(text, depth+1)
	}
	c.add("[")
	index := 0
	for each := range items(text) {
		c.next()
		if err := c.value(each, depth+1); err != nil {
			c.failedAt = fmt.Sprintf("[%d]%s", index, c.failedAt)
			return err
		}
		index++
	}
	c.add("]")
	return nil
}

func (c *converter) object(text []byte, depth int) error {
	if bytes.HasPrefix(text, []byte(`{"$`)) && item(text, 1) == nil {
		name, content := splitMember(item(text, 0))
		return c.tag(strings.Trim(name, `"`), content, depth)
	}
	c.add("{")
	for member := range items(text) {
		name, content := splitMember(member)
		if name == noteName {
			continue
		}
		c.next()
		c.add(name + ":")
		if err := c.value(content, depth); err != nil {
			c.failedAt = fmt.Sprintf(".%.40s%s", strings.Trim(name, `"`), c.failedAt)
			return err
		}
	}
	c.add("}")
	return nil
}

func (c *converter) tag(name string, content []byte, depth int) (err error) {
	var text string
	switch name, class, _ := strings.Cut(name, ":"); name {
	case "$is":
		if library, _, _ := strings.Cut(class, "."); slices.Contains([]string{"numpy", "pandas", "polars", "pyarrow"}, library) {
			return fmt.Errorf("it has a %.80s", class)
		}
		return c.value(content, depth)
	case "$set", "$frozenset":
		return c.set(content, depth)
	case "$tuple", "$date", "$decimal", "$uuid":
		return c.value(content, depth)
	case "$dict":
		return c.dict(content, depth)
	case "$array":
		return c.array(content)
	case "$bytes":
		part, err := c.take(content)
		c.out = append(base64.StdEncoding.AppendEncode(append(c.out, '"'), part), '"')
		return err
	case "$complex":
		text = strings.Trim(string(content), `"()`)
	case "$datetime", "$time":
		text, err = plainTime(content)
	case "$timedelta":
		text, err = plainDuration(content)
	case "$float":
		return fmt.Errorf("it has the number %.20s", bytes.Trim(content, `"`))
	case "$secret":
		return errors.New("it has a secret, which only the app's own callers get")
	default:
		return fmt.Errorf("it has the tag %.40q, which this release does not know", name)
	}
	c.addQuoted(text)
	return err
}

// take returns the part with that index. It does so only once, because a small value could stand for many copies.
func (c *converter) take(index []byte) (part []byte, _ error) {
	i, err := strconv.Atoi(string(index))
	exists := err == nil && 0 <= i && i < len(c.parts)
	if !exists || c.parts[i] == nil {
		return nil, errDamaged
	}
	part, c.parts[i] = c.parts[i], nil
	return part, nil
}

// dict writes a list of pairs as an object. If the first two have the same key, the first is a note.
func (c *converter) dict(pairs []byte, depth int) error {
	isNote := bytes.Equal(item(item(pairs, 0), 0), item(item(pairs, 1), 0))
	seen := make(map[string]bool)
	c.add("{")
	for pair := range items(pairs) {
		if isNote {
			isNote = false
			continue
		}
		key, err := c.key(item(pair, 0), depth)
		if err != nil {
			return err
		}
		if seen[key] {
			return fmt.Errorf("it has two keys that are %.40q in JSON", key)
		}
		seen[key] = true
		c.next()
		c.addQuoted(key)
		c.add(":")
		if err := c.value(item(pair, 1), depth); err != nil {
			c.failedAt = fmt.Sprintf("[%.40q]%s", key, c.failedAt)
			return err
		}
	}
	c.add("}")
	return nil
}

// key returns a key of a dict as text.
func (c *converter) key(text []byte, depth int) (key string, err error) {
	switch {
	case string(text) == "null":
		return "None", nil
	case depth > maxPlainDepth:
		return "", errDamaged
	case bytes.HasPrefix(text, []byte(`{"$tuple":`)):
		var keys []string
		_, content := splitMember(item(text, 0))
		for each := range items(content) {
			if key, err = c.key(each, depth+1); err != nil {
				return "", err
			}
			keys = append(keys, key)
		}
		return strings.Join(keys, ","), nil
	case bytes.HasPrefix(text, []byte(`{"$bytes":`)), bytes.HasPrefix(text, []byte(`{"$dict":`)):
		return "", errors.New("it has a key that JSON lacks")
	}
	inner := converter{parts: c.parts}
	if err := inner.value(text, depth); err != nil {
		return "", err
	}
	if bytes.HasPrefix(inner.out, []byte("[")) || bytes.HasPrefix(inner.out, []byte("{")) {
		return "", errors.New("it has a key that JSON lacks")
	}
	if json.Unmarshal(inner.out, &key) != nil { // It is a number or a bool.
		key = string(inner.out)
	}
	return key, nil
}
