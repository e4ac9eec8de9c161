package settings

import (
	"encoding"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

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
	lacksValue := n.Tag == "!!null" || n.Value == "" && t.Kind() != reflect.String
	if n.Kind == yaml.ScalarNode && lacksValue {
		// A key without a value counts as absent.
		n.Tag = "!!null"
		n.Value = ""
		n.Style = 0
		return nil
	}
	if err := p.keepItems(name, n); err != nil {
		return err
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
			case isTakenForComment(key, value):
				err = p.valueError(name+"."+key.Value, value, &formatError{"YAML drops a word that begins with #", `put the value in quotes, or write ""`})
			default:
				*value = *asWord(value)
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

// coerceStruct rewrites n so that it decodes into the struct type t. It refuses keys for which t has no field. A
// field's tag yaml names its key, and its tag sep is the sep for coerce.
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

// coerceMerged rewrites the value of a merge key (<<), a mapping or a list of mappings, so that each decodes into a t.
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

// coerceMaps rewrites the list n so that its items decode into maps of type t.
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

// coerceList rewrites n so that it decodes into a slice. It splits a single string into a list: at sep or, if sep is
// empty, as a command.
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
		n.Kind = yaml.SequenceNode
		n.Tag = "!!seq"
		n.Value = ""
		n.Style = yaml.FlowStyle
		for _, part := range parts {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: part, Line: n.Line})
		}
	}
	if _, ok := scalarText(n, ""); !ok {
		return p.valueError(name, n, &formatError{"it is not a list of single values", "write it like [a, b]"})
	}
	if len(n.Content) > 0 && !p.isJSON { // Check only the first item for typographic quotes: arguments may contain them.
		_, err := normalize(resolve(n.Content[0]).Value, "string")
		if err != nil {
			return p.valueError(name, n, err)
		}
	}
	return nil
}

// coerceScalar rewrites the single value n so that it decodes into a t.
func (p *parser) coerceScalar(name string, n *yaml.Node, t reflect.Type) error {
	if n.Kind != yaml.ScalarNode {
		return p.valueError(name, n, &formatError{"it is not a single value", "give one value"})
	}
	if p.isJSON && t == reflect.TypeFor[string]() {
		return nil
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
	n.Value = text
	n.Tag = ""
	n.Style = 0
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
	n.Kind = yaml.MappingNode
	n.Tag = "!!map"
	n.Content = all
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
