package mcptool

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/job/pool"
)

// toolOf decodes the settings of a tool that has a description.
func toolOf(t *testing.T, settings string) (tool Tool) {
	t.Helper()
	if err := yaml.Unmarshal([]byte("{"+settings+"}"), &tool); err != nil {
		t.Fatalf("%s: %v", settings, err)
	}
	if tool.From == "" {
		tool.Description = "x"
	}
	return tool
}

func prepare(t *testing.T, settings string) *Prepared {
	t.Helper()
	o, err := toolOf(t, settings).Prepare("a")
	if err != nil {
		t.Fatalf("%s: %v", settings, err)
	}
	return o
}

func TestArgument_becomesACommandLine(t *testing.T) {
	const x, xy = `, input: {properties: {x: {}}}`, `, input: {properties: {x: {}, y: {}}}`
	const dash = "begin with a dash"
	for _, tt := range []struct{ settings, arguments, want string }{
		{`args: [010, 1.0, yes, {x}]`, `{"x": "a b; $(id) {x}"}`, `["010" "1.0" "yes" "a b; $(id) {x}"] ""`},
		{`args: ["{x}"]`, `{}`, "required"},
		{`args: ["{x}"]`, `{"x": ""}`, `[""] ""`},
		{`args: ["{größe}"]`, `{"größe": "é\r\n"}`, `["é\r\n"] ""`},
		{`args: ["{print $1}", "{}", "{{x}}"]`, `{}`, `["{print $1}" "{}" "{x}"] ""`},
		{`args: []`, `{"args": ["a"]}`, "additional properties"},
		{`args: ["{x}"]` + x, `{"x": [3.0, 1e3, 0.5, 12345678901234567890, {"a": "<"}]}`, `["3" "1000" "0.5" "12345678901234567890" "{\"a\":\"<\"}"] ""`},
		{`args: [[-e, "{x}"], "--n={x}"]` + x, `{"x": ["a", "b"]}`, `["-e" "a" "-e" "b" "--n=a" "--n=b"] ""`},
		{`args: [a, [-e, "{x}"], "--n={x}"]` + x, `{"x": null}`, `["a"] ""`},
		{`args: [[-e, "{x}"]]` + x, `{"x": []}`, `[] ""`},
		{`args: [[-v, "{x}"], "--v={x}"]` + x, `{"x": true}`, `["-v" "--v=true"] ""`},
		{`args: [[-v, "{x}"], "--v={x}"]` + x, `{"x": false}`, `["--v=false"] ""`},
		{`args: [[-s, "{x}x{y}"]]` + xy, `{"x": 4, "y": 3}`, `["-s" "4x3"] ""`},
		{`args: [[-s, "{x}x{y}"]]` + xy, `{"x": 4}`, `"x" needs "y"`},
		{`args: ["{x}"], input: {properties: {x: {type: integer, default: 7}}}`, `{"x": null}`, `["7"] ""`},
		{`args: ["{x}"]`, `{"x": "a\u0000"}`, "zero byte"},
		{`stdin: {x}`, `{"x": "-a\u0000"}`, `[] "-a\x00"`},
		{`stdin: "{x}"` + x, `{"x": ["a", 1]}`, `[] "a\n1\n"`},
		{`stdin: "{x}"` + x, `{}`, `[] ""`},

		{`args: ["{x}"]`, `{"x": "--output=a"}`, dash},
		{`args: ["{x}"]`, `{"x": "-"}`, dash},
		{`args: ["{x}"]` + x, `{"x": -5}`, dash},
		{`args: ["{x}"]` + x, `{"x": ["a", "-b"]}`, dash},
		{`args: [[-e, "{x}"]]`, `{"x": "-b"}`, dash},
		{`args: ["{x}{y}"]`, `{"x": "", "y": "-b"}`, dash},
		{`args: ["{x}-a"]`, `{"x": ""}`, dash},
		{`args: ["{x}", "--"]`, `{"x": "-b"}`, dash},
		{`args: ["{x}", "{y}"], allow_dash: [x]`, `{"x": "--", "y": "-b"}`, dash},
		{`args: [["--", "{x}"], "{y}"]` + xy, `{"y": "-b"}`, dash},
		{`args: ["-e{x}", "{y}"]`, `{"x": "", "y": "b"}`, "must not be empty"},
		{`args: ["--", "{x}"]`, `{"x": "-b"}`, `["--" "-b"] ""`},
		{`args: ["--e={x}", "./{x}"]`, `{"x": "-b"}`, `["--e=-b" "./-b"] ""`},
		{`args: ["{x}"], allow_dash: [x]`, `{"x": "-b"}`, `["-b"] ""`},
		{`args: ["{x}"], input: {properties: {x: {type: array, items: {enum: [-r]}}}}`, `{"x": ["-r"]}`, `["-r"] ""`},
	} {
		_, run, err := prepare(t, tt.settings).Argument([]byte(tt.arguments))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%q %q", run.Args, run.Stdin)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s with %s: %s, want %s", tt.settings, tt.arguments, got, tt.want)
		}
	}
}

func TestArgument_nullCountsAsLeftOut(t *testing.T) {
	o := prepare(t, `input: {required: [id], properties: {id: {type: integer}, n: {type: integer}, may: {type: [string, "null"]},
		list: {items: {properties: {n: {type: integer}}}}}}`)
	for arguments, want := range map[string]string{
		`{"id": 9007199254740993, "n": null, "may": null}`: `{"id":9007199254740993,"may":null}`,
		`{"id": 1, "list": [{"n": null}]}`:                 `{"id":1,"list":[{}]}`,
		`{"id": null}`:                                     "",
		`[]`:                                               "",
	} {
		if got, _, err := o.Argument([]byte(arguments)); string(got) != want || (err == nil) != (want != "") {
			t.Errorf("%s: %s, %v; want %s", arguments, got, err, want)
		}
	}
}

func TestPrepare_listsOnlySchemasThatModelsAccept(t *testing.T) {
	for input, want := range map[string]string{
		`{type: object}`: `{"properties":{},"type":"object"}`,
		`{properties: {a: true, b: {type: array}}}`:                               `{"additionalProperties":false,"properties":{"a":{},"b":{"items":{},"type":"array"}},"type":"object"}`,
		`{properties: {a: {}}, oneOf: [{required: [a]}]}`:                         `{"additionalProperties":false,"properties":{"a":{}},"type":"object"}`,
		`{anyOf: [{properties: {a: {const: 1}}}, {properties: {a: {const: 2}}}]}`: `{"properties":{"a":{"anyOf":[{"const":1},{"const":2}]}},"type":"object"}`,
		`{allOf: [{properties: {a: {}}}], not: {required: [b]}}`:                  `{"properties":{"a":{}},"type":"object"}`,
	} {
		if got, _ := json.Marshal(prepare(t, "input: "+input).Listed.InputSchema); string(got) != want {
			t.Errorf("%s is listed as %s, want %s", input, got, want)
		}
	}
	o := prepare(t, `input: {properties: {a: {}, b: {}}, oneOf: [{required: [a]}, {required: [b]}]}`)
	if _, _, err := o.Argument([]byte(`{"a": 1, "b": 2}`)); err == nil || !strings.Contains(o.Listed.Description, `{"oneOf":[`) {
		t.Errorf("the rule must still hold, and the model must learn of it: %v, %q", err, o.Listed.Description)
	}
}

func TestCheck_refusesSettingsThatContradictEachOther(t *testing.T) {
	for settings, want := range map[string]string{
		`args: ["{y}"], input: {properties: {x: {}}}`:                                       `no property "y"`,
		`args: [x], input: {properties: {x: {}}}`:                                           `would never get "x"`,
		`args: ["{x}"], input: {properties: {x: {type: boolean}}}`:                          `is a boolean`,
		`args: [["--", "{x}"]], input: {properties: {x: {type: array}}}`:                    `would be repeated`,
		`args: [["{x}", "{y}"]], input: {properties: {x: {type: array}, y: {type: array}}}`: `both lists`,
		`args: ["{x}"], allow_dash: [y]`:                                                    `allow_dash`,
		`success: [256]`:                                                                    `success`,
		`returns: sound`:                                                                    `returns`,
		`returns: image, output: {type: object}`:                                            `output`,
		`output: {type: array}`:                                                             `output`,
		`only: [a]`:                                                                         `from:`,
		`from: p, title: T`:                                                                 `describes its tools itself`,
		`from: p, prefix: a.`:                                                               `prefix`,
	} {
		if err := (Set{"a": toolOf(t, settings)}).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", settings, err, want)
		}
	}
}

func TestWarnings_nameToolsThatCanNeverWork(t *testing.T) {
	pools := map[string]pool.Config{"a": {Protocol: pool.Lines, Allow: []string{"alice"}}, "web": {Protocol: pool.HTTP}, "w": {}, "m": {Protocol: pool.MCP}}
	web := pools["web"]
	web.HTTP.Calls = map[string]string{"chat": "/chat"}
	pools["web"] = web
	for settings, want := range map[string]string{
		``:                             "",
		`args: ["{x}"]`:                "",
		`from: m`:                      "",
		`actor: elsewhere, stdin: a`:   "",
		`actor: w, endpoint: any`:      "",
		`allow: [bob]`:                 "nobody may call it",
		`endpoint: sort`:               `no endpoint "sort"; it has run`,
		`actor: web`:                   `no endpoint "run"; it has chat`,
		`actor: w, success: [1]`:       "these are for programs",
		`actor: m`:                     "from: m",
		`from: w`:                      "its protocol is not mcp",
		`input: {required: [x]}`:       `calls with "x" fail`,
		`input: {properties: {x: {}}}`: `calls with "x" fail`,
		`input: {properties: {args: {type: string}}}`:                          "list of strings",
		`input: {properties: {args: {items: {type: integer}}}}`:                "list of strings",
		`input: {properties: {stdin: {type: array}}}`:                          "only as a string",
		`actor: w, input: {properties: {x: {}}, required: [y]}`:                `"y" is always refused`,
		`actor: w, input: {properties: {x: {minimum: 2, maximum: 1}}}`:         "minimum is above",
		`actor: w, output: {properties: {x: {type: string, enum: [1, true]}}}`: "no value of its type",
	} {
		got := Set{"a": toolOf(t, settings)}.Warnings(pools)
		if len(got) != min(1, len(want)) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %q, want %q", settings, got, want)
		}
	}
}

func TestServed_reportsWhatItCannotOffer(t *testing.T) {
	served, errs := Tool{From: "p", Only: []string{"a/b", "odd", "gone"}, Prefix: "p_"}.Served([]json.RawMessage{
		[]byte(`{"name": "a/b"}`), []byte(`{"name": "odd", "inputSchema": {"type": "string"}}`), []byte(`{"name": "other"}`),
	})
	if len(served) != 1 || served[0].Listed.Name != "p_a_b" || served[0].Endpoint != "a/b" || served[0].Actor != "p" {
		t.Errorf("got the tools %+v", served)
	}
	if got := fmt.Sprint(errs); len(errs) != 2 || !strings.Contains(got, `"odd"`) || !strings.Contains(got, `no tool "gone"`) {
		t.Errorf("got the errors %s", got)
	}
}
