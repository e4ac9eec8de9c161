package saved

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// These tests change the environment, so they do not run in parallel.

func newHome(t *testing.T) {
	t.Helper()
	testkit.WithoutSettings(t)
	t.Setenv("REGISTRAR_ADDR", "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, name := range []string{"b", "a"} {
		if err := Save(name, logins.Cluster{Gateway: "https://" + name, Token: "secret-" + name}); err != nil {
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
	gateway := ask.Flags().String("gateway", usertext.Env("TANDEM_GATEWAY"), "")
	join := ask.Flags().String("nats", "", "")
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

func TestFallback_namesTheClusterInErrors(t *testing.T) {
	newHome(t)
	withdraw, err := logins.Announce(logins.Local{Cluster: logins.Cluster{Gateway: "https://local"}, NATS: "nats://local"})
	if err != nil {
		t.Fatal(err)
	}
	defer withdraw()
	t.Setenv("TANDEM_JOB_GATEWAY", "http://job")
	t.Setenv("TANDEM_JOB_TOKEN", "of-job")
	for args, want := range map[string]string{
		"--use local":         "[nats://local,] hint: this was the local cluster",
		"--use b":             "[https://b,secret-b] hint: this was the saved cluster b",
		"--use job":           "[http://job,of-job]",
		"--gateway https://c": "[https://c,]",
	} {
		if got := run(t, "ask "+args); got != "error: "+want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}

func TestFallback_sendsAJobWithATokenToTheGateway(t *testing.T) {
	newHome(t)
	t.Setenv("TANDEM_JOB_NO_LOGIN", "1")
	t.Setenv("TANDEM_TOKEN", "mine")
	withdraw, err := logins.Announce(logins.Local{Cluster: logins.Cluster{Gateway: "https://local", Token: "secret"}, Keys: "/missing"})
	if err != nil {
		t.Fatal(err)
	}
	defer withdraw()
	if got := run(t, "ask"); !strings.Contains(got, "[https://local,mine]") {
		t.Errorf("got %q", got)
	}
}

func TestAnnounce_refusesASecondCluster(t *testing.T) {
	newHome(t)
	withdraw, err := logins.Announce(logins.Local{NATS: "nats://first"})
	if _, second := logins.Announce(logins.Local{NATS: "nats://second"}); err != nil || !errors.Is(second, logins.ErrAnnounced) {
		t.Fatalf("the first: %v; the second: %v", err, second)
	}
	withdraw()
}

func TestUse_namesTheVariableThatOverridesIt(t *testing.T) {
	newHome(t)
	if got := run(t, "use b"); strings.Contains(got, "note:") {
		t.Errorf("without a variable, it prints %q", got)
	}
	t.Setenv(gatewayVar, "https://other")
	if got, want := run(t, "use b"), "while $TANDEM_GATEWAY is set, commands use no saved cluster"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCommands_keepTokensPrivate(t *testing.T) {
	newHome(t)
	path, _ := logins.PathOf(logins.ClustersFile)
	for _, step := range [][2]string{
		{"use c", `error: no saved cluster is called "c"`},
		{"use local", "the local cluster is used whenever it runs"},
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
		err := Save("c", logins.Cluster{})
		if now, _ := os.ReadFile(path); err == nil || !bytes.Equal(now, damaged) || !strings.Contains(run(t, "ask"), path) {
			t.Errorf("a file that cannot be read was replaced or ignored: %v", err)
		}
	}
}

func TestMention_advisesARestoreOnlyIfNoServerAnswers(t *testing.T) {
	t.Parallel()
	refused := &net.OpError{Op: "dial", Err: errors.New("refused")}
	reset := &net.OpError{Op: "read", Err: errors.New("reset")}
	c := choice{name: "a"}
	c.AnyName = true
	for cause, isAdvised := range map[error]bool{
		&client.ConnectionError{Err: refused}:                     true,
		&httpapi.UnreachableError{Err: refused}:                   true,
		&client.ConnectionError{Err: reset, MayHaveArrived: true}: false,
		&client.ConnectionError{Err: errors.New("no gateway")}:    false,
		&httpapi.UnreachableError{Err: reset}:                     false,
		web.Problemf(502, "unreachable", "a node is silent"):      false,
		&runs.SilentError{}:                                       false,
		errors.New("a machine has not confirmed it"):              false,
	} {
		got, _ := errors.AsType[*cli.Error](c.mention(&cobra.Command{}, cli.Errorf(cli.Unreachable, "", "%w", cause)))
		if strings.Contains(got.Hint, "tandem restore") != isAdvised || !strings.Contains(got.Hint, "saved cluster a") {
			t.Errorf("%v has the hint %q", cause, got.Hint)
		}
	}
}

func TestLoginAndLogout_removeTheServersThatClientsHaveLearned(t *testing.T) {
	newHome(t)
	path, _ := logins.PathOf("servers-40de2b01b7cd37f1") // The SHA-256 of the gateway, a newline and the authority begins so.
	for _, change := range []func(){
		func() { _ = Save("c", logins.Cluster{Gateway: "https://a"}) },
		func() { run(t, "logout a") },
	} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		change()
		if _, err := os.Stat(path); err == nil {
			t.Error("the file stays")
		}
	}
}
