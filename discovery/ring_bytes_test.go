package discovery

import (
	"flag"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A meter counts the bytes that a member sends, and over its streams also those
// that the other side sends back.
type meter struct {
	memberlist.NodeAwareTransport
	packets, streams atomic.Int64
}

func (m *meter) WriteTo(b []byte, addr string) (time.Time, error) {
	m.packets.Add(int64(len(b)))
	return m.NodeAwareTransport.WriteTo(b, addr)
}

func (m *meter) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	m.packets.Add(int64(len(b)))
	return m.NodeAwareTransport.WriteToAddress(b, a)
}

func (m *meter) DialTimeout(addr string, d time.Duration) (net.Conn, error) {
	return m.metered(m.NodeAwareTransport.DialTimeout(addr, d))
}

func (m *meter) DialAddressTimeout(a memberlist.Address, d time.Duration) (net.Conn, error) {
	return m.metered(m.NodeAwareTransport.DialAddressTimeout(a, d))
}

func (m *meter) metered(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return meteredConn{c, m}, nil
}

type meteredConn struct {
	net.Conn
	meter *meter
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.meter.streams.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.meter.streams.Add(int64(n))
	return n, err
}

// ringMembers is how many members the large rings of the tests have: 200 take a
// minute of processor time.
var ringMembers = flag.Int("ring-members", 40, "members of the large rings of the tests")

// What a member of the membership sends when nothing happens does not grow with the
// ring: probes and their answers, and no states.
func TestRing_bytesPerMemberAreConstant(t *testing.T) {
	var least float64
	for _, n := range []int{5, *ringMembers} {
		sim.Bubble(t, func(t *testing.T) {
			packets, streams := quietTraffic(t, n)
			t.Logf("%d members: each sends %.0f bytes/s in packets and %.0f in streams", n, packets, streams)
			if least == 0 {
				least = packets + streams
			}
			if packets+streams > 1.1*least {
				t.Errorf("with %d members each sends %.0f bytes/s, with 5 it is %.0f", n, packets+streams, least)
			}
		})
	}
}

// quietTraffic returns how many bytes each of n members sends in a second when all
// know each other.
func quietTraffic(t *testing.T, n int) (packets, streams float64) {
	t.Helper()
	var nw sim.Gossip
	var meters []*meter
	var seeds []string
	var all []*Ring
	for range n {
		m := &meter{NodeAwareTransport: nw.Join()}
		r := memberOver(t, m, RingConfig{Name: "n", Role: RoleNode, GossipConfig: GossipConfig{Seeds: seeds}})
		if len(seeds) < 3 {
			seeds = append(seeds, r.Addr())
		}
		meters, all = append(meters, m), append(all, r)
		time.Sleep(20 * time.Millisecond)
	}
	untilAllKnow(t, all, n, time.Minute)
	wait(30 * time.Second) // What the joins have stirred up.
	for _, m := range meters {
		m.packets.Store(0)
		m.streams.Store(0)
	}
	const span = 2 * time.Minute
	wait(span)
	for _, m := range meters {
		packets += float64(m.packets.Load()) / float64(n) / span.Seconds()
		streams += float64(m.streams.Load()) / float64(n) / span.Seconds()
	}
	return packets, streams
}

// What a registrar tells the others when nothing happens grows with the nodes, by the
// few bytes that say how far the log of each is.
func TestGossip_bytesPerNodeAreConstant(t *testing.T) {
	var least float64
	for _, n := range []int{5, *ringMembers} {
		inBubble(t, func(w *world) {
			var nw sim.Gossip
			m := &meter{NodeAwareTransport: nw.Join()}
			a := w.registrar(&GossipConfig{transport: m})
			for range 2 {
				w.registrar(&GossipConfig{Seeds: []string{a.GossipAddr()}, transport: nw.Join()})
			}
			for range n {
				w.node("n").register("bob")
			}
			wait(time.Minute)
			m.packets.Store(0)
			m.streams.Store(0)
			const span = 5 * time.Minute
			wait(span)
			packets, streams := float64(m.packets.Load())/span.Seconds(), float64(m.streams.Load())/span.Seconds()
			t.Logf("%d nodes: a registrar sends %.0f bytes/s in packets and exchanges %.0f in streams, %.0f for each node",
				n, packets, streams, streams/float64(n))
			if each := streams / float64(n); least == 0 {
				least = each
			} else if each > least {
				t.Errorf("of %d nodes each takes %.0f bytes/s, of 5 %.0f", n, each, least)
			}
		})
	}
}

// untilAllKnow waits until each ring has exactly n members.
func untilAllKnow(t *testing.T, all []*Ring, n int, timeout time.Duration) {
	t.Helper()
	until(t, timeout, func() (wrong string) {
		others := 0
		for _, r := range all {
			if int(r.alive.Load()) != n {
				others++
			}
		}
		if others > 0 {
			wrong = fmt.Sprintf("%d of %d members do not see %d", others, len(all), n)
		}
		return wrong
	})
}

// until waits until nothing is wrong, and returns how long that took.
func until(t *testing.T, timeout time.Duration, wrong func() string) time.Duration {
	t.Helper()
	for began := time.Now(); ; wait(100 * time.Millisecond) {
		why, took := wrong(), time.Since(began)
		if why == "" {
			return took
		}
		if took > timeout {
			t.Fatalf("after %v: %s", timeout, why)
		}
	}
}
