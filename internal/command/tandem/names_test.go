package tandem

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/command/registrar"
)

func TestEarlier_commandsExistAndAreHidden(t *testing.T) {
	t.Parallel()
	top := root(name, "")
	for _, s := range earlier.commands {
		for spelling, wantShown := range map[string]bool{s.Old: false, s.New: true} {
			path, flag, hasFlag := strings.Cut(spelling, " --")
			cmd := find(t, top, strings.Fields(path)...)
			isShown := !cmd.Hidden
			if hasFlag {
				isShown = isShown && !cmd.Flag(strings.Fields(flag)[0]).Hidden
			}
			if isShown != wantShown {
				t.Errorf("%s is shown: %t, want %t", spelling, isShown, wantShown)
			}
		}
	}
}

func TestEarlier_programsHaveNoFlagThatTandemLacks(t *testing.T) {
	t.Parallel()
	top, before := root(name, ""), &cobra.Command{Use: name}
	before.AddCommand(append(node.Commands().Make(""), registrar.Command())...)
	cli.Walk(before, func(old *cobra.Command) {
		cmd := find(t, top, strings.Fields(pathOf(old))...)
		old.Flags().VisitAll(func(f *pflag.Flag) {
			if now := cmd.Flag(f.Name); now == nil || now.Value.String() != f.Value.String() || now.Shorthand != f.Shorthand {
				t.Errorf("%s --%s has changed", pathOf(old), f.Name)
			}
		})
	})
}

func TestEarlier_flagsSetWhatTheirNewNamesDo(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--join", "--nats"} {
		if _, got := run(t, "config", flag, "nats://a:1"); !regexp.MustCompile(`cluster +nats://a:1 +` + flag).MatchString(got) {
			t.Errorf("config %s prints\n%s", flag, got)
		}
	}
	for _, flag := range []string{"--join", "--peers"} {
		if _, got := run(t, "registrar", "start", flag, "a"); !strings.Contains(got, `--peers "a": not host:port`) {
			t.Errorf("registrar start %s prints %q", flag, got)
		}
	}
	config := find(t, root(name, "config"), "config")
	for _, flag := range earlier.settings {
		if _, got := run(t, "config", "--"+flag, config.Flag(flag).DefValue); !strings.Contains(got, " --"+flag+"\n") {
			t.Errorf("--%s is no setting:\n%s", flag, got)
		}
	}
}

func TestEarlier_flagsAreNotInErrorsAboutSettings(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"0", "many"} {
		file := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(file, []byte("limits: {buffer: "+value+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, got := run(t, "config", "--config", file); code != cli.Usage || !strings.Contains(got, "limits.buffer") || strings.Contains(got, "--buffer") {
			t.Errorf("with the buffer %s, config exits %d: %s", value, code, got)
		}
	}
}

// earlierPattern matches the earlier spellings in a text that calls this program tandem or td.
var earlierPattern = sync.OnceValue(func() *regexp.Regexp {
	var commands []string
	for _, s := range earlier.commands {
		commands = append(commands, strings.ReplaceAll(s.Old, " ", `\s`))
	}
	for _, f := range earlier.flags {
		for _, path := range f.of {
			commands = append(commands, path+" [^\n`|]*--"+f.old)
		}
	}
	return regexp.MustCompile(`(\b(tandem|td) (` + strings.Join(commands, "|") + `|ps -q)|--(` + strings.Join(earlier.settings, "|") + `)|--join[ =](nats|tls))([^\w-]|$)`)
})

// TestTexts_nameTheRightCommand checks the same for hints.
func TestEarlier_spellingsAreInNoHelp(t *testing.T) {
	t.Parallel()
	pattern := earlierPattern()
	for _, path := range paths(root(name, "")) {
		_, help := run(t, append(slices.Clone(path), "--help")...)
		_, flags := run(t, slices.Concat([]string{cobra.ShellCompRequestCmd}, path, []string{"--"})...)
		if found := pattern.FindString(help + flags); found != "" {
			t.Errorf("the help or completion of %v has %q", path, found)
		}
		if strings.Contains(help, "--join") && !strings.Contains(help, "--join SERVER") {
			t.Errorf("in the help of %v, --join names no server", path)
		}
	}
}

func TestEarlier_spellingsAreOnNoPage(t *testing.T) {
	t.Parallel()
	pattern := earlierPattern()
	for _, glob := range []string{"README.md", "docs/*.md", "examples/*/*.md", "clients/*/README.md", "helm/*/README.md"} {
		pages, _ := filepath.Glob("../../../" + glob) // The patterns are valid.
		for _, page := range pages {
			data, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			text, _, _ := strings.Cut(string(data), "\n## Earlier names\n")
			if found := pattern.FindAllString(text, -1); found != nil && filepath.Base(page) != "upgrades.md" {
				t.Errorf("%s has %q", page, found)
			}
		}
	}
}
