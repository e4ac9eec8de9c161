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
	for _, tt := range []struct{ url, send, want string }{
		{r.HTTPURL, "GET /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n", "urn:tandem:other-user"},
		{r.NATSURL, "CONNECT {}\r\n", "Authorization Violation"},
		{r.NATSRoute, "CONNECT {}\r\n", "Authorization Violation"},
		{r.NATSRoute, "PING\r\n", "Authorization Violation"},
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
func TestRegistrar_ownUserOnlyTakesNoRegistrarWithoutItsKey(t *testing.T) {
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

func TestRegistrar_ownUserOnlyLinksToTheOthersOfItsUser(t *testing.T) {
	t.Parallel()
	key := make([]byte, UserKeySize)
	first := startParts(t, Config{Name: "r1", Gossip: anyPort, OwnUserOnly: true, UserKey: key})
	second := startParts(t, Config{Name: "r2", Gossip: anyPort, Join: []string{first.discovery.GossipAddr()}, OwnUserOnly: true, UserKey: key})
	testkit.Eventually(t, "their brokers are linked", func() bool { return second.broker.IsLinked(first.broker.ID()) })
}
