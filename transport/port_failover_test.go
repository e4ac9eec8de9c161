package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// The defaults of package cluster.
const (
	testHeartbeat = 500 * time.Millisecond
	testSilence   = 2500 * time.Millisecond
	testRefusal   = 375 * time.Millisecond
)

// A mesh simulates three brokers with routes between them. Its primary connections never reconnect, which is
// the worst case. Broker 2 is the one that fails.
type mesh struct {
	t        *testing.T
	backends [3]*Memory // by broker; the same one, unless the brokers have dropped their routes

	mu    sync.Mutex // guards all below
	conns []*meshConn
	cut   []string // the nodes and brokers that broker 2 is cut off from
	dials int
}

// A meshConn is a connection of a node to a broker.
type meshConn struct {
	*MemoryBus
	failoverHook
	mesh   *mesh
	node   string
	broker int
	isDead bool // a firewall has dropped it
}

func newMesh(t *testing.T) *mesh {
	backend := NewMemory()
	return &mesh{t: t, backends: [3]*Memory{backend, backend, backend}}
}

func (m *mesh) connect(node string, broker int) *meshConn {
	c := &meshConn{MemoryBus: m.backends[broker].Attach(), mesh: m, node: node, broker: broker}
	c.failoverHook = newFailoverHook(c)
	m.change(func() { m.conns = append(m.conns, c) })
	return c
}

// change calls f, and then cuts or heals the path between every two connections.
func (m *mesh) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
	works := func(c *meshConn) bool { return !c.isDead && (c.broker != 2 || !slices.Contains(m.cut, c.node)) }
	for _, from := range m.conns {
		for _, to := range m.conns {
			isRouted := (from.broker == 2) == (to.broker == 2) || !slices.Contains(m.cut, strconv.Itoa(min(from.broker, to.broker)))
			switch backend := m.backends[from.broker]; {
			case backend != m.backends[to.broker]:
			case works(from) && works(to) && isRouted:
				backend.Heal(from.MemoryBus, to.MemoryBus)
			default:
				backend.Cut(from.MemoryBus, to.MemoryBus)
			}
		}
	}
}

// open returns how many connections are open, and how many backups were dialed.
func (m *mesh) open() (open, dials int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.conns {
		if c.Err() == nil {
			open++
		}
	}
	return open, m.dials
}

func (*meshConn) IsMoving(Bus) bool { return false }

func (*meshConn) BrokerAddrs() []string { return []string{"0", "1", "2", "alias of 1"} }

func (c *meshConn) DialBackup(ctx context.Context, addr string) (Bus, string, error) {
	broker := int(addr[len(addr)-1] - '0')
	c.mesh.mu.Lock()
	c.mesh.dials++
	isCut := broker == 2 && slices.Contains(c.mesh.cut, c.node)
	c.mesh.mu.Unlock()
	takes := 50 * time.Millisecond
	if isCut {
		takes = 2200 * time.Millisecond // The login timeout of natsbus.
	}
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		return nil, "", ctx.Err()
	}
	if isCut {
		return nil, "", context.DeadlineExceeded
	}
	return c.mesh.connect(c.node, broker), strconv.Itoa(broker), nil
}

// A meshNode sends counters in both classes, checks those that it receives, and watches its peer as
// package cluster does.
type meshNode struct {
	*Port
	t       *testing.T
	conn    *meshConn
	id      identity.UUID
	began   time.Time
	sent    uint64
	mu      sync.Mutex // guards all below
	got     [2]uint64
	refused time.Time
}

func (m *mesh) start(name string, broker int) *meshNode {
	n := &meshNode{t: m.t, conn: m.connect(name, broker), id: identity.New(), began: time.Now()}
	var err error
	if n.Port, err = Listen(n.conn, "r", n.id, n); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _, _ = n.Close(), n.conn.Close() })
	return n
}

func (n *meshNode) Receive(_ identity.UUID, class Class, frame []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.got[class]++; binary.BigEndian.Uint64(frame) != n.got[class] {
		n.t.Errorf("%s got frame %x, want %d", n.conn.node, frame, n.got[class])
	}
}

func (n *meshNode) Unreachable(identity.UUID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.refused.IsZero() {
		n.refused = time.Now()
	}
}

func (n *meshNode) Lost(_ identity.UUID, err error) {
	n.t.Errorf("%s lost the link: %v", n.conn.node, err)
}

func (n *meshNode) beat(to *meshNode) {
	n.sent++
	for _, class := range []Class{Control, Data} {
		if err := n.Send(n.t.Context(), to.id, class, binary.BigEndian.AppendUint64(nil, n.sent)); err != nil {
			n.t.Fatal(err)
		}
	}
}

func (n *meshNode) watch(peer *meshNode) {
	heard := later(n.began, n.Acknowledged(peer.id))
	n.mu.Lock()
	defer n.mu.Unlock()
	if !heard.Before(n.refused) { // In virtual time, both may be at the same moment.
		n.refused = time.Time{}
	}
	if time.Since(heard) >= testSilence || !n.refused.IsZero() && time.Since(n.refused) >= testRefusal {
		n.t.Fatalf("after %v, %s gives up: last heard %v ago, refused since %v", time.Since(n.began), n.conn.node, time.Since(heard), n.refused)
	}
}

// talk lets two nodes exchange heartbeats for a time, those of b later by shift.
func talk(a, b *meshNode, shift, d time.Duration) {
	const step = 25 * time.Millisecond
	for at := time.Duration(0); at < d; at += step {
		if at%testHeartbeat == 0 {
			a.beat(b)
		}
		if at%testHeartbeat == shift {
			b.beat(a)
		}
		time.Sleep(step)
		synctest.Wait()
		a.watch(b)
		b.watch(a)
	}
}

// wantDelivered checks that all frames arrive.
func wantDelivered(t *testing.T, a, b *meshNode) {
	t.Helper()
	time.Sleep(testSilence)
	synctest.Wait()
	if a.got != [2]uint64{b.sent, b.sent} || b.got != [2]uint64{a.sent, a.sent} {
		t.Errorf("a got %v of %d frames, and b %v of %d", a.got, b.sent, b.got, a.sent)
	}
}

// everyPosition runs f in virtual time with the nodes a and b on every pair of a good and the failing broker,
// and with heartbeats that cross and that do not.
func everyPosition(t *testing.T, name string, f func(t *testing.T, brokerA, brokerB int, shift time.Duration)) {
	t.Helper()
	for _, at := range [][2]int{{0, 1}, {0, 2}, {2, 2}} {
		for _, shift := range []time.Duration{0, 225 * time.Millisecond} {
			t.Run(fmt.Sprint(name, at, shift), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { f(t, at[0], at[1], shift) })
			})
		}
	}
}

func TestPort_survivesEveryCutOfOneBroker(t *testing.T) {
	slow(t, "simulates 96 clusters")
	for set := range 1 << 4 {
		var cut []string
		for i, name := range []string{"a", "b", "0", "1"} {
			if set&(1<<i) != 0 {
				cut = append(cut, name)
			}
		}
		everyPosition(t, fmt.Sprint(cut), func(t *testing.T, brokerA, brokerB int, shift time.Duration) {
			m := newMesh(t)
			a, b := m.start("a", brokerA), m.start("b", brokerB)
			talk(a, b, shift, 2*time.Second)
			m.change(func() { m.cut = cut })
			talk(a, b, shift, 3*failoverIdle/2)
			wantDelivered(t, a, b)
		})
	}
}

func TestPort_survivesDroppedConnections(t *testing.T) {
	for _, nodes := range [][]string{{"a"}, {"b"}, {"a", "b"}} {
		everyPosition(t, fmt.Sprint(nodes), func(t *testing.T, brokerA, brokerB int, shift time.Duration) {
			m := newMesh(t)
			a, b := m.start("a", brokerA), m.start("b", brokerB)
			talk(a, b, shift, 2*time.Second)
			m.change(func() {
				for _, c := range m.conns {
					c.isDead = slices.Contains(nodes, c.node)
				}
			})
			talk(a, b, shift, 5*time.Second)
			wantDelivered(t, a, b)
		})
	}
}

// A broker without routes reports that the peer has no subscription, which ends a link much sooner than silence.
func TestPort_findsAPeerAtABrokerWithoutRoutes(t *testing.T) {
	everyPosition(t, "", func(t *testing.T, brokerA, brokerB int, shift time.Duration) {
		m := newMesh(t)
		m.backends[2] = NewMemory()
		a, b := m.start("a", brokerA), m.start("b", brokerB)
		talk(a, b, shift, 3*failoverIdle/2)
		wantDelivered(t, a, b)
	})
}

func TestPort_survivesTheLossOfABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		a, b := m.start("a", 0), m.start("b", 2)
		m.change(func() { m.cut = []string{"a", "b", "0", "1"} })
		for range 3 {
			talk(a, b, 0, 4*time.Second)
			b.Port.mu.Lock()
			via := b.table.peers[a.id].failover.via
			b.Port.mu.Unlock()
			_ = via.Close()
		}
		wantDelivered(t, a, b)
	})
}

func TestPort_hasBackupsOnlyWhileItNeedsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		a, b := m.start("a", 0), m.start("b", 2)
		talk(a, b, 0, 10*time.Second)
		if _, dials := m.open(); dials != 0 {
			t.Errorf("%d backups were dialed for a link that works", dials)
		}
		m.change(func() { m.cut = []string{"0"} })
		talk(a, b, 0, 5*time.Second)
		if open, _ := m.open(); open != 2+2*3 {
			t.Errorf("%d connections are open, want two primary ones and one backup for each node and broker", open)
		}
		m.change(func() { m.cut = nil })
		talk(a, b, 0, backupIdle+5*time.Second)
		if open, _ := m.open(); open != 2 {
			t.Errorf("%d connections are open after the cut has healed, want 2", open)
		}

		m.change(func() { m.cut = []string{"b"} })
		talk(a, b, 0, 5*time.Second)
		time.Sleep(failoverIdle + backupIdle + 5*time.Second)
		if open, _ := m.open(); open != 2 {
			t.Errorf("%d connections of idle nodes are open, want 2", open)
		}
	})
}

func TestTable_failsOverOnlyIfThatCanHelp(t *testing.T) {
	for name, c := range map[string]struct {
		before func(w *world, e *worldEnd)
		want   bool
	}{
		"silent":                 {func(*world, *worldEnd) {}, true},
		"slow link":              {func(w *world, e *worldEnd) { e.link(w).lanes[Control].pace.lastRTT = stallAfter }, false},
		"not at the only broker": {func(w *world, e *worldEnd) { e.recordNoSubscriber(w.now, e.link(w), true) }, false},
	} {
		w := newWorld(t, 1, time.Hour)
		e := w.ends[0]
		e.failovers, w.isCut = make(map[identity.UUID]*peer), true
		w.trySend(e, Control, 1)
		w.step()
		c.before(w, e)
		for range stallAfter.Milliseconds() {
			w.step()
		}
		if got := e.link(w).isProbing(); got != c.want {
			t.Errorf("%s: isProbing() = %v, want %v", name, got, c.want)
		}
	}
}
