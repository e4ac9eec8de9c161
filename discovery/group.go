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

// Limits of a group.
const (
	dialTimeout     = 3 * time.Second
	leaveTimeout    = 2 * time.Second
	leaveDialWindow = time.Second // how long a leaving member may still open connections
	maxPeers        = 64 << 10    // members that are remembered; further ones are ignored
)

// A group is this process's membership in one memberlist. Both [gossipGroup] and [Ring] have one.
// Memberlist gives up on lost members after 30 seconds, but a group keeps looking for them (group_rejoin.go).
//
// A group is the event delegate of its memberlist, which calls the Notify methods with its locks held. They must
// therefore neither block nor call memberlist.
type group struct {
	list memberList
	self string // the name of this member, new for each start
	// seeds returns the addresses to try in a search, besides the remembered ones.
	seeds func(ctx context.Context) []string
	// lookup resolves a host name. Tests replace it.
	lookup        func(ctx context.Context, host string) ([]string, error)
	savedAddrs    []string                  // addresses of members that are known at the start; read-only
	keys          func() [][]byte           // current encryption keys; nil if nothing is encrypted
	keyMismatchAt atomic.Pointer[time.Time] // when a join last failed because of different keys, or nil
	joinFailed    atomic.Bool               // an address did not resolve or answer since this was reset
	searchNow     chan struct{}             // ends the pause before the next search; may be nil
	keyring       *memberlist.Keyring
	cancelDials   context.CancelFunc // aborts current and future dials
	alive         atomic.Int32       // number of live members, including this one
	memberHash    atomic.Uint64      // XOR of the hashes of their names
	wg            sync.WaitGroup
	leaving       sync.WaitGroup // the goroutine of leave, which waits for wg

	mu           sync.Mutex      // guards all below
	watchers     []*func(p peer) // called when a member joins or leaves; must not block
	peers        map[string]peer // by name, including those that are gone
	rounds       int             // number of searches so far
	remembered   map[string]int  // consecutive failed joins, by address of a current or former member
	mismatchAddr string          // the last member whose memberHash differed from ours
	mismatches   int             // consecutive ping answers with a different memberHash
}

// A peer is what a group knows about another member.
type peer struct {
	name, addr string
	meta       string
	alive      bool // false if it left or died; memberlist does not say which
	ip         net.IP
	port       uint16
}

// node converts p to memberlist's type.
func (p peer) node() *memberlist.Node {
	return &memberlist.Node{Name: p.name, Addr: p.ip, Port: p.port}
}

// open opens the ports of c and starts the group.
func (r *group) open(ctx context.Context, c *memberlist.Config) error {
	if err := r.listen(c); err != nil {
		return err
	}
	return r.start(ctx, c)
}

// listen opens the ports of c. The caller must go on with start or closePorts.
func (r *group) listen(c *memberlist.Config) error {
	// Dials do not end with the ctx of start, because leave still needs connections after that is done.
	var connecting context.Context
	connecting, r.cancelDials = context.WithCancel(context.Background())
	r.self, r.keyring = c.Name, c.Keyring
	if err := listen(connecting, c); err != nil {
		return r.abandon(c, err)
	}
	return nil
}

// closePorts undoes listen, for a group that has not started. A transport that a test supplied stays open.
func (r *group) closePorts(c *memberlist.Config) {
	r.cancelDials()
	if d, ok := c.Transport.(*dialer); ok {
		d.discard()
	}
}

// abandon closes the ports of a group that could not start because of cause, and returns its error.
func (r *group) abandon(c *memberlist.Config, cause error) error {
	r.closePorts(c)
	return fmt.Errorf("gossip on %s, port %d: %w", c.BindAddr, c.BindPort, cause)
}

// start creates the memberlist and starts the search for other members, which ends with ctx.
func (r *group) start(ctx context.Context, c *memberlist.Config) (err error) {
	if r.lookup == nil {
		r.lookup = net.DefaultResolver.LookupHost
	}
	r.peers, r.remembered = make(map[string]peer), make(map[string]int)
	for _, addr := range r.savedAddrs {
		r.remembered[addr] = 0
	}
	c.Events, c.Ping = r, r
	if r.list, err = memberlist.Create(c); err != nil {
		return r.abandon(c, err)
	}
	r.wg.Go(func() { r.rejoin(ctx) })
	return nil
}

// addr returns the host and port that this member advertises.
func (r *group) addr() string { return r.list.LocalNode().Address() }

// members returns all live members, sorted by name.
func (r *group) members() []peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	alive := make([]peer, 0, len(r.peers))
	for _, p := range r.peers {
		if p.alive {
			alive = append(alive, p)
		}
	}
	slices.SortFunc(alive, func(a, b peer) int { return cmp.Compare(a.name, b.name) })
	return alive
}

// peer returns the member of that name. It may have left or died; see peer.alive.
func (r *group) peer(name string) (peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, ok := r.peers[name]
	return p, ok
}

// ping reports whether the member of that name answers. It waits for the probe timeout at most.
func (r *group) ping(name string) bool {
	p, ok := r.peer(name)
	return ok && p.alive && r.pingAt(name, p.addr)
}

// pingAt reports whether the process at addr answers. It need not be a member. addr must be an IP address and a port. A
// process answers only a ping with its own name, so a successor at the same address does not count.
func (r *group) pingAt(name, addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = r.list.Ping(name, net.UDPAddrFromAddrPort(at))
	}
	return err == nil
}

// leave tells the other members that this one leaves, unless ctx is done, and shuts the memberlist down. The
// context passed to open must be done already. If ctx ends first, the shutdown finishes in the background.
func (r *group) leave(ctx context.Context) error {
	ended := make(chan error, 1)
	r.leaving.Go(func() {
		defer r.cancelDials()
		if ctx.Err() == nil {
			// Pending sends get a moment to connect. After that, a dial to a dead member must not delay the shutdown.
			wait := timeToLeave(ctx)
			defer time.AfterFunc(min(leaveDialWindow, wait), r.cancelDials).Stop()
			_ = r.list.Leave(wait) // Members that miss the message notice by their probes.
		} else {
			r.cancelDials()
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

// timeToLeave returns how long a member may try to tell the others that it leaves. If they leave at the same time, that
// takes all of it, so half of the time of ctx remains for the shutdown.
func timeToLeave(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return leaveTimeout
	}
	return min(leaveTimeout, max(time.Until(deadline)/2, time.Millisecond)) // Memberlist takes zero for no limit.
}

// recordPeer stores a copy of n, because memberlist may change n later, and calls the watchers. It also remembers the
// address of a live member for later searches. That resets the address's count of failures. Watchers are not told
// about this member itself.
func (r *group) recordPeer(n *memberlist.Node, alive bool) {
	p := peer{n.Name, n.Address(), string(n.Meta), alive, slices.Clone(n.Addr), n.Port}
	r.mu.Lock()
	if _, known := r.peers[p.name]; known || len(r.peers) < maxPeers {
		r.peers[p.name] = p
	}
	if !alive {
		r.prunePeers()
	} else if _, known := r.remembered[p.addr]; p.name != r.self && (known || len(r.remembered) < maxRemembered) {
		r.remembered[p.addr] = 0
	}
	watchers := r.watchers // The slice is copied on write, so it can be read without the lock.
	r.mu.Unlock()
	if p.name == r.self {
		return
	}
	for _, changed := range watchers {
		(*changed)(p)
	}
}

// onChange calls changed for each member that joins, changes or leaves from now on. One call may still be running
// after stop has returned. Functions cannot be compared, so stop finds the watcher by its pointer.
func (r *group) onChange(changed func(p peer)) (stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers = append(slices.Clone(r.watchers), &changed)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.watchers = slices.DeleteFunc(slices.Clone(r.watchers), func(w *func(p peer)) bool { return w == &changed })
	}
}

// prunePeers forgets departed members once they are numerous and outnumber the live ones. r.mu must be held.
func (r *group) prunePeers() {
	const many = 1024
	if gone := len(r.peers) - int(r.alive.Load()); gone > max(many, int(r.alive.Load())) {
		maps.DeleteFunc(r.peers, func(_ string, p peer) bool { return !p.alive })
	}
}

// NotifyJoin implements [memberlist.EventDelegate].
func (r *group) NotifyJoin(n *memberlist.Node) {
	r.alive.Add(1)
	r.toggleMember(n.Name)
	r.recordPeer(n, true)
}

// NotifyLeave implements [memberlist.EventDelegate].
func (r *group) NotifyLeave(n *memberlist.Node) {
	r.alive.Add(-1)
	r.toggleMember(n.Name)
	r.recordPeer(n, false)
}

// NotifyUpdate implements [memberlist.EventDelegate].
func (r *group) NotifyUpdate(n *memberlist.Node) { r.recordPeer(n, true) }

// A memberList is a [*memberlist.Memberlist], which tests replace.
type memberList interface {
	Join(addrs []string) (int, error)
	Leave(timeout time.Duration) error
	Shutdown() error
	LocalNode() *memberlist.Node
	Ping(name string, addr net.Addr) (time.Duration, error)
	SendReliable(to *memberlist.Node, message []byte) error
	GetHealthScore() int
}
