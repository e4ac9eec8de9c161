package settings

import (
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// A File is a settings file that was read. A nil File has no settings.
type File struct {
	path   string
	keys   []leaf // values of the keys that have flags
	nested []leaf // values inside sections
	empty  bool   // it has nothing but comments and white space
	isJSON bool   // a program has written it, see [DecodeJSON]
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

// decode reads the keys and sections in data, which is the YAML of the file at path.
func decode(path string, data []byte, keys []Key, sections map[string]any) (*File, error) {
	f, text := &File{path: path}, textfile.Decode(data)
	if line := textfile.BrokenLine(data, text); line > 0 {
		return nil, cli.Errorf(cli.Usage, textfile.HintBroken, "%s:%d: the line is not valid UTF-16", path, line)
	}
	root, err := parse(text)
	if err != nil {
		return nil, syntaxError(path, text, err)
	}
	p := newParser(f, keys, sections)
	if f.empty = root == nil; f.empty {
		return f, nil
	}
	if err := p.keepTyped(root, linesOf(text), aliased(root, map[*yaml.Node]bool{})); err != nil {
		return nil, err
	}
	return f, p.mapping(root, "")
}

// parse returns the mapping in text, or nil if text is empty.
func parse(text string) (*yaml.Node, error) {
	d := yaml.NewDecoder(strings.NewReader(text))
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

func newParser(f *File, keys []Key, sections map[string]any) *parser {
	p := &parser{File: f, sections: sections}
	for _, k := range keys {
		p.known = append(p.known, k.Name)
	}
	return p
}

// mapping reads the keys below prefix, which is empty or ends with a dot. A group is a key that only holds others, like
// limits in limits.buffer.
func (p *parser) mapping(n *yaml.Node, prefix string) error {
	for key, value := range pairs(n) {
		name := prefix + key.Value
		isGroup := slices.ContainsFunc(p.known, func(k string) bool { return strings.HasPrefix(k, name+".") })
		if isGroup && value.Tag == "!!null" {
			continue // An empty group counts as absent.
		}
		section, isSection := p.sections[name]
		var err error
		switch {
		case slices.Contains(p.known, name):
			err = p.value(name, value)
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
// and known lists the keys that are allowed at its position. If none of them is similar, the key may belong into another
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
	if before, ok := p.find(name); ok { // YAML takes limits.buffer for another key than buffer below limits.
		return cli.Errorf(cli.Usage, "remove one of the two", "%s: %s is set in line %d, too", p.at(n.Line), name, before.line)
	}
	if err := p.keepItems(name, n); err != nil {
		return err
	}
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

// Has reports whether the file sets the key of that name.
func (f *File) Has(name string) bool {
	_, ok := f.find(name)
	return ok
}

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

// at returns a line of the file as path:line, which editors can open. JSON has no lines.
func (f *File) at(line int) string {
	if f.isJSON {
		return f.path
	}
	return fmt.Sprintf("%s:%d", f.path, line)
}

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
