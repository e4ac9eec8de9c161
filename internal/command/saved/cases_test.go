//go:build unix

package saved

import (
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/cases"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// caseURL stands for $URL. Nothing is sent there.
const caseURL = "https://gateway.test"

// caseErrors has what the command says for each kind of error.
var caseErrors = map[string]string{
	"no cluster":       `^error: \[,\]$`,
	"another cluster":  `^error: \[,\]$`,
	"both":             `both --use and --gateway hint: leave out one of them`,
	"unknown name":     `no saved cluster is called "\w+" hint: there are: a, b$`,
	"nothing saved":    `no saved cluster is called "a" hint: save one`,
	"no local cluster": `no local cluster runs hint: start one with: \w+ local`,
	"version":          `\.json has version 2`,
	"unreadable":       `local\.json.*make it readable`,
	"damaged":          `\.json is damaged`,
	"no gateway":       `has no gateway in .*clusters\.json`,
	"token file":       `save your token in a file of its own`,
	"open file":        `every user of this host can read it`,
	"no job":           `this process has no token of a job hint: in a worker, set \$TANDEM_JOB_TOKEN`,
	"no pool":          `no pool with the setting calls`,
	"no login":         `a login .* machine hint: ` + hintCalls,
}

// This test changes the environment, so it cannot run in parallel.
func TestFallback_sharedCases(t *testing.T) {
	for _, c := range cases.Read(t, "../../../clients/testdata/clusters.txt") {
		t.Run(c["name"], func(t *testing.T) {
			got := run(t, "ask"+prepareCase(t, c))
			if kind, ok := strings.CutPrefix(c["finds"], "error: "); ok {
				want, isKnown := caseErrors[kind]
				got = strings.ReplaceAll(got, os.Getenv("HOME"), "") // It has the name of the case.
				if !isKnown || !regexp.MustCompile(want).MatchString(got) || strings.Contains(got, "secret") {
					t.Errorf("got %q, want %s: %q", got, kind, want)
				}
				return
			}
			name, token, _ := strings.Cut(c["finds"], " ")
			got = strings.Replace(got, "[nats://local", "["+caseURL+"/local", 1) // The command joins a local cluster,
			got = strings.Replace(got, "nats://local", "", 1)                    // unless it has a gateway.
			if want := "error: [" + caseURL + "/" + name + "," + token + "]"; !strings.HasPrefix(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// prepareCase sets up the files and the variables of c, and returns its flags.
func prepareCase(t *testing.T, c cases.Case) (flags string) {
	t.Helper()
	home := t.TempDir()
	expand := strings.NewReplacer("$URL", caseURL, "$HOME", home, "%20", " ").Replace
	testkit.WithoutSettings(t)
	t.Setenv("REGISTRAR_ADDR", "")
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("HOME", home)
	t.Chdir(home)
	err := os.MkdirAll(".config/tandem", 0o700)
	if c["saved"] != "" {
		err = errors.Join(err, os.WriteFile(".config/tandem/"+logins.ClustersFile, []byte(expand(c["saved"])), 0o600))
	}
	if c["local"] != "" {
		err = errors.Join(err, announceCase(t, c))
	}
	if c["token"] != "" {
		err = errors.Join(err, os.WriteFile("given", []byte(c["token"]), 0o600))
		flags += " --token-file given"
	}
	if err != nil {
		t.Fatal(err)
	}
	cases.Shell(t, home, "umask 077; "+c["before"])
	for variable := range strings.FieldsSeq(c["env"]) {
		name, text, _ := strings.Cut(variable, "=")
		t.Setenv(name, expand(text))
	}
	if c["url"] != "" {
		flags += " --gateway " + expand(c["url"])
	}
	if c["use"] != "" {
		flags += " --use " + c["use"]
	}
	return flags
}

func announceCase(t *testing.T, c cases.Case) error {
	const path = ".config/tandem/" + logins.LocalFile
	withdraw, err := logins.Announce(logins.Local{Cluster: logins.Cluster{Gateway: caseURL + "/local"}, NATS: "nats://local"})
	if err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if c["local"] == "runs" {
		t.Cleanup(withdraw)
	} else {
		withdraw()
	}
	var fields map[string]json.RawMessage
	err = errors.Join(err, json.Unmarshal(text, &fields), json.Unmarshal([]byte(c["local-fields"]), &fields))
	text, _ = json.Marshal(fields)
	return errors.Join(err, os.WriteFile(path, text, 0o600))
}
