package discovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Bounds of a ring.
const (
	dialTimeout  = 3 * time.Second
	leaveTimeout = 2 * time.Second
	lastCalls    = time.Second // in which a leaving member may still connect to others
	maxPeers     = 64 << 10    // how many members are remembered; more are ignored
)

// A ring is this process's membership in one memberlist. Memberlist gives up on lost members after
// 30 seconds. A ring looks for them as long as it lives (ring_rejoin.go).
//
// It is the event delegate of its memberlist, which calls the Notify methods under its locks. So
// they neither wait nor call memberlist.
type ring struct {
	list     *memberlist.Memberlist
	self     string // the name of this member, new for each start
	seeds    func(ctx context.Context) []string
	lookup   func(ctx context.Context, host string) ([]string, error)
	recalled []string                  // addresses of members of an earlier run; not changed
	keys     func() [][]byte           // nil: nothing is encrypted
	strange  atomic.Pointer[time.Time] // when another process last answered with other keys; nil: never
	missed   atomic.Bool               // nobody answered at some address since this was last reset
	keyring  *memberlist.Keyring
	hangUp   context.CancelFunc // ends what connects to others
	alive    atomic.Int32       // members, this one included
	seen     atomic.Uint64      // a hash over their names, independent of the order
	wg       sync.WaitGroup
	leaving  sync.WaitGroup // the goroutine of leave, which waits for wg

	mu         sync.Mutex      // guards all below
	watchers   []*func(p peer) // called when a member comes or goes; they must not wait
	peers      map[string]peer // by name, including those that are gone
	rounds     int             // of the search for members, so far
	remembered map[string]int  // addresses of members, and how often joining there has failed in a row
	odd        string          // the last member that saw other members than this one,
	odds       int             // and how many answers in a row differed
}

// A peer is what a ring knows about another member.
type peer struct {
	name, addr string
	meta       string
	there      bool // if not, it left or died: memberlist does not say which
	ip         net.IP
	port       uint16
}

// node returns p as memberlist needs it.
func (p peer) node() *memberlist.Node {
	return &memberlist.Node{Name: p.name, Addr: p.ip, Port: p.port}
}

// open joins the ring. The search for members ends with ctx.
func (r *ring) open(ctx context.Context, c *memberlist.Config) (err error) {
	r.self = c.Name
	if r.lookup == nil {
		r.lookup = net.DefaultResolver.LookupHost
	}
	r.peers, r.remembered = make(map[string]peer), make(map[string]int)
	for _, addr := range r.recalled {
		r.remembered[addr] = 0
	}
	c.Events, c.Ping, r.keyring = r, r, c.Keyring
	var connecting context.Context
	connecting, r.hangUp = context.WithCancel(context.Background())
	if err = listen(connecting, c); err == nil {
		r.list, err = memberlist.Create(c)
	}
	if err != nil {
		r.hangUp()
		if d, ok := c.Transport.(*dialer); ok {
			d.discard()
		}
		return fmt.Errorf("gossip on %s, port %d: %w", c.BindAddr, c.BindPort, err)
	}
	r.wg.Go(func() { r.rejoin(ctx) })
	return nil
}

func (r *ring) addr() string { return r.list.LocalNode().Address() }

// members returns all live members, sorted by name.
func (r *ring) members() []peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	there := make([]peer, 0, len(r.peers))
	for _, p := range r.peers {
		if p.there {
			there = append(there, p)
		}
	}
	slices.SortFunc(there, func(a, b peer) int { return cmp.Compare(a.name, b.name) })
	return there
}

// addresses returns where members are or were, sorted.
func (r *ring) addresses() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.remembered))
}

func (r *ring) peer(name string) (peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.peers[name]
	return p, ok
}

// ping reports whether the member of that name answers. It waits for the probe timeout at most.
func (r *ring) ping(name string) bool {
	p, ok := r.peer(name)
	return ok && p.there && r.pingAt(name, p.addr)
}

// pingAt is ping for a process that need not be a member.
func (r *ring) pingAt(name, addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = r.list.Ping(name, net.UDPAddrFromAddrPort(at))
	}
	return err == nil
}

// leave tells the others that this member leaves, unless ctx is done, and ends the membership. The
// ctx of open must be done. If ctx is done before everything has ended, the rest ends by itself.
func (r *ring) leave(ctx context.Context) error {
	ended := make(chan error, 1)
	r.leaving.Go(func() {
		defer r.hangUp()
		if ctx.Err() == nil {
			defer time.AfterFunc(lastCalls, r.hangUp).Stop()
			_ = r.list.Leave(leaveTimeout) // Members that do not hear of it find out by themselves.
		} else {
			r.hangUp()
		}
		err := r.list.Shutdown()
		r.wg.Wait()
		ended <- err
	})
	select {
	case err := <-ended:
		if err != nil {
			return fmt.Errorf("leave gossip: %w", err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("leave gossip: connections to other members are still open: %w", context.Cause(ctx))
	}
}

// note stores n and calls the watchers. Memberlist may change n after this call.
func (r *ring) note(n *memberlist.Node, there bool) {
	p := peer{n.Name, n.Address(), string(n.Meta), there, slices.Clone(n.Addr), n.Port}
	r.mu.Lock()
	if _, known := r.peers[p.name]; known || len(r.peers) < maxPeers {
		r.peers[p.name] = p
	}
	if !there {
		r.tidy()
	} else if _, known := r.remembered[p.addr]; p.name != r.self && (known || len(r.remembered) < maxRemembered) {
		r.remembered[p.addr] = 0
	}
	watchers := r.watchers // Never changed in place.
	r.mu.Unlock()
	if p.name == r.self {
		return
	}
	for _, changed := range watchers {
		(*changed)(p)
	}
}

// tellChanges calls changed for each member that comes or goes from now on. After stop it may still
// be running once.
func (r *ring) tellChanges(changed func(p peer)) (stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers = append(slices.Clone(r.watchers), &changed)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.watchers = slices.DeleteFunc(slices.Clone(r.watchers), func(w *func(p peer)) bool { return w == &changed })
	}
}

// tidy forgets members that are gone if there are many of them, and more than live ones. r.mu is
// held.
func (r *ring) tidy() {
	const many = 1024
	if gone := len(r.peers) - int(r.alive.Load()); gone > max(many, int(r.alive.Load())) {
		maps.DeleteFunc(r.peers, func(_ string, p peer) bool { return !p.there })
	}
}

// NotifyJoin implements [memberlist.EventDelegate].
func (r *ring) NotifyJoin(n *memberlist.Node) {
	r.alive.Add(1)
	r.see(n.Name)
	r.note(n, true)
}

// NotifyLeave implements [memberlist.EventDelegate].
func (r *ring) NotifyLeave(n *memberlist.Node) {
	r.alive.Add(-1)
	r.see(n.Name)
	r.note(n, false)
}

// NotifyUpdate implements [memberlist.EventDelegate].
func (r *ring) NotifyUpdate(n *memberlist.Node) { r.note(n, true) }
