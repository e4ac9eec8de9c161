package settings

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/cli"
)

// A File is a settings file that was read. A nil File has no settings.
type File struct {
	path string
	keys []leaf // The values of keys.
	rest []leaf // The values in sections.
}

// A leaf is a single value in a file.
type leaf struct {
	name, text string
	line       int
}

// Read reads the YAML file at path. It may have values for keys, and sections: each is
// decoded into the struct or map that sections points to under its name. Mistakes are
// usage errors that name the line.
func Read(path string, keys []Key, sections map[string]any) (*File, error) {
	text, err := readLimited(path)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "check the path after --config, or in $TANDEM_CONFIG, and that this process can read the file", "settings: %w", err)
	}
	return decode(path, text, keys, sections)
}

// Limits of a settings file.
const (
	maxSize   = 8 << 20 // Bytes.
	maxValues = 1 << 22 // Keys and values. An alias counts as all that it stands for.
	maxDepth  = 1000    // Levels of keys below keys.
)

// readLimited reads the file at path, which may be a pipe or a device that never ends.
func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if len(text) > maxSize {
		return nil, fmt.Errorf("%s is larger than %d MiB, the limit for a settings file", path, maxSize>>20)
	}
	return text, err
}

// decode is Read for the text of the file.
func decode(path string, text []byte, keys []Key, sections map[string]any) (*File, error) {
	f := &File{path: path}
	root, err := parse(text)
	if err != nil {
		return nil, stray(path, text, err)
	}
	p := &parser{File: f, sections: sections}
	for _, k := range keys {
		p.known = append(p.known, k.Name)
	}
	if root == nil {
		return f, nil
	}
	return f, p.mapping(root, "")
}

// parse returns the mapping in text, or nil if text is empty.
func parse(text []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc yaml.Node
	if err := d.Decode(&doc); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if !errors.Is(d.Decode(new(yaml.Node)), io.EOF) {
		return nil, errors.New("more than one document")
	}
	root := doc.Content[0]
	if root.Tag == "!!null" {
		return nil, nil
	}
	if left := maxValues; !isFinite(root, maxDepth, &left) {
		return nil, errors.New("an anchor contains itself, or the file has too many values or levels once its aliases are expanded")
	}
	var all map[string]any
	return root, root.Decode(&all) // It returns an error for duplicate keys.
}

// isFinite reports whether n has at most so many levels and values. Package yaml checks that, too, but
// it skips merged values that another key overrides.
func isFinite(n *yaml.Node, levels int, values *int) bool {
	if *values--; *values < 0 || levels == 0 {
		return false
	}
	for _, child := range resolve(n).Content {
		if !isFinite(child, levels-1, values) {
			return false
		}
	}
	return true
}

// A parser reads the settings in a file.
type parser struct {
	*File
	known    []string // The names of all keys.
	sections map[string]any
}

// mapping reads the keys below prefix, which is empty or ends with a dot.
func (p *parser) mapping(n *yaml.Node, prefix string) error {
	for key, value := range pairs(n) {
		name := prefix + key.Value
		isGroup := slices.ContainsFunc(p.known, func(k string) bool { return strings.HasPrefix(k, name+".") })
		section, isSection := p.sections[name]
		var err error
		switch {
		case slices.Contains(p.known, name):
			err = p.value(name, value)
		case isGroup && value.Tag == "!!null": // As absent.
		case isGroup && value.Kind == yaml.MappingNode:
			err = p.mapping(value, name+".")
		case isSection:
			err = p.section(name, value, section)
		case isGroup && value.Kind == yaml.ScalarNode && isPasted(value.Value):
			err = p.wrong(name, value, nil)
		case isGroup:
			err = cli.Errorf(cli.Usage, "set one of these below it: "+strings.Join(p.under(name+"."), ", "), "%s: %s has no value of its own", p.at(key.Line), name)
		default:
			err = p.unknown(key, name, p.under(prefix))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pairs yields the keys and values of a mapping.
func pairs(n *yaml.Node) func(yield func(key, value *yaml.Node) bool) {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], resolve(n.Content[i+1])) {
				return
			}
		}
	}
}

// resolve returns the node that n is an alias of, or n.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// under returns the keys that are allowed below prefix.
func (p *parser) under(prefix string) (names []string) {
	for _, k := range p.known {
		if rest, ok := strings.CutPrefix(k, prefix); ok {
			name, _, _ := strings.Cut(rest, ".")
			names = append(names, name)
		}
	}
	if prefix == "" {
		for name := range p.sections {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// unknown returns the error for an unknown key, with the most likely correction.
func (p *parser) unknown(key *yaml.Node, name string, known []string) error {
	hint := "known keys: " + strings.Join(known, ", ")
	if near := cli.Nearest(key.Value, known); near != "" {
		hint = "did you mean " + near + "?"
	} else if i := slices.IndexFunc(p.known, func(k string) bool { return strings.HasSuffix(k, "."+key.Value) }); i >= 0 {
		hint = "did you mean " + p.known[i] + "?"
	}
	return cli.Errorf(cli.Usage, hint, "%s: unknown key %q", p.at(key.Line), name)
}

// value reads the value of a key. A key without a value counts as absent.
func (p *parser) value(name string, n *yaml.Node) error {
	text, ok := plain(n, ",")
	if !ok {
		return cli.Errorf(cli.Usage, "give one value, or a list like [a, b]", "%s: %s cannot have keys below it", p.at(n.Line), name)
	}
	if n.Tag != "!!null" {
		p.keys = append(p.keys, leaf{name, text, n.Line})
	}
	return nil
}

// plain returns a scalar, or a list of them joined by sep.
func plain(n *yaml.Node, sep string) (text string, ok bool) {
	switch n.Kind {
	case yaml.ScalarNode:
		return n.Value, true
	case yaml.SequenceNode:
		var all []string
		for _, item := range n.Content {
			if item = resolve(item); item.Kind != yaml.ScalarNode {
				return "", false
			}
			all = append(all, item.Value)
		}
		return strings.Join(all, sep), true
	default:
		return "", false
	}
}

// section decodes a section into what into points to.
func (p *parser) section(name string, n *yaml.Node, into any) error {
	if err := p.fit(name, n, reflect.TypeOf(into).Elem(), ""); err != nil {
		return err
	}
	if err := n.Decode(into); err != nil {
		text := strings.TrimPrefix(err.Error(), "yaml: unmarshal errors:\n  ")
		return cli.Errorf(cli.Usage, "durations are like 1.5s, sizes like 512MiB, lists like [a, b]", "%s: %s: %s", p.path, name, text)
	}
	p.flatten(name, n)
	return nil
}

// fit makes n what a t is decoded from, however people have written it, or returns an
// error with the right form. sep separates the items of a list that is written as one
// value; without it, the list is a command.
func (p *parser) fit(name string, n *yaml.Node, t reflect.Type, sep string) (err error) {
	if t.Kind() == reflect.Interface { // Any value fits.
		return nil
	}
	n = resolve(n)
	if n.Kind == yaml.ScalarNode && (n.Tag == "!!null" || n.Value == "" && t.Kind() != reflect.String) {
		n.Tag, n.Value, n.Style = "!!null", "", 0 // A key without a value counts as absent.
		return nil
	}
	if _, isText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t)); isText {
		return p.fitScalar(name, n, t)
	}
	switch t.Kind() {
	case reflect.Struct:
		return p.fitStruct(name, n, t)
	case reflect.Map:
		if n.Kind == yaml.SequenceNode && t.Elem().Kind() == reflect.String {
			assign(n)
		}
		if n.Kind != yaml.MappingNode {
			return p.wrong(name, n, &misspelling{"it needs keys and values below it", "write them like  name: value"})
		}
		for key, value := range pairs(n) {
			switch {
			case key.Tag == "!!merge":
				err = p.fitMerged(name, value, t)
			case t.Elem().Kind() != reflect.String: // Texts stay as they are.
				err = p.fit(name+"."+key.Value, value, t.Elem(), "")
			case value.Kind != yaml.ScalarNode:
				err = p.wrong(name+"."+key.Value, value, &misspelling{"it is not a single value", "give one value"})
			}
			if err != nil {
				return err
			}
		}
		return nil
	case reflect.Slice:
		return p.fitList(name, n, sep)
	default:
		return p.fitScalar(name, n, t)
	}
}

func (p *parser) fitStruct(name string, n *yaml.Node, t reflect.Type) error {
	fields := make(map[string]reflect.StructField)
	for f := range t.Fields() {
		if tag, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); tag != "-" {
			fields[tag] = f
		}
	}
	known := slices.Sorted(maps.Keys(fields))
	if n.Kind != yaml.MappingNode {
		return p.wrong(name, n, &misspelling{"it needs keys and values below it", "known keys: " + strings.Join(known, ", ")})
	}
	for key, value := range pairs(n) {
		f, ok := fields[key.Value]
		var err error
		switch {
		case key.Tag == "!!merge":
			err = p.fitMerged(name, value, t)
		case !ok:
			err = p.unknown(key, name+"."+key.Value, known)
		default:
			err = p.fit(name+"."+key.Value, value, f.Type, f.Tag.Get("sep"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fitMerged is fit for what << merges into a mapping: another one, or a list of them.
func (p *parser) fitMerged(name string, n *yaml.Node, t reflect.Type) error {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		all = n.Content
	}
	for _, one := range all {
		if err := p.fit(name, one, t, ""); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) fitList(name string, n *yaml.Node, sep string) error {
	if n.Kind == yaml.ScalarNode {
		text, err := spell(n.Value, "string")
		var parts []string
		if sep != "" {
			text, _ = spell(n.Value, "stringSlice") // It fails as above.
			parts = strings.Split(text, sep)
		} else if err == nil {
			parts, err = words(text)
		}
		if err != nil {
			return p.wrong(name, n, err)
		}
		n.Kind, n.Tag, n.Value, n.Style = yaml.SequenceNode, "!!seq", "", yaml.FlowStyle
		for _, part := range parts {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: part, Line: n.Line})
		}
	}
	if _, ok := plain(n, ""); !ok {
		return p.wrong(name, n, &misspelling{"it is not a list of single values", "write it like [a, b]"})
	}
	if len(n.Content) > 0 { // Only the first item: arguments stay as they are.
		_, err := spell(resolve(n.Content[0]).Value, "string")
		if err != nil {
			return p.wrong(name, n, err)
		}
	}
	return nil
}

func (p *parser) fitScalar(name string, n *yaml.Node, t reflect.Type) error {
	if n.Kind != yaml.ScalarNode {
		return p.wrong(name, n, &misspelling{"it is not a single value", "give one value"})
	}
	text, err := spell(n.Value, kindOf(t))
	if u, isText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t)); isText && err == nil {
		err = u.UnmarshalText([]byte(text))
	}
	if err != nil {
		return p.wrong(name, n, err)
	}
	n.Value, n.Tag, n.Style = text, "", 0
	if t.Kind() == reflect.String || t == reflect.TypeFor[time.Duration]() {
		n.Tag = "!!str"
	}
	return nil
}

// assign makes a mapping of a list like [NAME=value], as other programs take variables.
func assign(n *yaml.Node) {
	var all []*yaml.Node
	for _, item := range n.Content {
		name, value, ok := strings.Cut(resolve(item).Value, "=")
		if !ok {
			return
		}
		for _, text := range []string{name, value} {
			all = append(all, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Line: item.Line})
		}
	}
	n.Kind, n.Tag, n.Content = yaml.MappingNode, "!!map", all
}

// wrong returns the error for the value of a setting, with the hint that err may have.
func (p *parser) wrong(name string, n *yaml.Node, err error) error {
	if n.Kind == yaml.ScalarNode && isPasted(n.Value) {
		err = &misspelling{oddSpace, "type its spaces again"}
	}
	hint := "correct the value"
	if m, ok := errors.AsType[*misspelling](err); ok {
		hint = m.hint
	}
	return cli.Errorf(cli.Usage, hint, "%s: %s: %w", p.at(n.Line), name, err)
}

// flatten notes each value in a section.
func (p *parser) flatten(name string, n *yaml.Node) {
	if text, ok := plain(n, "\x00"); ok {
		if n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
			text = "[]"
		} else if n.Kind == yaml.SequenceNode {
			text = fmt.Sprintf("%q", strings.Split(text, "\x00"))
		}
		p.rest = append(p.rest, leaf{name, text, n.Line})
		return
	}
	if n.Kind == yaml.SequenceNode {
		for i, item := range n.Content {
			p.flatten(fmt.Sprintf("%s.%d", name, i), resolve(item))
		}
		return
	}
	for key, value := range pairs(n) {
		p.flatten(name+"."+key.Value, value)
	}
}

// find returns the value of a key.
func (f *File) find(name string) (leaf, bool) {
	if f == nil {
		return leaf{}, false
	}
	i := slices.IndexFunc(f.keys, func(l leaf) bool { return l.name == name })
	if i < 0 {
		return leaf{}, false
	}
	return f.keys[i], true
}

// at returns a line of the file as path:line, which editors can open.
func (f *File) at(line int) string { return fmt.Sprintf("%s:%d", f.path, line) }

// sections returns the values in sections.
func (f *File) sections() (all List) {
	if f == nil {
		return nil
	}
	for _, l := range f.rest {
		all = append(all, Value{Key: l.name, Value: l.text, Origin: f.at(l.line)})
	}
	return all
}
