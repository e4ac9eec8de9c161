package discovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// Limits and intervals of the gossip.
const (
	// ballastSize is the size of a broadcast that fits into no packet, and so stays in the queue forever. It
	// works around a bug in memberlist 0.7, whose queue restarts its numbering whenever it is empty, even in the
	// middle of a round. Two broadcasts of equal length can then get the same number, and one is lost.
	ballastSize = 64 << 10
	// maxRoute limits the bytes of a route, so that it fits with the longest name and version into memberlist's 512 bytes of
	// metadata.
	maxRoute = 200
	// maxSends limits the messages and snapshots queued for one member. Further ones are dropped, and the member
	// requests them again.
	maxSends = 256
	// pushPullEvery is the interval of state exchanges.
	pushPullEvery = 10 * time.Second
	// aloneWarnRounds is the number of failed searches for other registrars after which a warning is logged.
	aloneWarnRounds = 3
)

// A gossipHost is the registrar on whose behalf a [gossipGroup] takes part in the group.
type gossipHost struct {
	ID     identity.UUID // new for each start
	Name   string
	Realm  string
	Peers  []string // addresses of other registrars, saved before a restart
	Logger *slog.Logger
	// Receive gets each valid message from another registrar, whose id is in m.From. It must not block.
	Receive func(m *message)
	// Refuse gets each registrar of another protocol that tries to be a member. It must not block.
	Refuse func(b release.Build, process string)
	// State returns the message for the next state exchange. It may block.
	State func() *message
	// Servers returns the list of servers. It may be nil.
	Servers func() serverlist.List
	// TakesTurns reports whether the registrar accepts paced heartbeats.
	TakesTurns func() bool
}

// A gossipGroup is a registrar's membership in the group of registrars. It is the delegate of its memberlist, which
// calls the Notify methods with its locks held, so they must not block.
type gossipGroup struct {
	group
	host         gossipHost
	done         context.Context                  // stops the delivery of queued messages
	meta         []byte                           // see memberMeta
	queue        *memberlist.TransmitLimitedQueue // pending broadcasts, at most two per instance
	configured   []string                         // the seeds from the configuration
	lastSeeds    []string                         // see followSeeds
	searchFailed atomic.Bool                      // the last search found no other registrar

	dropped, malformed atomic.Uint64 // see Counts

	outboxMu sync.Mutex              // guards outboxes
	outboxes map[string][][]*message // by member; each entry has a goroutine that runs deliver
}

// joinGossip joins the group of registrars. It looks for them at cfg.Seeds and host.Peers. To leave the group,
// cancel ctx and then call [gossipGroup.Leave].
func joinGossip(ctx context.Context, cfg GossipConfig, host gossipHost) (*gossipGroup, error) {
	g := &gossipGroup{
		host: host, done: ctx, meta: memberMeta{host.Name, release.Own(), cfg.Route}.encode(), configured: cfg.Seeds,
		outboxes: make(map[string][][]*message),
	}
	rounds := 0                                // consecutive searches that found no registrar
	g.seeds = func(context.Context) []string { // The group calls this once per search.
		// joinFailed has the outcome of the previous search. It counts only while this registrar is alone.
		rounds++
		if !g.joinFailed.Swap(false) || g.alive.Load() > 1 {
			rounds = 0
		}
		g.searchFailed.Store(rounds > 0)
		if rounds == aloneWarnRounds && g.HasSeeds() {
			// Log: Check `--peers`, `--realm` and port 7946.
			host.Logger.Warn("no other registrar of this realm answers at the configured addresses; this one is alone until one does",
				slog.Any("join", g.seedAddrs()), slog.String("realm", host.Realm))
		}
		if g.servers().IsOpen {
			g.forgetFormer()
		}
		return g.seedAddrs()
	}
	g.searchNow = make(chan struct{}, 1)
	g.savedAddrs = host.Peers
	g.lookup = cfg.lookup
	g.keys = cfg.Keys
	g.queue = &memberlist.TransmitLimitedQueue{
		NumNodes: func() int { return int(g.alive.Load()) },
		// Each broadcast is sent about 4*log10(members+1) times, as memberlist does with its own.
		RetransmitMult: 4,
	}
	g.queue.QueueBroadcast(broadcast{"ballast", make([]byte, ballastSize)})
	if len(cfg.Route) > maxRoute || strings.Contains(cfg.Route, "\n") {
		return nil, fmt.Errorf("gossip: route %q is not one line of at most %d bytes", cfg.Route, maxRoute)
	}
	c, err := cfg.memberlist(gossipLabel(host.Realm), host.ID, host.Logger)
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	c.Delegate = g
	c.Alive = g
	c.PushPullInterval = pushPullEvery
	if err := g.open(ctx, c); err != nil {
		return nil, err
	}
	g.wg.Go(func() { g.introduce(ctx) })
	return g, nil
}

// Registrars returns all live registrars, this one included, sorted by name.
func (g *gossipGroup) Registrars() []Member {
	var members []Member
	for _, p := range g.members() {
		id, err := uuid.Parse(p.name)
		if err != nil {
			continue // The member is not a Tandem process.
		}
		meta := decodeMeta(p.meta)
		members = append(members, Member{Name: meta.name, ID: id, Addr: p.addr, Route: meta.route, Version: meta.build.Version})
	}
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID.String(), b.ID.String()))
	})
	return members
}

// Addr returns the host and port at which other registrars reach this one.
func (g *gossipGroup) Addr() string { return g.addr() }

// Peers returns the addresses of current and former members, sorted. They are the gossipHost.Peers of the next start.
func (g *gossipGroup) Peers() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(maps.Keys(g.remembered))
}

// PingAt reports whether the registrar with that id answers over UDP at addr. It need not be a member.
func (g *gossipGroup) PingAt(id identity.UUID, addr string) bool { return g.pingAt(id.String(), addr) }

// HealthScore returns memberlist's estimate of how overloaded this member is. Zero is healthy.
func (g *gossipGroup) HealthScore() int { return g.list.GetHealthScore() }

// Counts returns how many sends were dropped because a queue was full, and how many messages were unreadable.
func (g *gossipGroup) Counts() (dropped, malformed uint64) {
	return g.dropped.Load(), g.malformed.Load()
}

// HasSeeds reports whether other registrars are configured.
func (g *gossipGroup) HasSeeds() bool { return len(g.seedAddrs()) > 0 }

// HasWrongKeys reports whether this registrar is alone because the others use different keys, or none.
func (g *gossipGroup) HasWrongKeys() bool { return g.hasKeyMismatch() && len(g.members()) < 2 }

// AloneWarning returns a warning if this registrar has never met any of the configured ones, which suggests wrong
// addresses or a wrong realm. Otherwise it returns "".
func (g *gossipGroup) AloneWarning() string {
	g.mu.Lock()
	// Saved addresses come from a meeting before the restart. g.peers includes this member and departed ones.
	met := len(g.savedAddrs) > 0 || len(g.peers) > 1
	g.mu.Unlock()
	if met || !g.HasSeeds() || !g.searchFailed.Load() {
		return ""
	}
	return fmt.Sprintf("alone: no other registrar of realm %s answers at %s, so this may be a cluster of its own",
		g.host.Realm, strings.Join(g.seedAddrs(), ", "))
}

// encode adds the sender to m and encodes it. Memberlist does not tell a receiver who sent a message.
func (g *gossipGroup) encode(m *message) []byte {
	m.From = g.host.ID.String()
	return m.Encode()
}

// Broadcast sends m to all members, in place of an earlier broadcast of the same name. If this
// registrar is alone, it queues nothing: a new member gets the whole state.
func (g *gossipGroup) Broadcast(name string, m *message) {
	if g.alive.Load() > 1 {
		g.queue.QueueBroadcast(broadcast{name, g.encode(m)})
	}
}

// Send queues messages for one member, to be sent over TCP. It never blocks: each member has its own queue and
// goroutine, so a slow member delays no other. member is the registrar's id. The messages are dropped if it is not
// alive, or if its queue is full.
func (g *gossipGroup) Send(member string, messages ...*message) {
	to, ok := g.peer(member)
	if !ok || !to.alive {
		return
	}
	g.outboxMu.Lock()
	defer g.outboxMu.Unlock()
	waiting, isRunning := g.outboxes[member]
	if len(waiting) >= maxSends {
		g.dropped.Add(1)
		return
	}
	g.outboxes[member] = append(waiting, messages)
	if !isRunning {
		g.wg.Go(func() { g.deliver(to) })
	}
}

// deliver sends the queued messages of one member until none is left. If a send fails, deliver drops the whole
// queue, and the member requests again what it needs.
func (g *gossipGroup) deliver(to peer) {
	for messages := g.next(to.name); messages != nil; messages = g.next(to.name) {
		for _, m := range messages {
			if g.done.Err() != nil || g.list.SendReliable(to.node(), g.encode(m)) != nil {
				g.outboxMu.Lock()
				delete(g.outboxes, to.name)
				g.outboxMu.Unlock()
				return
			}
		}
	}
}

// next removes and returns the first batch in a member's outbox. If there is none, it deletes the outbox and
// returns nil, so that the next Send starts a new goroutine.
func (g *gossipGroup) next(member string) []*message {
	g.outboxMu.Lock()
	defer g.outboxMu.Unlock()
	waiting := g.outboxes[member]
	if len(waiting) == 0 {
		delete(g.outboxes, member)
		return nil
	}
	g.outboxes[member] = waiting[1:]
	return waiting[0]
}

// NodeMeta implements [memberlist.Delegate]. It returns what other members see in Registrars.
func (g *gossipGroup) NodeMeta(int) []byte { return g.meta }

// NotifyMsg implements [memberlist.Delegate]. It passes a broadcast or a direct message to the host. A message
// without a sender is malformed: the host could not answer it, and would take it for one from a node.
func (g *gossipGroup) NotifyMsg(data []byte) {
	m, err := decodeMessage(data)
	if err != nil || m.From == "" {
		g.malformed.Add(1)
		return
	}
	g.host.Receive(m)
}

// GetBroadcasts implements [memberlist.Delegate]. It returns queued broadcasts for a packet with room for limit
// bytes, in which each takes overhead bytes more than its length.
func (g *gossipGroup) GetBroadcasts(overhead, limit int) [][]byte {
	return g.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements [memberlist.Delegate]. It returns this registrar's half of a state exchange. It may block,
// because memberlist holds no lock here.
func (g *gossipGroup) LocalState(bool) []byte { return g.encode(g.host.State()) }

// MergeRemoteState implements [memberlist.Delegate]. The other half of a state exchange is an ordinary message.
func (g *gossipGroup) MergeRemoteState(data []byte, _ bool) { g.NotifyMsg(data) }

// Leave announces the shutdown to the other registrars, unless ctx is done, and leaves the group. The
// announcement is needed because memberlist does not report whether a member left or died.
func (g *gossipGroup) Leave(ctx context.Context) error {
	if ctx.Err() == nil {
		g.sendBye()
	}
	return g.leave(ctx)
}

// sendBye sends kindBye to all other members concurrently. group.leave waits for the sends.
func (g *gossipGroup) sendBye() {
	bye := g.encode(&message{Kind: kindBye, Node: g.host.ID})
	for _, p := range g.members() {
		if p.name != g.self {
			// A member that misses the message counts this registrar as dead.
			g.wg.Go(func() { _ = g.list.SendReliable(p.node(), bye) })
		}
	}
}

// A broadcast is a message that waits in the queue of the gossip. It implements [memberlist.NamedBroadcast]. Finished
// is empty because the sender does not wait for a broadcast.
type broadcast struct {
	name string
	data []byte
}

func (b broadcast) Name() string    { return b.name }
func (b broadcast) Message() []byte { return b.data }
func (broadcast) Finished()         {}

// Invalidates never applies: named broadcasts replace each other by name.
func (broadcast) Invalidates(memberlist.Broadcast) bool { return false }
