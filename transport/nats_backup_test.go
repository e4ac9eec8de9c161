package transport_test

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// A backup connection has the same settings for TLS as the primary one.
func TestNATS_backupReplacesASilentConnection(t *testing.T) {
	for _, scheme := range []string{"nats", "tls"} {
		t.Run(scheme, func(t *testing.T) {
			checkLeaks(t)
			cert, roots := certificateFor(t, "localhost")
			server := startBroker(t, broker.Config{TLS: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}})
			url := func(addr string) string { return scheme + "://" + strings.Replace(addr, "127.0.0.1", "localhost", 1) }
			var log testkit.Log
			join := func(urls string) *end {
				bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: urls, Certificates: certificates{roots: roots}, Logger: log.Logger()})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = bus.Close() })
				return listen(t, bus)
			}
			first, second := testkit.NewProxy(t, server.Addr()), testkit.NewProxy(t, server.Addr())
			second.Stall() // So the bus connects by the first.
			a, b := join(url(first.Addr)+","+url(second.Addr)), join(url(server.Addr()))
			second.Cut()
			first.Stall()
			defer first.Close()
			exchange(t, a, b, 100, func(int) {})
			if want := `"backup connection opened" url=` + url(second.Addr); !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %s:\n%s", want, log.String())
			}
		})
	}
}

func TestDirect_outlastsAMoveToAnotherBroker(t *testing.T) {
	checkLeaks(t)
	server := startBroker(t, broker.Config{})
	c := &portPair{T: t}
	for i := range c.ends {
		bus := dial(t, server.URL())
		t.Cleanup(func() { _ = bus.Close() })
		c.ends[i] = listen(t, bus)
	}
	c.open(nil)
	c.talk("a direct connection", c.hasDirectConn)
	_ = server.Close()
	a, b := c.ends[0], c.ends[1]
	eventually(t, "the loss of the broker", func() bool { return a.bus.Err() != nil })
	send(t, a, b, transport.Control, "still here")
	expect(t, b, a, transport.Control, "still here")
	eventually(t, "the end of the direct connection, as the broker stays away", func() bool {
		_, _ = a.Beat(b.id, []byte("beat"))
		a.Wake()
		return len(a.Direct()) == 0
	})
}
