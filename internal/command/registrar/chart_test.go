package registrar

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/kubekeys"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The commands accept the flags that the chart gives them.
func TestCommands_takeWhatTheChartGives(t *testing.T) {
	for _, c := range testkit.ChartCommands(t, "registrar") {
		for name, value := range c.Env {
			t.Setenv(name, value)
		}
		var out bytes.Buffer
		if code := cli.Run(t.Context(), Command(), append(c.Args, "--help"), &out, &out); code != cli.OK {
			t.Errorf("%s exits %d:\n%s", c.Args, code, &out)
		}
	}
}

// The chart's Job looks at its variable only if the mounted Secret has no keys.
func TestKeysShow_turnsToKubernetesOnlyWithoutKeys(t *testing.T) {
	t.Setenv(kubekeys.Variable, "no JSON")
	dir := t.TempDir()
	var out bytes.Buffer
	cli.Run(t.Context(), Command(), []string{"keys", "show", dir}, &out, &out)
	if !strings.Contains(out.String(), kubekeys.Variable) {
		t.Errorf("without keys, got %q, want an error about the variable", &out)
	}
	for _, verb := range []string{"new", "show"} {
		if code := cli.Run(t.Context(), Command(), []string{"keys", verb, dir}, &out, &out); code != cli.OK {
			t.Errorf("keys %s exits %d:\n%s", verb, code, &out)
		}
	}
}
