package mcptool

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestForApp_enforcesTheSchemasOfPydantic(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/pydantic.json")
	var tool Tool
	if err != nil || json.Unmarshal(text, &tool) != nil {
		t.Fatal("cannot read the schemas:", err)
	}
	tool = tool.ForApp()
	o, err := tool.Prepare("a")
	if err != nil || tool.CheckReferences() != nil {
		t.Fatal(err, tool.CheckReferences())
	}
	const tree, refused = `"tree":{"label":null}`, "refused"
	for members, want := range map[string]string{
		tree:                    tree,
		tree + `,"price":"1.5"`: tree + `,"price":"1.5"`,
		tree + `,"other":null`:  tree + `,"other":null`,
		// Only the nulls that the function would refuse count as left out.
		`"tree":{"children":[{"label":null,"size":null}],"label":null},"width":null`:         `"tree":{"children":[{"label":null}],"label":null}`,
		`"extra":{"a":null},"other":{"label":null},"scores":{"a":null},"width":null,` + tree: `"extra":{"a":null},"other":{"label":null},"scores":{"a":null},` + tree,
		`"extra":null,"pair":[{"label":null},1],"width":null,` + tree:                        `"extra":null,"pair":[{"label":null},1],` + tree,

		``: refused,
		`"tree":{"label":"a","children":[{"label":1}]}`: refused,
		tree + `,"width":0`:                             refused,
		tree + `,"code":"A"`:                            refused,
		tree + `,"pet":{"kind":"cow"}`:                  refused,
		tree + `,"unknown":1`:                           refused,
	} {
		got, _, err := o.Argument([]byte("{" + members + "}"))
		if (err != nil) != (want == refused) || err == nil && string(got) != "{"+want+"}" {
			t.Errorf("Argument({%s}) = %s, %v; want %s", members, got, err, want)
		}
	}
	if o.CheckOutput([]byte(`{"label":"a","children":[{"label":null}]}`)) != nil || o.CheckOutput([]byte(`{"label":"a","children":[1]}`)) == nil {
		t.Error("the schema of a result that contains itself is not enforced")
	}
}

func TestForApp_leavesOutWhatAGatewayCannotCheck(t *testing.T) {
	t.Parallel()
	for _, output := range []string{`{type: integer}`, `{anyOf: [{type: object}, {type: "null"}]}`, `{$ref: "#/$defs/a", $defs: {a: {type: array}}}`} {
		if got := toolOf(t, "output: "+output).ForApp().Output; got != nil {
			t.Errorf("the output %s stays as %v", output, got)
		}
	}
	const input = `input: {properties: {pattern: {pattern: "(?!a)"}, b: {patternProperties: {"(?!a)": {}}, additionalProperties: false}}}`
	o, err := toolOf(t, input).ForApp().Prepare("a")
	if err == nil {
		_, _, err = o.Argument([]byte(`{"pattern":"b","b":{"b":1}}`))
	}
	if err != nil {
		t.Error(err)
	}
}

func TestCheckReferences_refusesChecksWithoutEnd(t *testing.T) {
	t.Parallel()
	doubling := "d0: {}"
	for i := range 14 {
		doubling += fmt.Sprintf(`, d%d: {allOf: [{$ref: "#/$defs/d%d"}, {$ref: "#/$defs/d%[2]d"}]}`, i+1, i)
	}
	for schema, want := range map[string]string{
		`{$ref: "#"}`: "refers to itself",
		`{properties: {a: {not: {$ref: "#/properties/a"}}}}`:                           "refers to itself",
		`{$defs: {a: {anyOf: [{$ref: "#/$defs/b"}]}, b: {$ref: "#/$defs/a/anyOf/0"}}}`: "refers to itself",
		`{$anchor: a, $ref: "#a"}`:                                                     "not a path",
		`{$ref: "other.json"}`:                                                         "not a path",
		`{ALLOF: [{$ref: "#"}]}`:                                                       "not supported",
		`{$dynamicRef: "#"}`:                                                           "not supported",
		`{$defs: {` + doubling + `}}`:                                                  "schemas apply to one value",
		strings.Repeat("{items: ", 200) + strings.Repeat("}", 200):                     "levels",
	} {
		for _, key := range []string{"input", "output"} {
			if err := toolOf(t, key+": "+schema).CheckReferences(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %.80s: got %v, want %q", key, schema, err, want)
			}
		}
	}
}
