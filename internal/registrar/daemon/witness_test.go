package daemon

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

func TestWitness_needsAPortThatHasAnswered(t *testing.T) {
	t.Parallel()
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	ids, ports := make(map[string]identity.UUID), make(map[string]net.Listener)
	watched := make(map[identity.UUID]string)
	for _, name := range []string{"frozen", "dead", "replaced", "dead guest", "dead outsider", "guest out of reach", "without a port"} {
		ids[name], ports[name] = identity.New(), listen()
		watched[ids[name]] = ""
	}
	watched[ids["dead outsider"]] = ports["dead outsider"].Addr().String()
	member := func(name string) discovery.RingMember {
		return discovery.RingMember{ID: ids[name], Addr: ports[name].Addr().String()}
	}
	guest := func(name string) discovery.NodeRecord {
		return discovery.NodeRecord{Node: identity.NodeID{UUID: ids[name]}, GuestAddr: ports[name].Addr().String(), State: discovery.StateUp}
	}
	dir := t.TempDir()
	watch := func(members []discovery.RingMember, nodes ...discovery.NodeRecord) *witness {
		w := &witness{
			members: func() []discovery.RingMember { return members }, nodes: func() []discovery.NodeRecord { return nodes },
			ping: func(id identity.UUID, _ string) bool { return id != ids["guest out of reach"] }, log: slog.New(slog.DiscardHandler),
		}
		w.load(dir)
		w.Watch(watched)
		return w
	}
	watch([]discovery.RingMember{member("frozen"), member("dead"), member("replaced")}, guest("dead guest"), guest("guest out of reach"))
	for _, name := range []string{"dead", "dead guest", "dead outsider", "guest out of reach", "without a port"} {
		_ = ports[name].Close()
	}
	w := watch([]discovery.RingMember{{ID: identity.New(), Addr: ports["replaced"].Addr().String()}}) // After a restart.
	for name, id := range ids {
		if got, want := w.HasEnded(t.Context(), id), strings.HasPrefix(name, "dead") || name == "replaced"; got != want {
			t.Errorf("%s: it has ended: %t", name, got)
		}
	}
}
