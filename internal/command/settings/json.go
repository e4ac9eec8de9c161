package settings

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// MaxJSON is how many bytes the text for [DecodeJSON] may have.
const MaxJSON = maxSize

// DecodeJSON decodes settings that a program has written as a JSON object; see [Read] for keys and sections. Its
// strings are data, so they are neither trimmed nor checked for typing mistakes. source says where the text is from,
// for errors.
func DecodeJSON(source string, text []byte, keys []Key, sections map[string]any) (*File, error) {
	root, err := parseJSON(text)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, `settings are one JSON object, like {"pools": {}}`, "%s: %w", source, err)
	}
	p := newParser(&File{path: source, isJSON: true}, keys, sections)
	return p.File, p.mapping(root, "")
}

// parseJSON returns the object in text. Package yaml cannot parse all JSON: it refuses surrogate pairs and long keys.
func parseJSON(text []byte) (*yaml.Node, error) {
	if len(text) > MaxJSON {
		return nil, fmt.Errorf("the settings are larger than %d MiB", MaxJSON>>20)
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil { // A Decoder ignores what follows the value.
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var all map[string]any
	if d.Decode(&all) != nil || all == nil {
		return nil, errors.New("the settings are not an object")
	}
	root := nodeOf(all)
	if left := maxValues; !isWithinLimits(root, maxDepth, &left) {
		return nil, errors.New("the settings have too many values or levels")
	}
	return root, nil
}

// nodeOf returns the node for a value that package json has decoded.
func nodeOf(v any) *yaml.Node {
	switch v := v.(type) {
	case map[string]any:
		n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			n.Content = append(n.Content, nodeOf(key), nodeOf(v[key]))
		}
		return n
	case []any:
		n := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
		for _, item := range v {
			n.Content = append(n.Content, nodeOf(item))
		}
		return n
	case string:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: v}
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	default: // Package yaml infers the type of a number or a bool from its text.
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v)}
	}
}
