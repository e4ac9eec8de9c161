package transport_test

import (
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/signpost"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

func TestNATS_followsItsSignpost(t *testing.T) {
	t.Parallel()
	first, next := bustest.StartBroker(t, broker.Config{}), bustest.StartBroker(t, broker.Config{})
	retired := testkit.FreePort(t)
	shunned := "nats://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(retired))
	given := first.URL() + "," + shunned
	post := signpost.New(given, signpost.Advice{Use: []string{first.URL(), shunned}})
	bus, err := transport.Dial(signpost.With(testkit.Soon(t), post), transport.DialConfig{URL: given})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	post.Set(signpost.Advice{Use: []string{next.URL()}, Shun: []string{shunned}})
	testkit.Eventually(t, "the address is dropped", func() bool { return !slices.Contains(bus.Pool(), shunned) })
	bustest.StartBroker(t, broker.Config{Port: retired})
	_ = first.Close()
	testkit.Eventually(t, "the bus has a broker that none has named", func() bool { return next.Clients() == 1 && bus.Err() == nil })
}
