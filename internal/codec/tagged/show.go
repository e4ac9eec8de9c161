package tagged

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/stored"
)

const (
	maxDepth     = 64       // Each level reads its text again.
	summaryInput = 16 << 10 // How many bytes of the arguments a summary looks at.

	noteName = `"$fields.note"`
)

// Show returns a value of this format as plain JSON, for people. Bytes become base64 text. Secrets, arrays and data
// frames become a note in parentheses.
func Show(text []byte) []byte {
	var p printer
	if HasMagicText(text) {
		data := fromText(text, len(text))
		text, _ = splitHead(data)
		p.parts = partsOf(data)
	}
	p.value(text, 0)
	return p.out
}

// ShowArguments returns the arguments of any run as plain JSON, for people; see [Show]. It returns those of another
// format as they are.
func ShowArguments(format string, text []byte) []byte {
	if !hasTags(format, text) {
		return text
	}
	return withoutMark(Show(text))
}

// Summary renders a run's arguments for people. It may return only the start, and leaves out bytes. text may also be only
// the start of the arguments.
func Summary(format string, text []byte) []byte {
	switch {
	case HasMagicText(text) && (format == "" || format == FormatTags):
		text, _ = splitHead(fromText(text, summaryInput))
	case !hasTags(format, text):
		return text
	}
	var p printer
	p.value(text[:min(len(text), summaryInput)], 0)
	return withoutMark(p.out)
}

// HasMark reports whether arguments, as JSON or as packed bytes, end with the member "$exact", as those of the Python package do.
func HasMark(arg []byte) bool {
	if HasMagicText(arg) {
		arg = fromText(arg, headEnd(fromText(arg, headStart)))
	}
	if HasMagic(arg) {
		arg, _ = splitHead(arg)
	}
	return bytes.HasSuffix(arg, []byte(`{"$exact":1}`)) || bytes.HasSuffix(arg, []byte(`,"$exact":1}`))
}

// hasTags reports whether an argument in that format has tags. Without a format, its mark decides.
func hasTags(format string, arg []byte) bool {
	return format == FormatTags || format == "" && HasMark(arg)
}

// withoutMark removes the member "$exact", which marks arguments as being of this format. It overwrites text.
func withoutMark(text []byte) []byte {
	if rest, ok := bytes.CutSuffix(text, []byte(`"$exact":1}`)); ok {
		return append(bytes.TrimSuffix(rest, []byte(",")), '}')
	}
	return text
}

// A View returns a result or a message of one run, for people.
type View func(text []byte) []byte

// NewView returns [Show] for a run that answers in this format. It asks usesFormat once, and only if that matters.
func NewView(usesFormat func() bool) View {
	usesFormat = sync.OnceValue(usesFormat)
	return func(text []byte) []byte {
		if text = stored.Reveal(text); !DependsOnFormat(text) || !usesFormat() {
			return text
		}
		if shown := Show(text); json.Valid(shown) {
			return shown
		}
		return text
	}
}

// ShowTrace returns a traceback without its last line, if that has the exception in this format.
func ShowTrace(trace string) string {
	start := strings.LastIndex(trace, "\nThe exception as data: {")
	if start < 0 || strings.Contains(strings.TrimSpace(trace[start:]), "\n") {
		return trace
	}
	return trace[:start]
}

// DependsOnFormat reports whether JSON may have another meaning in [FormatTags] than as plain JSON.
func DependsOnFormat(text []byte) bool { return HasMagicText(text) || mayHaveTags(text) }

func mayHaveTags(text []byte) bool { return bytes.Contains(text, []byte(`"$`)) }

// partsOf returns the parts of a packed value, up to the first that is damaged.
func partsOf(data []byte) (parts [][]byte) {
	_, lengths := splitHead(data)
	end := headEnd(data)
	for text := range items(lengths) {
		start := (end + alignment - 1) / alignment * alignment
		length, err := strconv.Atoi(string(text))
		if err != nil || length < 0 || length > len(data)-start {
			break
		}
		end = start + length
		parts = append(parts, data[start:end])
	}
	return parts
}

// A printer writes JSON without its tags.
type printer struct {
	out   []byte
	parts [][]byte
	isKey bool // It writes a key of a dict.
}

func (p *printer) add(text string) { p.out = append(p.out, text...) }

func (p *printer) addQuoted(text string) {
	quoted, _ := json.Marshal(text) // Every string can be encoded.
	p.out = append(p.out, quoted...)
}

// next writes the comma before an item or a member, unless that is the first.
func (p *printer) next() {
	if last := p.out[len(p.out)-1]; last != '[' && last != '{' {
		p.add(",")
	}
}

func (p *printer) value(text []byte, depth int) {
	switch {
	case !mayHaveTags(text) || text[0] != '[' && text[0] != '{':
		p.out = append(p.out, text...)
	case depth > maxDepth:
		p.addQuoted("(nested too deeply)")
	case text[0] == '[':
		p.add("[")
		for each := range items(text) {
			p.next()
			p.value(each, depth+1)
		}
		p.add("]")
	default:
		p.object(text, depth+1)
	}
}

// object writes an object or, if its only member is a tag, the value that this stands for. It leaves out the note that
// the Python package may add to the fields of a record.
func (p *printer) object(text []byte, depth int) {
	if bytes.HasPrefix(text, []byte(`{"$`)) && item(text, 1) == nil {
		name, content := splitMember(item(text, 0))
		if p.tag(strings.Trim(name, `"`), content, depth) {
			return
		}
	}
	p.add("{")
	for member := range items(text) {
		if name, content := splitMember(member); name != noteName {
			p.next()
			p.add(name + ":")
			p.value(content, depth)
		}
	}
	p.add("}")
}

// tag writes the value that a tag stands for. It reports false if there is no such tag.
func (p *printer) tag(name string, content []byte, depth int) bool {
	name, class, _ := strings.Cut(name, ":")
	switch name {
	case "$is":
		if library, _, _ := strings.Cut(class, "."); library == "pandas" || library == "polars" || library == "pyarrow" {
			p.addQuoted("(" + class + ")")
		} else {
			p.value(content, depth)
		}
	case "$tuple", "$set", "$frozenset", "$date", "$decimal", "$uuid", "$complex", "$float":
		p.value(content, depth)
	case "$datetime", "$time":
		var moment, zone string
		_ = json.Unmarshal(content, &[]any{&moment, new(int), &zone}) // A summary may end within it.
		p.addQuoted(strings.TrimSpace(moment + " " + zone))
	case "$timedelta":
		var days, seconds, micros float64
		_ = json.Unmarshal(content, &[]any{&days, &seconds, &micros}) // A summary may end within it.
		p.addQuoted(strconv.FormatFloat(days*24*60*60+seconds+micros/1e6, 'f', -1, 64) + "s")
	case "$dict":
		p.dict(content, depth)
	case "$bytes":
		p.part(string(content))
	case "$array":
		p.addQuoted(fmt.Sprintf("(array of shape %s)", item(content, 1)))
	case "$secret":
		p.addQuoted("(secret)")
	default:
		return false
	}
	return true
}

// part writes the bytes of the part with that index as base64. A part that is missing, or was written before, becomes
// "(bytes)".
func (p *printer) part(index string) {
	i, err := strconv.Atoi(index)
	exists := err == nil && 0 <= i && i < len(p.parts)
	if !exists || p.parts[i] == nil {
		p.addQuoted("(bytes)")
		return
	}
	p.add(`"`)
	p.out = base64.StdEncoding.AppendEncode(p.out, p.parts[i])
	p.add(`"`)
	p.parts[i] = nil // A small value could stand for many copies.
}

// dict writes a list of pairs as an object. If the first two have the same key, the first is a note of the Python
// package, and is left out.
func (p *printer) dict(pairs []byte, depth int) {
	isNote := bytes.Equal(item(item(pairs, 0), 0), item(item(pairs, 1), 0))
	p.add("{")
	for pair := range items(pairs) {
		if isNote {
			isNote = false
			continue
		}
		p.next()
		key := printer{parts: p.parts, isKey: true}
		key.value(item(pair, 0), depth)
		if p.isKey || bytes.HasPrefix(key.out, []byte(`"`)) { // Quotes within quotes would double at each level.
			p.add(string(key.out))
		} else {
			p.addQuoted(string(key.out))
		}
		p.add(":")
		p.value(item(pair, 1), depth)
	}
	p.add("}")
}
