package daemon

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/external"
	"github.com/tandem-actors/tandem/transport"
)

// The permissions that the documentation gives for a NATS of others are enough, and
// nodes have not those of registrars.
func TestTemplate_ofTheDocumentationSuffices(t *testing.T) {
	config, err := os.ReadFile("../../../deploy/nats.conf")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("REGISTRAR_PASSWORD", "one")
	t.Setenv("NODE_PASSWORD", "two")
	s := external.Start(t, string(config), nil)
	as := func(user string) string { return strings.Replace(s.ClientURL(), "nats://", "nats://"+user+"@", 1) }
	dir := newKeys(t)
	r, _ := start(t, Config{NATS: as("registrar:one"), Keys: dir})
	if r.NATSURL != s.ClientURL() { // It is printed, and stands in a file for all.
		t.Errorf("NATSURL = %s, want %s, without a password", r.NATSURL, s.ClientURL())
	}
	one := node(t, cluster.Config{Name: "one", Join: as("node:two"), Keys: dir})
	two := node(t, cluster.Config{Name: "two", Join: as("node:two"), Keys: dir})
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	wantUse(ctx, t, one, two)
	for _, n := range []*cluster.Node{one, two} {
		if err := n.Err(); err != nil {
			t.Errorf("%v: %v", n.ID(), err)
		}
	}
	testkit.Eventually(t, "the registrar is ready", func() bool {
		status, text := readyz(t, r)
		return status == http.StatusOK || strings.Contains(text, "denies")
	})
	if status, text := readyz(t, r); status != http.StatusOK {
		t.Errorf("the registrar: %s", text)
	}
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: as("registrar:one")})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	testkit.Eventually(t, "the server says which others it is linked to", func() bool {
		_, err := bus.Request(ctx, "$SYS.REQ.SERVER.PING.ROUTEZ", nil)
		return err == nil
	})
	testkit.Eventually(t, "the server reports connections that end", func() bool {
		_, err := bus.Disconnects(func(string) {})
		return err == nil
	})
	if _, err := cluster.Start(ctx, cluster.Config{Join: as("node:wrong"), Keys: dir}); err == nil || !strings.Contains(err.Error(), "not those of the cluster") {
		t.Errorf("a wrong password: %v", err)
	}
}
