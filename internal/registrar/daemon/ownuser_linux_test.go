package daemon

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestRegistrar_ownUserOnlyLeavesOthersNoPort(t *testing.T) {
	t.Parallel()
	r, _ := start(t, Config{Name: "r1", OwnUserOnly: true})
	dial(t, r.NATSURL)
	testkit.Eventually(t, "it is ready for its own user", func() bool { return isReady(r) })
	if r.NATSRoute != "" {
		t.Errorf("other NATS servers can link to %s", r.NATSRoute)
	}
	for _, tt := range []struct{ url, send, want string }{
		{r.HTTPURL, "GET /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n", "urn:tandem:other-user"},
		{r.NATSURL, "CONNECT {}\r\n", "Authorization Violation"},
	} {
		_, addr, _ := strings.Cut(tt.url, "://")
		c := testkit.DialAs(t, testkit.OtherUser, addr)
		fmt.Fprint(c, tt.send)
		if got, _ := bufio.NewReader(c).ReadString(0); !strings.Contains(got, tt.want) {
			t.Errorf("at %s, another user gets %q, want %q", tt.url, got, tt.want)
		}
	}
}

// A registrar that has joined could have the NATS of the first link to its own.
func TestRegistrar_ownUserOnlyTakesNoSecondRegistrar(t *testing.T) {
	t.Parallel()
	first, _ := start(t, Config{Name: "r1", OwnUserOnly: true})
	second := startParts(t, Config{Name: "r2", Gossip: anyPort, Join: []string{first.GossipAddr}})
	testkit.Eventually(t, "the second has tried to join", func() bool {
		return strings.Contains(fmt.Sprint(second.discovery.Ready()), "other keys") || len(second.discovery.Status().Members) > 1
	})
	if members := second.discovery.Status().Members; len(members) != 1 {
		t.Errorf("the members are %v, want only r2", members)
	}
}
