package pool

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

func TestHiding_leavesJobsWhatTheirPoolNames(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	err := logins.Update(func(all *logins.Saved) error {
		for _, name := range []string{"env", "slot", "flag", "joined", "other"} {
			all.Clusters[name] = logins.Cluster{Gateway: "https://" + name, Token: "token-of-" + name}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TANDEM_TOKEN_FILE", "/of/the/node")
	dir := t.TempDir()
	c := Config{
		Command: []string{"tandem", "--use", "flag", "--use=joined", "other"}, Dir: dir, Secrets: secrets.New(),
		Env:   map[string]string{"TANDEM_USE": "env", "TANDEM_KEYS": "keys", "TANDEM_TOKEN_FILE": "token"},
		Slots: []map[string]string{{}, {"TANDEM_USE": "slot"}},
	}
	defer c.Secrets.Close()
	h := c.hiding()
	if !slices.Contains(h.Lent, filepath.Join(dir, "keys")) || !slices.Contains(h.Shown, filepath.Join(dir, "token")) {
		t.Errorf("lent are %q, and shown %q", h.Lent, h.Shown)
	}
	inheriting := Config{Command: c.Command, Inherit: []string{"TANDEM_TOKEN_FILE"}, Secrets: c.Secrets}
	if slices.Contains(h.Shown, "/of/the/node") || !slices.Contains(inheriting.hiding().Shown, "/of/the/node") {
		t.Error("the node's token file is not shown to exactly the jobs that inherit its variable")
	}
	seen := string(h.StandIn.Files()[logins.ClustersFile])
	for text, want := range map[string]bool{
		"token-of-env": true, "token-of-slot": true, "token-of-flag": true, "token-of-joined": true, "token-of-other": false, "https://other": true,
	} {
		if strings.Contains(seen, text) != want {
			t.Errorf("jobs see %s, want %s there: %t", seen, text, want)
		}
	}
}
