//go:build unix

package e2e_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The steps of "Change servers safely" in docs/servers.md end no term. The test mostly waits for registrars to settle.
func TestLongSingleton_outlastsChangesOfTheRegistrars(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	store, first := newFencedStore(t), serve(t, "--name", "r1", "--nats-listen", testkit.FreeAddr(t))
	nats := []string{testkit.FreeAddr(t), testkit.FreeAddr(t), testkit.FreeAddr(t)}
	node := start(t, nil, "peer", "--name", "n", "--join", first.NATS+",nats://"+strings.Join(nats, ",nats://"), "--counter", store.path)
	node.prints(1, "^ready$")
	store.awaitAdditions(t)
	add := func(name, listen string, other *registrar) *registrar {
		r := serve(t, "--name", name, "--voters", "3", "--join", other.Gossip, "--nats-listen", listen)
		askUntil(t, name+" has granted the name", func() bool {
			out, _, _ := run(t, []string{"REGISTRAR_ADDR=" + r.HTTP}, "registrar", "list", "--leases")
			return strings.Contains(out, "counter")
		})
		return r
	}
	reports := func(r *registrar, problem string) {
		t.Helper()
		askUntil(t, "registrar check reports "+problem, func() bool {
			out, _, code := run(t, []string{"REGISTRAR_ADDR=" + r.HTTP}, "registrar", "check", "--strict")
			return (code == 0) == (problem == "") && strings.Contains(out, problem)
		})
		store.awaitAdditions(t)
	}

	second := add("r2", nats[0], first)
	third := add("r3", nats[1], first)
	reports(third, "r1 does not know how many registrars vote")
	fourth := add("r4", nats[2], second)
	reports(fourth, "4 registrars run")
	first.stop(syscall.SIGTERM)
	reports(fourth, "")

	second.stop(syscall.SIGKILL)
	reports(fourth, "start r2 again")
	add("r2", nats[0], third)
	reports(fourth, "")
	if _, terms := store.state(); terms != 1 {
		t.Errorf("%d terms, want 1", terms)
	}
}
