package tandem

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/registrar"
)

// name is the name by which the tests call the program. It is not tandem, which a text might have by mistake.
const name = "td"

func TestMain(m *testing.M) {
	cli.CallAs(name, topCommands())
	// The commands must not fall back to a cluster of whoever runs the tests.
	if err := os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), rand.Text())); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func run(t *testing.T, args ...string) (code cli.Code, output string) {
	t.Helper()
	var b bytes.Buffer
	code = cli.Run(t.Context(), root(name, commandIn(args)), args, &b, &b)
	return code, b.String()
}

// paths returns the arguments that select cmd, and each command below it that the help shows.
func paths(cmd *cobra.Command) [][]string {
	all := [][]string{strings.Fields(cmd.CommandPath())[1:]}
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			all = append(all, paths(sub)...)
		}
	}
	return all
}

func TestHelp_namesOnlyThisProgram(t *testing.T) {
	t.Parallel()
	for _, path := range append(paths(root(name, "")), []string{"exit-codes"}, []string{"registrar", "exit-codes"}) {
		code, help := run(t, append([]string{"help"}, path...)...)
		if code != cli.OK {
			t.Errorf("help %v exits %d: %s", path, code, help)
		}
		if regexp.MustCompile(`true\|false|\(default false\)|--[\w-]+ \*`).MatchString(help) {
			t.Errorf("help %v shows a value for a switch, or a type of Go:\n%s", path, help)
		}
		if named := cli.Named(help); named != help {
			t.Errorf("help %v names another program:\n%s", path, help)
		}
	}
}

func TestHelp_fitsOnOneScreen(t *testing.T) {
	t.Parallel()
	_, help := run(t, "--help")
	if strings.Count(help, "\n") > 24 || regexp.MustCompile(`.{81}`).MatchString(help) || !strings.Contains(help, "\n  exec ") {
		t.Errorf("the help is\n%s", help)
	}
	for _, cmd := range root(name, "").Commands() {
		if cmd.GroupID == "" && cmd.IsAvailableCommand() && cmd.Name() != "version" {
			t.Errorf("%s is in no group", cmd.Name())
		}
	}
}

func TestHelp_hasEachFlagOfExecInAGroup(t *testing.T) {
	t.Parallel()
	_, help := run(t, "exec", "--help")
	if !strings.HasSuffix(help, "\nOther flags:\n  -h, --help   help for exec\n") {
		t.Errorf("the help ends with more than --help:\n%s", help)
	}
	if !regexp.MustCompile(`^.*\n\nUsage:\n.*\n\nCommon flags:\n( +-.*\n){10}\n`).MatchString(help) {
		t.Errorf("the help does not begin with ten flags:\n%s", help)
	}
	seen := make(map[string]bool)
	for _, flag := range regexp.MustCompile(`(?m)^  (?:-\w,|   ) (--[\w-]+)`).FindAllStringSubmatch(help, -1) {
		if seen[flag[1]] {
			t.Errorf("%s is in two groups", flag[1])
		}
		seen[flag[1]] = true
	}
	if len(seen) < 40 {
		t.Errorf("the help has only %d flags", len(seen))
	}
}

func TestCommands_sayWhatToTypeByThisName(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--version":                 "td version ",
		"registrar --version":       "registrar version ",
		"registrar help exit-codes": `"td exec" exits`,
		"registrar help drain":      "td registrar drain [flags]",
		"completion bash":           "complete -o default -F __start_td td",
		"lgos":                      "hint: did you mean td logs?",
		"list":                      "hint: did you mean td actors?",
		"registrar ps":              "hint: did you mean td ps?",
		"registrar stert":           "hint: did you mean td registrar start?",
		"help commands":             "List actors and pools",
		"server --trace-url=x --max-lease=1s --state-dir=/missing": "--max-lease is 1s",
		"registrar members --zzz":                                  "hint: see td registrar members --help",
		"evict":                                                    "hint: usage: td evict NODE",
		"attach x -o json":                                         `"hint":"see td attach --help`,
		"attach x":                                                 "td runs lists the ids",
		"exec pool node cancel":                                    ": td exec pool -- node cancel\n",
		"exec pool tandem cancel":                                  ": td exec pool -- tandem cancel\n",
		"exec node registrar list":                                 ": td exec node -- registrar list\n",
		"logs 3f2a91c4 --tail few":                                 "hint: give a number of lines, or all",
		"failures retry":                                           "error: no failures are selected",
		"failures retry --pool=":                                   "error: --pool: empty",
		"failures resize":                                          "is not the id of a group",
		"ps --by=":                                                 "error: --by: empty",
		"ps --limit 0":                                             "error: --limit 0: out of range",
		"exec pool --each " + os.DevNull + " --unattended 1m": "wait for the batch with td wait",
	} {
		if _, got := run(t, strings.Fields(args)...); !strings.Contains(got, want) {
			t.Errorf("%s %s prints %q, want %q in it", name, args, got, want)
		}
	}
}

func TestNameOf_isThatOfTheFile(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{"bin/tandem": "tandem", "td.exe": "td", "/opt/tandem-1.2": "tandem-1.2", "./my tool": "tandem", "": "tandem"} {
		if got := nameOf(path); got != want {
			t.Errorf("nameOf(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestCommands_haveTheNamesOfTheirTables(t *testing.T) {
	t.Parallel()
	for _, table := range []cli.Commands{topCommands(), registrar.Commands(), registrar.TopCommands()} {
		for want, newCommand := range table {
			if got := newCommand().Name(); got != want {
				t.Errorf("the command %s is listed as %s", got, want)
			}
		}
	}
}

func TestRoot_makesOnlyTheCommandThatRuns(t *testing.T) {
	t.Parallel()
	for _, cmd := range root(name, "").Commands() {
		if cmd.GroupID == "" || cmd.Name() == "registrar" {
			continue
		}
		made := root(name, commandIn([]string{cmd.Name(), "--help"})).Commands()
		if len(made) != 1 || made[0].Name() != cmd.Name() || made[0].Flags().FlagUsages() != cmd.Flags().FlagUsages() {
			t.Errorf("for %s, the tree has %d commands, or another one", cmd.Name(), len(made))
		}
	}
}

func TestCompletion_namesOnlyThisProgram(t *testing.T) {
	t.Parallel()
	if _, got := run(t, cobra.ShellCompRequestCmd, "exec", "--lab"); !strings.Contains(got, "by which td runs finds") {
		t.Errorf("the completion is %q", got)
	}
}
