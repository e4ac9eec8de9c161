package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A host is what a client finds at an address.
type host struct {
	refusesFor time.Duration // From the loss on.
	trip       time.Duration // Until it has accepted.
	isFrozen   bool          // It accepts, and says nothing.
}

var (
	dropping  = host{trip: time.Hour}
	rejecting = host{refusesFor: time.Hour}
)

type connTo struct {
	net.Conn
	addr string
}

func (c connTo) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.addr))
}

// The addresses in the order in which nats.go dials them after it has lost the given one.
var pool = [3]string{"192.0.2.1:4222", "192.0.2.2:4222", "192.0.2.9:4222"}

// afterLoss returns a redialer that has lost the last address of pool, in a network that exists only in memory.
func afterLoss(hosts [3]host) *redialer {
	url, began := "nats://"+pool[2], time.Now()
	d := newRedialer(DialConfig{URL: url}, newBrokers(url))
	d.brokers.learn(began, []string{"nats://" + pool[0], "nats://" + pool[1]})
	d.dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		h := map[string]host{pool[0]: hosts[0], pool[1]: hosts[1], pool[2]: hosts[2]}[addr]
		if time.Since(began) < h.refusesFor {
			return nil, syscall.ECONNREFUSED
		}
		select {
		case <-time.After(h.trip):
		case <-time.After(connectTimeout):
			return nil, os.ErrDeadlineExceeded
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		client, server := net.Pipe()
		if !h.isFrozen {
			go func() { _, _ = io.WriteString(server, "INFO"); _ = server.Close() }()
		}
		return connTo{client, addr}, nil
	}
	d.connected(pool[2])
	return d
}

// round dials as nats.go does, and returns the first address that greets.
func round(d *redialer) string {
	for i, addr := range pool {
		if i == len(pool)-1 {
			d.endRound()
		}
		if conn, err := d.Dial("tcp", addr); err == nil {
			_ = conn.SetDeadline(time.Now().Add(loginTimeout))
			greeting, _ := io.ReadAll(conn)
			_ = conn.Close()
			if string(greeting) == "INFO" {
				return addr
			}
		}
	}
	return ""
}

func TestRedialer_findsABrokerThatWorks(t *testing.T) {
	const far = 300 * time.Millisecond
	for name, c := range map[string]struct {
		hosts  [3]host
		want   int
		within time.Duration // Of virtual time.
	}{
		"a balancer, and addresses that drop":      {[3]host{dropping, dropping, {}}, 2, headStart},
		"a balancer, and addresses that reject":    {[3]host{rejecting, rejecting, {}}, 2, 0},
		"a balancer, and one of each":              {[3]host{rejecting, dropping, {}}, 2, headStart},
		"a balancer, and a proxy that accepts all": {[3]host{{isFrozen: true}, {isFrozen: true}, {}}, 2, headStart},
		"a balancer that is late":                  {[3]host{dropping, dropping, {refusesFor: far}}, 2, far + rivalPause},
		"a balancer that is far away":              {[3]host{dropping, dropping, {trip: far}}, 2, headStart + 2*far},
		"the given broker has stopped":             {[3]host{{}, {}, rejecting}, 0, 0},
		"the given broker and another are gone":    {[3]host{dropping, {}, dropping}, 1, headStart},
		"the given broker is frozen":               {[3]host{{trip: far}, {trip: far}, {isFrozen: true}}, 0, far},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				if got := round(afterLoss(c.hosts)); got != pool[c.want] || time.Since(began) > c.within {
					t.Errorf("connected to %q after %v, want %s within %v", got, time.Since(began), pool[c.want], c.within)
				}
			})
		})
	}
}

func TestRedialer_skipsTheLostBrokerForOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := afterLoss([3]host{rejecting, rejecting, rejecting})
		want := func(addr string, want error) {
			t.Helper()
			if _, err := d.Dial("tcp", addr); !errors.Is(err, want) {
				t.Errorf("Dial(%s) = %v, want %v", addr, err, want)
			}
		}
		want(pool[2], errSkipped)
		want(pool[0], syscall.ECONNREFUSED)
		d.endRound()
		want(pool[2], syscall.ECONNREFUSED)
	})
}

// A near broker may greet and then reject the login.
func TestRedialer_passesOverADistantBrokerOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := afterLoss([3]host{{trip: 300 * time.Millisecond}, {}, rejecting})
		for i, want := range []string{pool[1], pool[0]} {
			if got := round(d); got != want {
				t.Errorf("attempt %d connects to %q, want %s", i, got, want)
			}
		}
	})
}

// A balancer may lead every further connection to the broker that has stopped.
func TestRedialer_usesTheConnectionThatHasWon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := afterLoss([3]host{dropping, dropping, {}})
		dial, hasAnswered := d.dial, false
		d.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == pool[2] {
				if hasAnswered {
					return nil, syscall.ECONNREFUSED
				}
				hasAnswered = true
			}
			return dial(ctx, network, addr)
		}
		if got := round(d); got != pool[2] {
			t.Errorf("connected to %q, want %s", got, pool[2])
		}
	})
}

func TestRedialer_closesAWinnerThatIsNotDialedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := afterLoss([3]host{dropping, {}, rejecting})
		if _, err := d.Dial("tcp", pool[0]); !errors.Is(err, errSkipped) {
			t.Fatal(err)
		}
		time.Sleep(2 * spareTime)
		if _, err := io.ReadAll(d.spare.conn); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("reading the winner's connection: %v", err)
		}
		if got := round(d); got != pool[1] {
			t.Errorf("connected to %q, want %s", got, pool[1])
		}
	})
}
