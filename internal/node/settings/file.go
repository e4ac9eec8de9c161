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
	path   string
	keys   []leaf // values of the keys that have flags
	nested []leaf // values inside sections
	empty  bool   // it has nothing but comments and white space
}

// A leaf is a single value in a file.
type leaf struct {
	name, text string
	line       int
}

// Read reads the YAML file at path. The file may contain the given keys and sections. sections maps the name of each
// section to a pointer to the struct or map into which it is decoded. A mistake in the file is a usage error that names
// its line.
func Read(path string, keys []Key, sections map[string]any) (*File, error) {
	text, err := readLimited(path)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "check the path after --config, or in $TANDEM_CONFIG, and that this process can read the file", "settings: %w", err)
	}
	return decode(path, text, keys, sections)
}

// These constants limit a settings file.
const (
	maxSize   = 8 << 20 // bytes
	maxValues = 1 << 22 // keys and values, with aliases expanded
	maxDepth  = 1000    // levels of nesting
)

// readLimited reads the file at path, which may be a pipe or a device that never ends.
func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSize+1)) // The extra byte reveals a file that is too large.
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
		return nil, syntaxError(path, text, err)
	}
	p := &parser{File: f, sections: sections}
	for _, k := range keys {
		p.known = append(p.known, k.Name)
	}
	if f.empty = root == nil; f.empty {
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
	if root.Tag == "!!null" { // The document has no content, as with a lone "---".
		return nil, nil
	}
	if left := maxValues; !isWithinLimits(root, maxDepth, &left) {
		return nil, errors.New("an anchor contains itself, or the file has too many values or levels once its aliases are expanded")
	}
	var all map[string]any
	return root, root.Decode(&all) // It returns an error for duplicate keys.
}

// isWithinLimits reports whether n is nested no deeper than levels, and has no more than *values values, which it
// subtracts. Package yaml has its own check, but that skips merged values that another key overrides.
func isWithinLimits(n *yaml.Node, levels int, values *int) bool {
	if *values--; *values < 0 || levels == 0 {
		return false
	}
	for _, child := range resolve(n).Content {
		if !isWithinLimits(child, levels-1, values) {
			return false
		}
	}
	return true
}

// A parser reads the settings in a file.
type parser struct {
	*File
	known    []string // names of all keys
	sections map[string]any
}

// mapping reads the keys below prefix, which is empty or ends with a dot. A group is a key that only holds others, like
// limits in limits.buffer.
func (p *parser) mapping(n *yaml.Node, prefix string) error {
	for key, value := range pairs(n) {
		name := prefix + key.Value
		isGroup := slices.ContainsFunc(p.known, func(k string) bool { return strings.HasPrefix(k, name+".") })
		section, isSection := p.sections[name]
		var err error
		switch {
		case slices.Contains(p.known, name):
			err = p.value(name, value)
		case isGroup && value.Tag == "!!null": // An empty group counts as absent.
		case isGroup && value.Kind == yaml.MappingNode:
			err = p.mapping(value, name+".")
		case isSection:
			err = p.section(name, value, section)
		// The key below the group is followed by a Unicode space, so YAML took its line for a value. valueError says
		// so.
		case isGroup && value.Kind == yaml.ScalarNode && hasOddSpace(value.Value):
			err = p.valueError(name, value, nil)
		case isGroup:
			err = cli.Errorf(cli.Usage, "set one of these below it: "+strings.Join(p.keysUnder(name+"."), ", "), "%s: %s has no value of its own", p.at(key.Line), name)
		default:
			err = p.unknown(key, name, p.keysUnder(prefix))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pairs yields the keys and values of a mapping. It resolves values that are aliases.
func pairs(n *yaml.Node) func(yield func(key, value *yaml.Node) bool) {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 { // Content holds keys and values in turn.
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

// keysUnder returns the keys that are allowed directly below prefix.
func (p *parser) keysUnder(prefix string) (names []string) {
	for _, k := range p.known {
		if rest, ok := strings.CutPrefix(k, prefix); ok {
			name, _, _ := strings.Cut(rest, ".")
			names = append(names, name)
		}
	}
	if prefix == "" { // Sections exist only at the top level.
		for name := range p.sections {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // A group appears once for each of its keys.
}

// unknown returns the error for an unknown key, with the most likely correction. name is the key's full dotted name,
// and known lists the keys that are allowed at its place. If none of them is similar, the key may belong into another
// group.
func (p *parser) unknown(key *yaml.Node, name string, known []string) error {
	hint := "known keys: " + strings.Join(known, ", ")
	if near := cli.Nearest(key.Value, known); near != "" {
		hint = "did you mean " + near + "?"
	} else if i := slices.IndexFunc(p.known, func(k string) bool { return strings.HasSuffix(k, "."+key.Value) }); i >= 0 {
		hint = "did you mean " + p.known[i] + "?"
	}
	return cli.Errorf(cli.Usage, hint, "%s: unknown key %q", p.at(key.Line), name)
}

// value reads the value of a key. A key without a value counts as absent. The items of a list are joined by commas, as
// its flag takes them.
func (p *parser) value(name string, n *yaml.Node) error {
	text, ok := scalarText(n, ",")
	if !ok {
		return cli.Errorf(cli.Usage, "give one value, or a list like [a, b]", "%s: %s cannot have keys below it", p.at(n.Line), name)
	}
	if n.Tag != "!!null" {
		p.keys = append(p.keys, leaf{name, text, n.Line})
	}
	return nil
}

// scalarText returns the text of a scalar, or of a list of scalars joined by sep. ok is false for other nodes.
func scalarText(n *yaml.Node, sep string) (text string, ok bool) {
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

// section decodes the section n and stores the result in the value that into points to. It also records the section's
// values, so that they can be listed with their origins.
func (p *parser) section(name string, n *yaml.Node, into any) error {
	if err := p.coerce(name, n, reflect.TypeOf(into).Elem(), ""); err != nil {
		return err
	}
	if err := n.Decode(into); err != nil {
		text := strings.TrimPrefix(err.Error(), "yaml: unmarshal errors:\n  ") // The heading tells users nothing.
		return cli.Errorf(cli.Usage, "durations are like 1.5s, sizes like 512MiB, lists like [a, b]", "%s: %s: %s", p.path, name, text)
	}
	p.flatten(name, n)
	return nil
}

// coerce rewrites n in place so that package yaml can decode it into a t. It accepts the same loose forms as for other
// settings, and otherwise returns an error that shows the right form. sep separates the items of a list that is written
// as one string; if sep is empty, the string is a command. name is the dotted name of n, for errors.
func (p *parser) coerce(name string, n *yaml.Node, t reflect.Type, sep string) (err error) {
	if t.Kind() == reflect.Interface { // Any value fits.
		return nil
	}
	if t.Kind() == reflect.Pointer { // The setting is optional.
		t = t.Elem()
	}
	n = resolve(n)
	if n.Kind == yaml.ScalarNode && (n.Tag == "!!null" || n.Value == "" && t.Kind() != reflect.String) {
		n.Tag, n.Value, n.Style = "!!null", "", 0 // A key without a value counts as absent.
		return nil
	}
	if v, ok := reflect.TypeAssert[selfDecoder](reflect.New(t)); ok { // The type decides which forms it takes.
		if err := n.Decode(v); err != nil {
			return p.valueError(name, n, &formatError{"it has the wrong form", err.Error()})
		}
		return nil
	}
	// A type that parses its own text, such as a size, takes a single value whatever its kind is.
	if _, isText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t)); isText {
		return p.coerceScalar(name, n, t)
	}
	switch t.Kind() {
	case reflect.Struct:
		return p.coerceStruct(name, n, t)
	case reflect.Map:
		if n.Kind == yaml.SequenceNode && t.Elem().Kind() == reflect.String {
			listToMapping(n)
		}
		if n.Kind != yaml.MappingNode {
			return p.valueError(name, n, &formatError{"it needs keys and values below it", "write them like  name: value"})
		}
		for key, value := range pairs(n) {
			switch {
			case key.Tag == "!!merge":
				err = p.coerceMerged(name, value, t)
			case t.Elem().Kind() != reflect.String: // Strings in a map stay as they are.
				err = p.coerce(name+"."+key.Value, value, t.Elem(), "")
			case value.Kind != yaml.ScalarNode:
				err = p.valueError(name+"."+key.Value, value, &formatError{"it is not a single value", "give one value"})
			}
			if err != nil {
				return err
			}
		}
		return nil
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Map {
			return p.coerceMaps(name, n, t.Elem())
		}
		return p.coerceList(name, n, sep)
	default:
		return p.coerceScalar(name, n, t)
	}
}

// A selfDecoder decodes itself from YAML. Its error says which forms it takes.
type selfDecoder interface {
	UnmarshalYAML(decode func(any) error) error
}

// coerceStruct is coerce for a struct. It refuses keys for which t has no field. A field's tag yaml names its key, and
// its tag sep is the sep for coerce.
func (p *parser) coerceStruct(name string, n *yaml.Node, t reflect.Type) error {
	fields := make(map[string]reflect.StructField)
	for f := range t.Fields() {
		if tag, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); tag != "-" {
			fields[tag] = f
		}
	}
	known := slices.Sorted(maps.Keys(fields))
	if n.Kind != yaml.MappingNode {
		return p.valueError(name, n, &formatError{"it needs keys and values below it", "known keys: " + strings.Join(known, ", ")})
	}
	for key, value := range pairs(n) {
		f, ok := fields[key.Value]
		var err error
		switch {
		case key.Tag == "!!merge":
			err = p.coerceMerged(name, value, t)
		case !ok:
			err = p.unknown(key, name+"."+key.Value, known)
		default:
			err = p.coerce(name+"."+key.Value, value, f.Type, f.Tag.Get("sep"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// coerceMerged is coerce for the value of a merge key (<<): a mapping, or a list of mappings.
func (p *parser) coerceMerged(name string, n *yaml.Node, t reflect.Type) error {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		all = n.Content
	}
	for _, one := range all {
		if err := p.coerce(name, one, t, ""); err != nil {
			return err
		}
	}
	return nil
}

// coerceMaps is coerce for a list whose items are maps of type t.
func (p *parser) coerceMaps(name string, n *yaml.Node, t reflect.Type) error {
	if n.Kind != yaml.SequenceNode {
		return p.valueError(name, n, &formatError{"it is not a list", "write it like [{name: a}, {name: b}]"})
	}
	for i, item := range n.Content {
		if err := p.coerce(fmt.Sprintf("%s.%d", name, i), item, t, ""); err != nil {
			return err
		}
	}
	return nil
}

// coerceList is coerce for a slice. It splits a single string into a list: at sep or, if sep is empty, as a command.
func (p *parser) coerceList(name string, n *yaml.Node, sep string) error {
	if n.Kind == yaml.ScalarNode {
		text, err := normalize(n.Value, "string")
		var parts []string
		if sep != "" {
			text, _ = normalize(n.Value, "stringSlice") // An error would be the same as err.
			parts = strings.Split(text, sep)
		} else if err == nil {
			parts, err = splitCommand(text)
		}
		if err != nil {
			return p.valueError(name, n, err)
		}
		n.Kind, n.Tag, n.Value, n.Style = yaml.SequenceNode, "!!seq", "", yaml.FlowStyle
		for _, part := range parts {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: part, Line: n.Line})
		}
	}
	if _, ok := scalarText(n, ""); !ok {
		return p.valueError(name, n, &formatError{"it is not a list of single values", "write it like [a, b]"})
	}
	if len(n.Content) > 0 { // Check only the first item for typographic quotes: arguments may contain them.
		_, err := normalize(resolve(n.Content[0]).Value, "string")
		if err != nil {
			return p.valueError(name, n, err)
		}
	}
	return nil
}

// coerceScalar is coerce for a single value.
func (p *parser) coerceScalar(name string, n *yaml.Node, t reflect.Type) error {
	if n.Kind != yaml.ScalarNode {
		return p.valueError(name, n, &formatError{"it is not a single value", "give one value"})
	}
	text, err := normalize(n.Value, kindOf(t))
	if u, isText := reflect.TypeAssert[encoding.TextUnmarshaler](reflect.New(t)); isText && err == nil {
		err = u.UnmarshalText([]byte(text)) // Only a check: an error of the later Decode would not name the key.
	}
	if err != nil {
		return p.valueError(name, n, err)
	}
	// Without a tag and quotes, package yaml infers the type from the new text, so "5" can become an int. Strings and
	// durations must stay text, even if they look like something else.
	n.Value, n.Tag, n.Style = text, "", 0
	if t.Kind() == reflect.String || t == reflect.TypeFor[time.Duration]() {
		n.Tag = "!!str"
	}
	return nil
}

// listToMapping turns a list like [NAME=value], the form in which other programs take variables, into a mapping. It
// leaves other lists unchanged.
func listToMapping(n *yaml.Node) {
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

// valueError returns the usage error for an invalid value, with the hint of err if it has one. If the value is really a
// key with a Unicode space after it, that replaces err, which may then be nil.
func (p *parser) valueError(name string, n *yaml.Node, err error) error {
	if n.Kind == yaml.ScalarNode && hasOddSpace(n.Value) {
		err = &formatError{oddSpace, "type its spaces again"}
	}
	hint := "correct the value"
	if m, ok := errors.AsType[*formatError](err); ok {
		hint = m.hint
	}
	return cli.Errorf(cli.Usage, hint, "%s: %s: %w", p.at(n.Line), name, err)
}

// flatten records each value in a section under its dotted name, for node config.
func (p *parser) flatten(name string, n *yaml.Node) {
	// Join with NUL, which items do not contain in practice, so that the list can be split again and shown with quotes.
	if text, ok := scalarText(n, "\x00"); ok {
		if n.Kind == yaml.SequenceNode && len(n.Content) == 0 {
			text = "[]"
		} else if n.Kind == yaml.SequenceNode {
			text = fmt.Sprintf("%q", strings.Split(text, "\x00"))
		}
		p.nested = append(p.nested, leaf{name, text, n.Line})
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

// IsEmpty reports whether the file has nothing but comments and white space.
func (f *File) IsEmpty() bool { return f == nil || f.empty }

// find returns the value of a key. It reports false if the file does not set the key, or f is nil.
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

// sections returns the settings inside the sections of the file, which have no flags, each with the line that it
// comes from. f may be nil.
func (f *File) sections() (all List) {
	if f == nil {
		return nil
	}
	for _, l := range f.nested {
		all = append(all, Value{Key: l.name, Value: l.text, Origin: f.at(l.line)})
	}
	return all
}
