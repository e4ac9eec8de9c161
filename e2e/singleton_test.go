//go:build unix

package e2e_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// awaitAdditions waits until the counter has gone on for a while.
func (s *fencedStore) awaitAdditions(t *testing.T) {
	t.Helper()
	before, _ := s.state()
	testkit.Eventually(t, "additions to the counter", func() bool {
		value, _ := s.state()
		return value >= before+20
	})
}

// Three registrars and then all nodes are replaced one after the other, with keys, while each node calls a singleton.
// No call fails. The test mostly waits, because registrars grant no new name for 13 seconds after their start.
func TestLongSingleton_rollingRestartFailsNoCall(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	store, dir := newFencedStore(t), filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	token, err := keys.AddToken(dir, "operator", keys.Observe, keys.Admin) // Only admins see why a holder has ended.
	if err != nil {
		t.Fatal(err)
	}
	gossip := []string{testkit.FreeAddr(t), testkit.FreeAddr(t), testkit.FreeAddr(t)}
	flags := func(i int) []string {
		return []string{"--name", fmt.Sprint("r", i), "--keys", dir, "--voters", "3", "--join", strings.Join(gossip, ",")}
	}
	var registrars []*registrar
	var join []string
	for i := range gossip {
		r := serve(t, append(flags(i), "--gossip", gossip[i], "--http", testkit.FreeAddr(t), "--nats-listen", testkit.FreeAddr(t))...)
		registrars, join = append(registrars, r), append(join, r.NATS)
	}
	for _, r := range registrars {
		testkit.Eventually(t, "readiness of a registrar", r.isReady)
	}
	var nodes []*program // In the order of their starts.
	startNode := func() {
		p := start(t, nil, "peer", "--name", fmt.Sprint("node-", len(nodes)), "--join", strings.Join(join, ","), "--keys", dir, "--counter", store.path)
		p.prints(1, "^ready$")
		nodes = append(nodes, p)
	}
	startNode()
	store.awaitAdditions(t) // The first node has the name, so it will have to hand it over.
	startNode()
	startNode()

	for i, r := range registrars {
		r.stop(syscall.SIGTERM)
		registrars[i] = r.again(flags(i)...)
		testkit.Eventually(t, "readiness of a registrar", registrars[i].isReady)
		store.awaitAdditions(t)
	}
	for i, p := range slices.Clone(nodes) {
		if code := p.stop(syscall.SIGTERM); code != 0 {
			t.Errorf("node %d: exit code %d", i, code)
		}
		startNode()
		store.awaitAdditions(t)
	}

	env := []string{"TANDEM_TOKEN=" + token, "REGISTRAR_ADDR=" + registrars[0].HTTP}
	for _, command := range [][]string{{"registrar", "list", "--leases"}, {"registrar", "list", "counter"}, {"node", "explain", "counter"}} {
		askUntil(t, fmt.Sprint("the holders in ", command), func() bool {
			out, notes, _ := run(t, env, command[0], command[1:]...)
			return strings.Count(out+notes, "node-") >= 2 && strings.Contains(out+notes, "its node was drained")
		})
	}
	for _, p := range nodes[3:] { // No node may see another one die, or it would report a failed call.
		p.signal(syscall.SIGSTOP)
	}
	for _, p := range nodes[3:] {
		p.stop(syscall.SIGKILL)
	}
	for _, p := range nodes {
		<-p.eof
	}
	for _, failure := range store.verify(t, nodes) {
		t.Error(failure)
	}
}
