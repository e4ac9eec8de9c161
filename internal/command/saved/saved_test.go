package saved

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// These tests change the environment, so they do not run in parallel.

func newHome(t *testing.T) {
	t.Helper()
	testkit.WithoutSettings(t)
	t.Setenv("REGISTRAR_ADDR", "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, name := range []string{"b", "a"} {
		if err := Save(name, Cluster{Gateway: "https://" + name, Token: "secret-" + name}); err != nil {
			t.Fatal(err)
		}
	}
}

// A spy is a client that notes its token.
type spy struct{ token string }

func (s *spy) Authorize(token string) { s.token = token }
func (*spy) Trust(*tls.Config)        {}
func (*spy) Hosts() []string          { return nil }

// run runs a program whose command ask fails, and says which addresses and token it has used.
func run(t *testing.T, args string) string {
	t.Helper()
	ask := &cobra.Command{Use: "ask"}
	gateway := ask.Flags().String("gateway", os.Getenv("TANDEM_GATEWAY"), "")
	join := ask.Flags().String("join", "", "")
	bearer := cli.AddToken(ask)
	ask.RunE = func(*cobra.Command, []string) error {
		var client spy
		if err := bearer.Equip(&client); err != nil {
			return err
		}
		return fmt.Errorf("[%s%s,%s]", *gateway, *join, client.token)
	}
	root := &cobra.Command{Use: "program"}
	root.AddCommand(ask)
	AddFallback(root)
	root.AddCommand(Commands().Make("")...)
	var out bytes.Buffer
	cli.Run(t.Context(), root, strings.Fields(args), &out, &out)
	return strings.Join(strings.Fields(out.String()), " ")
}

func TestFallback_comesAfterFlagsAndVariables(t *testing.T) {
	const inJob = "TANDEM_JOB_GATEWAY=http://job TANDEM_JOB_TOKEN=of-job"
	const (
		inPool  = "TANDEM_JOB_NO_LOGIN=1 TANDEM_USE=local"
		noLogin = "a job does not act with a login that is saved on its machine hint: " + hintCalls
	)
	for _, tt := range []struct {
		variable, args string
		isLocal        bool
		want           string
	}{
		{"", "", false, "[https://a,secret-a] hint: this was the saved cluster a"},
		{"", "", true, "[nats://local,] hint: this was the local cluster"},
		{"", "--use b", true, "[https://b,secret-b] hint: this was the saved cluster b"},
		{"TANDEM_USE=b", "", true, "[https://b,secret-b] hint: this was the saved cluster b"},
		{"TANDEM_TOKEN=mine", "", false, "[https://a,mine] hint: this was the saved cluster a"},
		{"TANDEM_GATEWAY=https://c", "--use b", false, "[https://b,secret-b] hint: this was the saved cluster b"},
		{"TANDEM_GATEWAY=https://c TANDEM_TOKEN=of-c TANDEM_TOKEN_FILE=/of-c", "--use b", false, "[https://b,secret-b] hint: this was the saved cluster b"},
		// A saved token goes to no other cluster.
		{"", "--gateway https://c", true, "[https://c,]"},
		{"TANDEM_GATEWAY=https://c", "", true, "[https://c,]"},
		{"TANDEM_KEYS=.", "", false, "[,]"},
		{"TANDEM_KEYS=/missing", "--use b", false, "[https://b,secret-b] hint: this was the saved cluster b"},
		{"TANDEM_CLUSTER=nats://c", "", true, "[,]"},
		{"REGISTRAR_ADDR=https://c", "", false, "[,]"},
		// A job prefers its own gateway to the cluster of its node.
		{inJob, "", true, "[http://job,of-job]"},
		{inJob + " TANDEM_CLUSTER=nats://c TANDEM_KEYS=/missing", "", true, "[http://job,of-job]"},
		{inJob + " TANDEM_GATEWAY=https://c", "", false, "[https://c,]"},
		{inJob + " TANDEM_TOKEN=mine", "", false, "[https://a,mine] hint: this was the saved cluster a"},
		{inJob, "--gateway https://c", false, "[https://c,]"},
		{inJob + " TANDEM_GATEWAY=https://c TANDEM_TOKEN=of-c TANDEM_TOKEN_FILE=/of-c", "--use job", false, "[http://job,of-job]"},
		{inJob + " TANDEM_USE=job TANDEM_CLUSTER=nats://c", "", true, "[http://job,of-job]"},
		{inJob + " TANDEM_USE=job REGISTRAR_ADDR=https://c", "", true, "[http://job,of-job]"},
		{inJob + " TANDEM_USE=job TANDEM_GATEWAY=https://c TANDEM_TOKEN=of-c TANDEM_TOKEN_FILE=/of-c", "", false, "[http://job,of-job]"},
		{inJob + " TANDEM_USE=job", "--gateway https://c", false, "[https://c,]"},
		{"TANDEM_JOB_GATEWAY=http://job TANDEM_CLUSTER=nats://c", "", true, "this process has no token of a job hint: in a worker, set $TANDEM_JOB_TOKEN to the token of the job"},
		{"TANDEM_JOB_GATEWAY=http://job", "--use job", false, "this process has no token of a job hint: in a worker, set $TANDEM_JOB_TOKEN to the token of the job"},
		// A job has a login only if its pool or its own code names one.
		{inPool, "", false, noLogin},
		{inPool + " TANDEM_USE=", "", false, noLogin},
		{inPool, "", true, "[nats://local,] hint: this was the local cluster"},
		{inPool + " TANDEM_TOKEN=mine", "", false, "[https://a,mine] hint: this was the saved cluster a"},
		{inPool + " TANDEM_GATEWAY=https://c", "", false, "[https://c,]"},
		{inPool + " TANDEM_KEYS=.", "", false, "[,]"},
		{inPool + " TANDEM_USE=b", "", false, "[https://b,secret-b] hint: this was the saved cluster b"},
		{inPool, "--use b", false, "[https://b,secret-b] hint: this was the saved cluster b"},
		{inPool + " TANDEM_JOB_NO_USE=1", "--use b", false, "--use: the caller of a job cannot choose a login of this machine hint: " + hintCalls},
		{"", "--use b --gateway https://c", false, "both --use and --gateway hint: leave out one of them"},
		{"", "--use c", false, `no saved cluster is called "c" hint: there are: a, b`},
		{"", "--use local", false, "no local cluster runs hint: start one with: node local"},
	} {
		t.Run(tt.variable+" "+tt.args, func(t *testing.T) {
			newHome(t)
			for variable := range strings.FieldsSeq(tt.variable) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			if tt.isLocal {
				withdraw, err := Announce(Local{NATS: "nats://local"})
				if err != nil {
					t.Fatal(err)
				}
				defer withdraw()
			}
			if got := run(t, "ask "+tt.args); got != "error: "+tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestFallback_givesAJobNoTokenOrKeysOfItsMachine(t *testing.T) {
	newHome(t)
	t.Setenv("TANDEM_JOB_NO_LOGIN", "1")
	t.Setenv("TANDEM_TOKEN", " ")
	if got := run(t, "ask"); !strings.Contains(got, "[https://a,]") {
		t.Errorf("with a blank token: got %q", got)
	}
	withdraw, err := Announce(Local{Cluster: Cluster{Gateway: "https://local", Token: "secret"}, Keys: "/missing"})
	if err != nil {
		t.Fatal(err)
	}
	defer withdraw()
	for token, want := range map[string]string{"": "the setting calls", "mine": "[https://local,mine]"} {
		t.Setenv("TANDEM_TOKEN", token)
		if got := run(t, "ask"); !strings.Contains(got, want) {
			t.Errorf("with the token %q: got %q, want %q", token, got, want)
		}
	}
}

func TestLocal_countsOnlyWhileItsCommandRuns(t *testing.T) {
	newHome(t)
	withdraw, err := Announce(Local{NATS: "nats://first"})
	if _, second := Announce(Local{NATS: "nats://second"}); err != nil || !errors.Is(second, ErrAnnounced) {
		t.Fatalf("the first: %v; the second: %v", err, second)
	}
	path, _ := pathOf(localFile)
	left, _ := os.ReadFile(path)
	withdraw()
	if err := os.WriteFile(path, left, 0o600); err != nil { // As after kill -9.
		t.Fatal(err)
	}
	if got := run(t, "ask"); !strings.Contains(got, "https://a") {
		t.Errorf("got %q", got)
	}
}

func TestCommands_keepTokensPrivate(t *testing.T) {
	newHome(t)
	path, _ := pathOf(clustersFile)
	for _, step := range [][2]string{
		{"use c", `error: no saved cluster is called "c"`},
		{"clusters", "a * https://a - b - https://b"},
		{"use b", "the current cluster is b"},
		{"clusters -o json", `"name": "b", "used": true`},
		{"logout", "removed the saved cluster b"},
		{"logout", "error: there is no current cluster"},
		{"ask", "[,]"},
	} {
		if got := run(t, step[0]); !strings.Contains(got, step[1]) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
	text, _ := os.ReadFile(path)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 || bytes.Contains(text, []byte("secret-b")) {
		t.Errorf("the file is %v, %v, with %s", info, err, text)
	}
	for _, damaged := range [][]byte{text[:len(text)/2], bytes.Replace(text, []byte(": 1"), []byte(": 2"), 1)} {
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		err := Save("c", Cluster{})
		if now, _ := os.ReadFile(path); err == nil || !bytes.Equal(now, damaged) || !strings.Contains(run(t, "ask"), path) {
			t.Errorf("a file that cannot be read was replaced or ignored: %v", err)
		}
	}
}
