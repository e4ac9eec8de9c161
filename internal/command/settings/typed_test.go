package settings_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
)

func TestRead_keepsEachWordAsItWasTyped(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"null", "Null", "NULL", "~", "010", "1.10", "0x1F", "1e3", "1_000", ".nan", "yes", "True", "2001-01-01", "12:30", "=", "a!", "é"} {
		text := strings.ReplaceAll(`
pools:
  WORD: &base
    command: [x, WORD, &w WORD, *w]
    names:
      - WORD
    env: {A: WORD, B: *w, WORD: c}
    slots: [{A: WORD}]
  other: {<<: *base}
`, "WORD", word)
		one := part{
			Command: []string{"x", word, word, word}, Names: []string{word},
			Env: map[string]string{"A": word, "B": word, word: "c"}, Slots: []map[string]string{{"A": word}},
		}
		if _, parts, err := read(t, text); err != nil || !reflect.DeepEqual(parts, map[string]part{word: one, "other": one}) {
			t.Errorf("%s: %+v, %v", word, parts, err)
		}
	}
}

func TestRead_dropsAndChangesNothing(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]part{
		"wait: &w 90s\n    env: {T: *w}":                {Wait: 90 * time.Second, Env: map[string]string{"T": "90s"}},
		"env: {N: &n 1e1}\n    workers: *n":             {Workers: 10, Env: map[string]string{"N": "1e1"}},
		"workers: #4\n    env:\n      A: # none":        {Env: map[string]string{"A": ""}},
		"names: |\n      a,\n      b\n      c":          {Names: []string{"a", "b", "c"}},
		`command: [é, "!", '! a', "", !!str 1, "&a"]`:   {Command: []string{"é", "!", "! a", "", "1", "&a"}},
		"command: null\n    workers: ~\n    env: {A: }": {Env: map[string]string{"A": ""}},
	} {
		if _, parts, err := read(t, "pools:\n  a:\n    "+text); err != nil || !reflect.DeepEqual(parts["a"], want) {
			t.Errorf("%s: %+v, %v", text, parts["a"], err)
		}
	}
}

func TestRead_refusesWhatYAMLWouldDrop(t *testing.T) {
	t.Parallel()
	const pool = "pools:\r\n  a:\r\n    "
	for text, want := range map[string]string{
		pool + "command: [find, ., !, -name, x]":        ":3: YAML drops a word that begins with !",
		pool + "command: [é, -c, ! grep x]":             ":3: YAML drops a word that begins with !",
		pool + "env: {PASSWORD: !abc }":                 ":3: YAML drops a word that begins with !",
		pool + "env:\n      PASSWORD: &abc":             ":4: YAML drops a word that begins with &",
		pool + "command:\n    - x\n    - #fff\n    - y": ":5: pools.a.command: item 2 has no value",
		pool + "command: [echo, &x b]":                  ":3: YAML drops a word that begins with &",
		pool + "env:\n      PASSWORD: &abc def":         ":4: YAML drops a word that begins with &",
		pool + "env:\n      COLOR: #fff\n      B: b":    ":4: pools.a.env.COLOR: YAML drops a word that begins with #",
		pool + "env:\n      COLOR: #fff":                ":4: pools.a.env.COLOR: YAML drops a word that begins with #",
		pool + "env: [A=1, A=2]":                        `"A" already defined`,
		pool + "env: {A: 1, A: 2}":                      `"A" already defined`,
		"\ufeffcluster: ! a":                            ":1: YAML drops a word that begins with !",
		"\xff\xfe\n\x00a\x00:\x00 \x00b":                ":2: the line is not valid UTF-16",
		"actors:\n- a\n-":                               ":3: actors: item 2 has no value",
		"limits: {buffer: 1}\nlimits.buffer: 2":         ":2: limits.buffer is set in line 1, too",
	} {
		_, _, err := read(t, text)
		if e, ok := errors.AsType[*cli.Error](err); !ok || e.Code != cli.Usage || !strings.Contains(e.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
	_, err := settings.DecodeJSON("app", []byte(`{"s":{"command":["a",null]}}`), nil, map[string]any{"s": new(part)})
	if want := "app: s.command: item 2 has no value"; fmt.Sprint(err) != want {
		t.Errorf("in JSON: %v; want %s", err, want)
	}
}

func TestRead_keepsTheWordsOfATool(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte("tools: {t: {args: [null, [-e, ~], {x}], input: {enum: [a, null]}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	var tools mcptool.Set
	_, err := settings.Read(path, nil, map[string]any{"tools": &tools})
	// In a schema, null is a value.
	want := mcptool.Tool{Args: mcptool.Args{{"null"}, {"-e", "~"}, {"{x}"}}, Input: map[string]any{"enum": []any{"a", nil}}}
	if err != nil || !reflect.DeepEqual(tools["t"], want) {
		t.Errorf("got %+v, %v", tools["t"], err)
	}
}
