package node

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The chart uses only flags and settings that the commands have.
func TestCommands_takeWhatTheChartGives(t *testing.T) {
	for _, c := range testkit.ChartCommands(t, "node") {
		for name, value := range c.Env {
			t.Setenv(name, value)
		}
		file := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(file, []byte(c.Settings), 0o600); err != nil {
			t.Fatal(err)
		}
		for i, arg := range c.Args {
			if strings.HasPrefix(arg, "--config=") {
				c.Args[i] = "--config=" + file
			}
		}
		c.Args = slices.DeleteFunc(c.Args, func(arg string) bool { return strings.HasPrefix(arg, "--app=") }) // It needs its image.
		if c.Args[0] == "run" || c.Args[0] == "start" {
			c.Args[0] = "config" // It fails where run would refuse.
		} else {
			c.Args = append(c.Args, "--help") // It fails for unknown flags.
		}
		var out bytes.Buffer
		if code := cli.Run(t.Context(), root(), c.Args, &out, &out); code != cli.OK {
			t.Errorf("%s exits %d:\n%s", c.Args, code, &out)
		}
	}
}

// A schema describes an object in the values of the chart.
type schema struct {
	Properties map[string]schema
	Defs       map[string]schema `json:"$defs"`
}

// has reports whether the object may have a field like limits.buffer.
func (s schema) has(path string) bool {
	name, rest, isNested := strings.Cut(path, ".")
	field, ok := s.Properties[name]
	return ok && (!isNested || field.has(rest))
}

// The chart accepts every setting that it does not make itself. It refuses the others, which would have no effect.
func TestChart_makesOrAcceptsEverySetting(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../helm/tandem/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var values schema
	if err := json.Unmarshal(text, &values); err != nil {
		t.Fatal(err)
	}
	made := map[string]bool{"--insecure": true} // Flags and variables. No test of the chart has nodes with this one.
	for _, c := range testkit.ChartCommands(t, "node") {
		if !slices.Contains(c.Args, "--name=pod-0") {
			continue // It is no node of the chart.
		}
		for _, arg := range c.Args {
			flag, _, _ := strings.Cut(arg, "=")
			made[flag] = true
		}
		for name := range c.Env {
			made[name] = true
		}
	}
	for _, k := range keys {
		makes, accepts := made["--"+k.Flag] || made[k.Env()], values.Defs["config"].has(k.Name)
		if makes == accepts {
			t.Errorf("%s: the chart makes it: %t; config in values.schema.json has it: %t; want one of the two", k.Name, makes, accepts)
		}
	}
}
