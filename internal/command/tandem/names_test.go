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

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// foreignCommands has commands of the programs node and registrar, and others that tandem lacks, each with the hint that
// leads to its own.
var foreignCommands = map[string]string{
	"run":                    "td exec or td start?",
	"serve":                  "td server or td start?",
	"registrar serve":        "td registrar start?",
	"registrar list":         "td actors?",
	"registrar ls":           "td actors?",
	"registrar find":         "td actors?",
	"registrar get":          "td actors?",
	"registrar wait":         "td actors wait?",
	"registrar nodes":        "td nodes?",
	"registrar watch":        "td watch?",
	"registrar status":       "td status?",
	"registrar check":        "td check?",
	"registrar evict":        "td evict?",
	"registrar declare-dead": "td evict?",
	"registrar backup":       "td backup?",
	"registrar restore":      "td restore?",
	"registrar database":     "td database?",
	"registrar keys":         "td keys?",
	"registrar version":      "td version?",
}

func TestForeignCommands_areRefusedWithTheNameOfTandem(t *testing.T) {
	t.Parallel()
	for command, hint := range foreignCommands {
		for _, rest := range []string{"", " x", " --node x"} {
			if code, got := run(t, strings.Fields(command+rest)...); code != cli.Usage || !strings.Contains(got, "did you mean "+hint) {
				t.Errorf("%s%s exits %d: %s", command, rest, code, got)
			}
		}
	}
}

func TestForeignFlags_areRefused(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"machines list":               "list them with: td machines",
		"machines drain x":            "td drain NAME",
		"registrar drain --node x":    "unknown flag: --node",
		"registrar start --join a:1":  "did you mean --peers?",
		"config --join nats://a:1":    "did you mean --nats?",
		"exec echo --join nats://a:1": "did you mean --nats?",
		"start --join nats://a:1":     "give the URL of NATS to --nats",
		"attach 3f2a91c4 --no-follow": "unknown flag: --no-follow",
		"ps --quiet":                  "did you mean --output?",
		"ps -q":                       "unknown shorthand flag",
	} {
		if code, got := run(t, strings.Fields(args)...); code != cli.Usage || !strings.Contains(got, want) {
			t.Errorf("%s exits %d: %s", args, code, got)
		}
	}
}

func TestSettingFlags_setTheirSettings(t *testing.T) {
	t.Parallel()
	if _, got := run(t, "config", "--nats", "nats://a:1"); !regexp.MustCompile(`cluster +nats://a:1 +--nats`).MatchString(got) {
		t.Errorf("config --nats prints\n%s", got)
	}
	config := find(t, root(name, "config"), "config")
	for _, flag := range settingFlags {
		if _, got := run(t, "config", "--"+flag, config.Flag(flag).DefValue); !strings.Contains(got, " --"+flag+"\n") {
			t.Errorf("--%s is no setting:\n%s", flag, got)
		}
	}
}

func TestSettingFlags_areNotInErrorsAboutSettings(t *testing.T) {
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

// foreignPattern matches the commands and flags that the help of tandem lacks, in a text that calls it tandem or td.
var foreignPattern = sync.OnceValue(func() *regexp.Regexp {
	commands := []string{"machines list", "machines drain", "registrar drain --node", "registrar start [^\n`|]*--join", "attach [^\n`|]*--no-follow", "ps [^\n`|]*--quiet"}
	for command := range foreignCommands {
		commands = append(commands, strings.ReplaceAll(command, " ", `\s`))
	}
	return regexp.MustCompile(`(\b(tandem|td) (` + strings.Join(commands, "|") + `|ps -q)|--(` + strings.Join(settingFlags, "|") + `)|--join[ =](nats|tls))([^\w-]|$)`)
})

// TestTexts_nameTheRightCommand checks the same for hints.
func TestForeignCommands_areInNoHelp(t *testing.T) {
	t.Parallel()
	pattern := foreignPattern()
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

func TestForeignCommands_areOnNoPage(t *testing.T) {
	t.Parallel()
	pattern := foreignPattern()
	for _, glob := range []string{"README.md", "docs/*.md", "examples/*/*.md", "clients/*/README.md", "helm/*/README.md"} {
		pages, _ := filepath.Glob("../../../" + glob) // The patterns are valid.
		for _, page := range pages {
			data, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			if found := pattern.FindAllString(string(data), -1); found != nil && filepath.Base(page) != "upgrades.md" {
				t.Errorf("%s has %q", page, found)
			}
		}
	}
}
