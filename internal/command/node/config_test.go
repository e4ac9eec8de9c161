package node

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// run, local and config refuse a wrong settings file before anything starts. The error
// names the line, or the hint the correction.
func TestConfig_saysWhatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"actor: [echo]":                  `:1: unknown key "actor"` + "\n  hint: did you mean actors?",
		"limits: {cancel_grace: 3}":      `:1: limits.cancel_grace: 3 has no unit` + "\n  hint: write 3s for seconds",
		"limits: {max_tasks: 0}":         `:1: --max-tasks 0: out of range`,
		"limits: {max_message: 5}":       `:1: --max-message 5: out of range`,
		"limits: {http_memory: 5}":       `:1: --http-memory 5: too little`,
		"limits: {http_memory: much}":    `:1: limits.http_memory: "much" is not a size`,
		"limits: {drain_grace: -1s}":     `:1: --drain-grace -1s: negative`,
		"http: 0.0.0.0:80":               `:1: --http "0.0.0.0:80": not a loopback address`,
		"http: 8080":                     `:1: --http "8080": not host:port`,
		"realm: A":                       `:1: --realm: `,
		`allow_origins: ["*"]`:           `:1: --allow-origin "*": wildcards are not allowed`,
		"actors: [nobody]":               `:1: --actor "nobody": no such actor`,
		"pools: {x: {comand: [sh]}}":     `hint: did you mean command?`,
		"tools: {x: {args: '-e {x}'}}":   `:1: tools.x.args: it has the wrong form` + "\n  hint: give a list of words",
		"tools: {x: {args: [[-e, []]]}}": `:1: tools.x.args: it has the wrong form`,
		"tools: {x: {stdin: [a]}}":       `:1: tools.x.stdin: it has the wrong form`,
		"pools: {x: {command: [sh], protocol: mcp, keep: true}}": `always replaced`,
		"pools: {x: {}}": `pools.x: command: missing`,
		"pools: {x: {command: [no-such-program]}}": `no-such-program`,
		"pools: {' x': {command: [sh]}}":           `begins or ends with a space`,
	} {
		file := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		commands := []string{"run", "config"}
		if strings.HasPrefix(text, "pools") || strings.HasPrefix(text, "limits") || strings.HasPrefix(text, "allow") { // local uses nothing else.
			commands = append(commands, "local")
		}
		for _, cmd := range commands {
			code, stderr := node(t, cmd, "--config", file)
			if code != cli.Usage || !strings.Contains(stderr, want) || !strings.Contains(stderr, "\n  hint: ") {
				t.Errorf("node %s with %s exits %d, prints %s, want %s", cmd, text, code, stderr, want)
			}
		}
	}
}

// An error names the flag or the environment variable that has the wrong value.
func TestConfig_saysWhereAMistakeComesFrom(t *testing.T) {
	t.Setenv("TANDEM_HTTP", "zzz")
	for want, args := range map[string][]string{
		`error: $TANDEM_HTTP: --http "zzz": not host:port`: {"config"},
		`error: --http "yyy": not host:port`:               {"config", "--http=yyy"},
	} {
		if code, stderr := node(t, args...); code != cli.Usage || !strings.HasPrefix(stderr, want) {
			t.Errorf("node %q exits %d, prints %s, want %s", args, code, stderr, want)
		}
	}
}

// Users show the output to others, so it has no passwords.
func TestConfig_hidesPasswords(t *testing.T) {
	for _, format := range []string{"table", "json"} {
		var out, errOut bytes.Buffer
		code := cli.Run(t.Context(), root(), []string{"config", "--join", "nats://bob:s%2Fret@one:4222,nats://token@two:4222", "-o", format}, &out, &errOut)
		if code != cli.OK || !strings.Contains(out.String(), "nats://xxxxx@one:4222,nats://xxxxx@two:4222") {
			t.Errorf("exits %d, prints %s%s", code, out.String(), errOut.String())
		}
	}
}

// The help shows defaults from the environment, without their passwords.
func TestHelp_hidesPasswords(t *testing.T) {
	t.Setenv("TANDEM_CLUSTER", "bob:secret@one:4222")
	t.Setenv("REGISTRAR_ADDR", "http://bob:secret@one:8400")
	for _, command := range []string{"run", "exec", "explain"} {
		var out, errOut bytes.Buffer
		cli.Run(t.Context(), root(), []string{command, "--help"}, &out, &errOut)
		if text := out.String() + errOut.String(); !strings.Contains(text, "xxxxx@one") || strings.Contains(text, "secret") {
			t.Errorf("%s --help prints %s", command, text)
		}
	}
}

// Each key of the settings file has a flag of run, and each flag has a key.
func TestConfig_keysAreFlags(t *testing.T) {
	run := runCommand()
	known := map[string]bool{"config": true, "child": true, "shared-dir": true, "allow-other-users": true, hideFlag: true, "help": true, "pool": true} // The file has a section for pools.
	for _, flag := range append([]string{"app", "python", "reload"}, overrides...) {                                                                   // Like --pool, these make pools without a file.
		known[flag] = true
	}
	for _, k := range keys {
		if run.Flags().Lookup(k.Flag) == nil {
			t.Errorf("%s has no flag --%s", k.Name, k.Flag)
		}
		known[k.Flag] = true
	}
	run.Flags().VisitAll(func(f *pflag.Flag) {
		if !known[f.Name] {
			t.Errorf("--%s cannot stand in a file", f.Name)
		}
	})
}

// Earlier releases started with such a tool, so it is no error.
func TestConfig_warnsOfToolsThatCanNeverWork(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	text := "pools: {x: {command: [sh], protocol: lines}}\ntools: {x: {description: Searches., input: {required: [pattern]}}}"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, stderr := node(t, "config", "--config", file); code != 0 || !strings.Contains(stderr, `warning: tools.x: input: `) {
		t.Errorf("node config exits %d, and prints %s", code, stderr)
	}
}
