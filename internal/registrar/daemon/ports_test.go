package daemon

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// Among three registrars with open ports, a node without NATS is the only problem. A node that is not
// registered but listens to its peers, as while it closes, is none.
func TestReach_namesANodeWithoutNATS(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	ready, _ := trio(t)
	id := identity.New()
	ring, err := discovery.JoinRing(discovery.RingConfig{
		GossipConfig: discovery.GossipConfig{Seeds: []string{ready[0].RingAddr}}, ID: id, Name: "deaf", Role: discovery.RoleNode,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ring.Close(context.Background()) })
	c, err := httpapi.NewClient(ready[0].HTTPURL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	testkit.Eventually(t, "the node is named", func() bool {
		r, _ := c.Reach(t.Context())
		if !slices.Equal(finding.Texts(r.Findings), r.Problems) {
			t.Fatalf("the findings are %+v, want one for each of %q", r.Findings, r.Problems)
		}
		isNamed := len(r.Findings) == 1 && r.Findings[0].Code == finding.NoNATS && r.Findings[0].Subject == "node deaf on 127.0.0.1"
		return isNamed && strings.HasPrefix(r.Problems[0], "node deaf on 127.0.0.1 runs, but does not reach NATS")
	})
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: ready[1].NATSURL})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	port, err := transport.Listen(bus, "", id, struct{ transport.Receiver }{}) // Nothing is sent to it.
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	testkit.Eventually(t, "there is no problem", func() bool {
		r, err := c.Reach(t.Context())
		return err == nil && len(r.Problems) == 0
	})
}

func TestToProbe_deadGuestsDoNotHideOneThatRuns(t *testing.T) {
	t.Parallel()
	silent := make([]discovery.RingMember, 3*maxSilent)
	for i := range silent {
		silent[i].ID = identity.New()
	}
	last := silent[len(silent)-1]
	if got := toProbe(silent, func(id identity.UUID, _ string) bool { return id == last.ID }); len(got) != 1 || got[0] != last {
		t.Errorf("got %v, want only the node that answers", got)
	}
	if got := toProbe(silent, func(identity.UUID, string) bool { return true }); len(got) != maxSilent {
		t.Errorf("got %d nodes, want %d", len(got), maxSilent)
	}
}
