package mcptool

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

// An object is a JSON object, such as a schema.
type object = map[string]any

// inputSchema returns the JSON Schema of the tool's argument. Keys that the schema does not list are refused, unless it
// lists none or sets additionalProperties itself.
func (t Tool) inputSchema() object {
	input := maps.Clone(t.Input)
	if len(input) == 0 {
		input = t.defaultInput()
	}
	// Go matches JSON keys without regard to case, so "Args" would bypass the schema for "args".
	if _, isSet := input["additionalProperties"]; !isSet && input["properties"] != nil {
		input["additionalProperties"] = false
	}
	return input
}

// defaultInput returns the schema for a tool whose settings have none: a string for each placeholder, or else the
// arguments and the input of a program.
func (t Tool) defaultInput() object {
	if !t.hasWords() {
		return object{"properties": object{
			"args":  object{"type": "array", "items": object{"type": "string"}, "description": "Arguments of the program."},
			"stdin": object{"type": "string", "description": "Its standard input."},
		}}
	}
	properties := object{}
	for _, name := range t.names() {
		properties[name] = object{"type": "string"}
	}
	input := object{"properties": properties}
	if len(properties) > 0 {
		input["required"] = t.names()
	}
	return input
}

// A schema checks JSON objects. The zero schema accepts all.
type schema struct {
	text     []byte
	resolved *jsonschema.Resolved
}

// parseSchema parses a JSON Schema, and follows no reference to other documents. The type defaults to object, and any
// other is an error, because MCP requires an object.
func parseSchema(from object) (schema, error) {
	typed := object{"type": "object"}
	maps.Copy(typed, from)
	if typed["type"] != "object" {
		return schema{}, fmt.Errorf("its type is %v", typed["type"])
	}
	text, err := json.Marshal(typed)
	if err != nil {
		return schema{}, err
	}
	var s jsonschema.Schema
	if err := json.Unmarshal(text, &s); err != nil {
		return schema{}, err
	}
	resolved, err := s.Resolve(nil)
	return schema{text, resolved}, err
}

// tree returns a copy of s that the caller may change.
func (s schema) tree() object { return decodeObject(s.text) }

// decodeObject decodes a valid JSON object, and keeps all digits of its numbers.
func decodeObject(text []byte) (o object) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&o)
	return o
}

// properties returns the schemas of the members that s lists, also in its alternatives.
func (s schema) properties() map[string]*jsonschema.Schema {
	all := map[string]*jsonschema.Schema{}
	if s.resolved != nil {
		root := s.resolved.Schema()
		for _, part := range slices.Concat(root.OneOf, root.AnyOf, root.AllOf, []*jsonschema.Schema{root}) {
			maps.Copy(all, part.Properties)
		}
	}
	return all
}

// validate returns an error unless the JSON in text fits s.
func (s schema) validate(text []byte) error {
	if s.resolved == nil {
		return nil
	}
	var decoded any
	if err := json.Unmarshal(text, &decoded); err != nil {
		return err
	}
	return s.resolved.Validate(decoded)
}

// accept returns arg, and an error unless it fits s. Many models send null for what they want to leave out. So if arg
// fits only without such members, accept returns it without them.
func (s schema) accept(arg value.JSON) (value.JSON, error) {
	err := s.validate(arg)
	if err == nil || !bytes.Contains(arg, []byte(value.Null)) {
		return arg, err
	}
	members := decodeObject(arg)
	s.dropNulls(members, []*jsonschema.Schema{s.resolved.Schema()})
	shorter, _ := json.Marshal(members) // It was decoded from JSON.
	if err := s.validate(shorter); err != nil {
		return arg, err
	}
	return shorter, nil
}

// dropNulls deletes the members of v that are null, at any depth, unless one of the schemas of v says that they may be.
// A value about whose members no schema says anything stays as it is.
func (s schema) dropNulls(v any, schemas []*jsonschema.Schema) {
	schemas = s.expand(schemas)
	switch v := v.(type) {
	case object:
		if !slices.ContainsFunc(schemas, describesMembers) {
			return
		}
		for name, member := range v {
			var own []*jsonschema.Schema
			for _, o := range schemas {
				own = append(own, cmp.Or(o.Properties[name], o.AdditionalProperties))
				own = slices.AppendSeq(own, maps.Values(o.PatternProperties))
			}
			if member == nil && !slices.ContainsFunc(s.expand(own), allowsNull) {
				delete(v, name)
			}
			s.dropNulls(member, own)
		}
	case []any:
		for i, item := range v {
			var own []*jsonschema.Schema
			for _, o := range schemas {
				if i < len(o.PrefixItems) {
					own = append(own, o.PrefixItems[i])
				} else {
					own = append(own, o.Items)
				}
			}
			s.dropNulls(item, own)
		}
	}
}

// expand returns the schemas in list that are not nil, with their alternatives and the definitions that they refer to.
func (s schema) expand(list []*jsonschema.Schema) (all []*jsonschema.Schema) {
	root := s.resolved.Schema()
	for list = slices.Clone(list); len(list) > 0; list = list[1:] {
		o := list[0]
		if o == nil || slices.Contains(all, o) {
			continue
		}
		all = append(all, o)
		list = append(list, slices.Concat(o.AnyOf, o.OneOf, o.AllOf)...)
		switch within, name := path.Split(o.Ref); {
		case within == "#/$defs/":
			list = append(list, root.Defs[name])
		case within == "#/definitions/":
			list = append(list, root.Definitions[name])
		case o.Ref == "#":
			list = append(list, root)
		}
	}
	return all
}

func describesMembers(s *jsonschema.Schema) bool {
	return s.Properties != nil || s.PatternProperties != nil || s.AdditionalProperties != nil
}

// allowsNull reports whether s itself allows null: by its type or its values, or because it takes any value.
func allowsNull(s *jsonschema.Schema) bool {
	switch {
	case s.Enum != nil:
		return slices.Contains(s.Enum, nil)
	case s.Const != nil:
		return *s.Const == nil
	case s.Type != "" || s.Types != nil:
		return s.Type == value.Null || slices.Contains(s.Types, value.Null)
	}
	return s.Ref == "" && s.Not == nil && len(s.AnyOf)+len(s.OneOf)+len(s.AllOf) == 0
}

// typesOf returns the types that s or its alternatives name. s may be nil.
func typesOf(s *jsonschema.Schema) (types []string) {
	if s == nil {
		return nil
	}
	types = slices.Clone(s.Types)
	if s.Type != "" {
		types = append(types, s.Type)
	}
	for _, alternative := range slices.Concat(s.AnyOf, s.OneOf) {
		types = append(types, typesOf(alternative)...)
	}
	return types
}

func hasType(s *jsonschema.Schema, name string) bool { return slices.Contains(typesOf(s), name) }

// publish changes the schema of an input into a form that all providers of models accept. One schema that a provider
// refuses makes all requests of a client fail. note describes the rules that publish has taken out.
func publish(input object) (_ object, note string) {
	if input["type"] == nil {
		input["type"] = "object"
	}
	properties, _ := input["properties"].(object)
	own, rules := maps.Clone(properties), object{}
	if properties == nil {
		properties = object{}
	}
	for _, key := range []string{"oneOf", "anyOf", "allOf", "not", "enum"} {
		if rule, ok := input[key]; ok {
			rules[key] = rule
			delete(input, key)
		}
		parts, _ := rules[key].([]any)
		for _, part := range parts {
			part, _ := part.(object)
			more, _ := part["properties"].(object)
			for name, property := range more {
				switch first, isKnown := properties[name]; {
				case !isKnown:
					properties[name] = property
				case own[name] == nil && key != "allOf" && !reflect.DeepEqual(first, property):
					properties[name] = object{"anyOf": []any{first, property}}
				}
			}
		}
	}
	if len(rules) > 0 {
		text, _ := json.Marshal(rules) // They were decoded from JSON.
		note = "\n\nThe arguments must also fit this JSON Schema: " + string(text)
	}
	input["properties"] = properties
	return plainProperties(input), note
}

// plainProperties writes out two short forms in s that some clients refuse: true as the schema of a property, and a
// list without items. It returns s.
func plainProperties(s object) object {
	properties, _ := s["properties"].(object)
	for name, property := range properties {
		switch property := property.(type) {
		case bool:
			properties[name] = (object{})
			if !property {
				properties[name] = object{"not": object{}}
			}
		case object:
			plainProperties(property)
		}
	}
	if items, ok := s["items"].(object); ok {
		plainProperties(items)
	} else if s["type"] == "array" && s["items"] == nil {
		s["items"] = object{}
	}
	return s
}
