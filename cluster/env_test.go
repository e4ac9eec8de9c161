package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// setOnly leaves the test with an empty home, and of Tandem's variables only with the given ones.
func setOnly(t *testing.T, settings ...string) {
	t.Helper()
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "TANDEM_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		t.Setenv("TANDEM_"+name, value)
	}
}

func TestFromEnv_readsEachVariable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	setOnly(t, "CLUSTER=a", "JOIN_TOKEN_FILE="+file, "KEYS=c", "NATS_CREDS=d", "NAME=e", "OWNER=f", "REALM=g", "RING=h", "DIRECT=i", "STATE_DIR=j",
		"LIMITS_CANCEL_GRACE=1s", "LIMITS_LINK_TIMEOUT=2s", "LIMITS_MAX_TASKS=3", "LIMITS_BUFFER=4", "LIMITS_MAX_MESSAGE=1MiB")
	c := cluster.FromEnv()
	got := fmt.Sprint(c.Join, c.Token, c.Keys, c.Credentials, c.Name, c.Owner, c.Realm, c.Ring, c.Direct, c.StateDir,
		c.CancelGrace, c.LinkTimeout, c.MaxTasks, c.Buffer.Size, c.MaxMessage)
	if want := "abcdefghij1s 2s 3 4 1048576"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFromEnv_leavesMistakesToStart(t *testing.T) {
	for setting, want := range map[string]string{
		"LIMITS_BUFFER=-1":         "$TANDEM_LIMITS_BUFFER",
		"LIMITS_CANCEL_GRACE=soon": "like 5s",
		"LIMITS_MAX_MESSAGE=big":   "like 64MiB",
		"JOIN_TOKEN_FILE=secret":   "cannot be read",
		"JOIN_TOKEN=secret":        "set $TANDEM_CLUSTER",
	} {
		setOnly(t, setting)
		_, err := cluster.Start(t.Context(), cluster.FromEnv())
		if !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want ErrMisuse with %q", setting, err, want)
		}
	}
}

func TestFromEnv_findsTheLocalClusterOrFails(t *testing.T) {
	setOnly(t)
	none := cluster.FromEnv()
	if none.Join != "" {
		t.Skip("this machine has a cluster under systemd")
	}
	if _, err := cluster.Start(t.Context(), none); !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "tandem local") {
		t.Errorf("got %v, want ErrUnreachable with a hint", err)
	}
	withdraw, err := logins.Announce(logins.Local{NATS: "a", Keys: "b", Realm: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer withdraw()
	local := cluster.FromEnv()
	if got := local.Join + local.Keys + local.Realm; got != "abc" {
		t.Errorf("got %q, want the settings of the local cluster", got)
	}
	var peer *cluster.Node
	for _, cfg := range []cluster.Config{{}, none, local} { // The program's own choice replaces the result of the search.
		cfg.Peer = peer
		if peer, err = cluster.Start(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		defer peer.Close()
	}
}

func TestStart_refusesWhatDoesNotFitAServer(t *testing.T) {
	t.Parallel()
	addr := testkit.FreeAddr(t)
	server := "https://" + addr
	for i, cfg := range []cluster.Config{
		{Token: "t"},
		{Join: server},
		{Join: server, StateDir: t.TempDir()},
		{Join: server, Token: "t", Keys: "k"},
		{Join: server, Token: "t", Realm: "r"},
		{Join: server, Token: "t", Credentials: "c"},
		{Join: "nats://" + addr, Token: "t"},
		{Join: "https://", Token: "t"},
	} {
		if _, err := cluster.Start(t.Context(), cfg); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("config %d: got %v, want ErrMisuse", i, err)
		}
	}
}
