package mcptool

import (
	"encoding/json"
	"fmt"
	"maps"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/tandem-actors/tandem/internal/value"
)

// programInput is the JSON Schema of a tool that has no [Tool.Input].
const programInput = `{"type": "object", "additionalProperties": false, "properties": {
		"args": {"type": "array", "items": {"type": "string"}, "description": "Arguments of the program."},
		"stdin": {"type": "string", "description": "Its standard input."}}}`

// InputSchema returns the JSON Schema of the tool's argument. The type defaults to object, and any other is an error,
// because MCP requires an object. Keys that the schema does not list are refused, unless it lists none or sets
// additionalProperties itself.
func (t Tool) InputSchema() (string, error) {
	if len(t.Input) == 0 {
		return programInput, nil
	}
	input := map[string]any{"type": "object"}
	// Go matches JSON keys without regard to case, so "Args" would bypass the schema for "args".
	if t.Input["properties"] != nil {
		input["additionalProperties"] = false
	}
	if maps.Copy(input, t.Input); input["type"] != "object" {
		return "", fmt.Errorf("its type is %v", input["type"])
	}
	text, err := json.Marshal(input)
	return string(text), err
}

// A Schema checks the arguments of a tool.
type Schema struct{ resolved *jsonschema.Resolved }

// ParseSchema parses a JSON Schema. It follows no reference to other documents.
func ParseSchema(text string) (Schema, error) {
	var s jsonschema.Schema
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return Schema{}, err
	}
	resolved, err := s.Resolve(nil)
	return Schema{resolved}, err
}

// Argument returns the arguments of a call as the argument of an endpoint, or an error if they do not fit the
// schema. Missing arguments count as an empty object.
func (s Schema) Argument(text json.RawMessage) (value.JSON, error) {
	if len(text) == 0 || string(text) == value.Null {
		text = json.RawMessage("{}")
	}
	arg, err := value.ParseJSON(text) // Unlike decoded below, arg keeps all digits of its numbers.
	if err != nil {
		return nil, err
	}
	var decoded any
	if err := json.Unmarshal(text, &decoded); err != nil {
		return nil, err
	}
	return arg, s.resolved.Validate(decoded)
}
