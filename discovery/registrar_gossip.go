package discovery

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"
)

// Limits and intervals of the gossip.
const (
	// maxBroadcast is the size of the largest broadcast. It fits into a packet with any realm and key.
	maxBroadcast = 1200
	// ballastSize is the size of a broadcast that fits into no packet, and so stays in the queue forever. It
	// works around a bug in memberlist 0.7, whose queue restarts its numbering whenever it is empty, even in the
	// middle of a round. Two broadcasts of equal length can then get the same number, and one is lost.
	ballastSize = 64 << 10
	// maxRoute limits the bytes of a route, so that it fits with the longest name into memberlist's 512 bytes of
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

// A gossip is a registrar's membership in the group of registrars. It is the delegate of its memberlist, which
// calls the Notify methods with its locks held, so they must not block.
type gossip struct {
	group
	registrar    *Registrar
	meta         []byte                          // name and route
	queue        memberlist.TransmitLimitedQueue // pending broadcasts, at most two per instance
	configured   []string                        // the seeds from the configuration
	searchFailed atomic.Bool                     // the last search found no other registrar

	outboxMu sync.Mutex              // guards outboxes
	outboxes map[string][][]*message // by member; each entry has a goroutine that runs deliver
}

// newGossip joins the group of registrars. It looks for them at the configured seeds and at peers, the addresses
// saved before a restart. Its goroutines end with ctx.
func newGossip(ctx context.Context, cfg GossipConfig, peers []string, r *Registrar) (*gossip, error) {
	g := &gossip{registrar: r, meta: []byte(r.cfg.Name + "\n" + cfg.Route), configured: cfg.Seeds, outboxes: make(map[string][][]*message)}
	rounds := 0                                // consecutive searches that found no registrar
	g.seeds = func(context.Context) []string { // The group calls this once per search.
		if rounds++; !g.joinFailed.Swap(false) || g.alive.Load() > 1 {
			rounds = 0
		}
		g.searchFailed.Store(rounds > 0)
		if rounds == aloneWarnRounds && len(cfg.Seeds) > 0 {
			r.cfg.Logger.Warn("no other registrar of this realm answers at the configured addresses; this one is alone until one does",
				slog.Any("join", cfg.Seeds), slog.String("realm", r.subjects.realm()))
		}
		return cfg.Seeds
	}
	g.savedAddrs, g.lookup, g.keys = peers, cfg.lookup, cfg.Keys
	g.queue.NumNodes = func() int { return int(g.alive.Load()) }
	g.queue.RetransmitMult = 4
	g.queue.QueueBroadcast(broadcast{"ballast", make([]byte, ballastSize)})
	if len(cfg.Route) > maxRoute || strings.Contains(cfg.Route, "\n") {
		return nil, fmt.Errorf("gossip: route %q is not one line of at most %d bytes", cfg.Route, maxRoute)
	}
	c, err := cfg.memberlist("tandem-"+r.subjects.realm(), r.id, r.cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	c.Delegate = g
	c.PushPullInterval = pushPullEvery
	if err := g.open(ctx, c); err != nil {
		return nil, err
	}
	return g, nil
}

// registrars returns all live registrars, this one included, sorted by name.
func (g *gossip) registrars() []Member {
	var members []Member
	for _, p := range g.members() {
		id, err := uuid.Parse(p.name)
		if err != nil {
			continue // The member is not a Tandem process.
		}
		name, route, _ := strings.Cut(p.meta, "\n")
		members = append(members, Member{Name: name, ID: id, Addr: p.addr, Route: route})
	}
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID.String(), b.ID.String()))
	})
	return members
}

// aloneWarning returns a warning if this registrar has never met any of the configured ones, which suggests wrong
// addresses or a wrong realm. Otherwise it returns "".
func (g *gossip) aloneWarning() string {
	g.mu.Lock()
	met := len(g.savedAddrs) > 0 || len(g.peers) > 1
	g.mu.Unlock()
	if met || len(g.configured) == 0 || !g.searchFailed.Load() {
		return ""
	}
	return fmt.Sprintf("alone: no other registrar of realm %s answers at %s, so this may be a cluster of its own",
		g.registrar.subjects.realm(), strings.Join(g.configured, ", "))
}

// encode adds the sender to m and encodes it.
func (g *gossip) encode(m *message) []byte {
	m.From = g.registrar.id.String()
	return m.encode()
}

// broadcast sends m to all members, in place of an earlier broadcast of the same name. If this
// registrar is alone, it queues nothing: a new member gets the whole state.
func (g *gossip) broadcast(name string, m *message) {
	if g.alive.Load() > 1 {
		g.queue.QueueBroadcast(broadcast{name, g.encode(m)})
	}
}

// send queues messages for one member, to be sent over TCP. It never blocks: each member has its own queue and
// goroutine, so a slow member delays no other.
func (g *gossip) send(member string, messages ...*message) {
	to, ok := g.peer(member)
	if !ok || !to.alive {
		return
	}
	g.outboxMu.Lock()
	defer g.outboxMu.Unlock()
	waiting, isRunning := g.outboxes[member]
	if len(waiting) >= maxSends {
		g.registrar.dropped.Add(1)
		return
	}
	g.outboxes[member] = append(waiting, messages)
	if !isRunning {
		g.wg.Go(func() { g.deliver(to) })
	}
}

// deliver sends the queued messages of one member until none is left. If a send fails, deliver drops the whole
// queue, and the member requests again what it needs.
func (g *gossip) deliver(to peer) {
	for messages := g.next(to.name); messages != nil; messages = g.next(to.name) {
		for _, m := range messages {
			if g.registrar.done.Err() != nil || g.list.SendReliable(to.node(), g.encode(m)) != nil {
				g.outboxMu.Lock()
				delete(g.outboxes, to.name)
				g.outboxMu.Unlock()
				return
			}
		}
	}
}

// next removes and returns the first batch in a member's outbox. If there is none, it deletes the outbox and
// returns nil, so that the next send starts a new goroutine.
func (g *gossip) next(member string) []*message {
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

// NodeMeta implements [memberlist.Delegate].
func (g *gossip) NodeMeta(int) []byte { return g.meta }

// NotifyMsg implements [memberlist.Delegate].
func (g *gossip) NotifyMsg(data []byte) {
	m, err := decode(data)
	if err != nil || m.From == "" {
		g.registrar.malformed.Add(1)
		return
	}
	g.registrar.enqueue(input{message: m, via: m.From})
}

// GetBroadcasts implements [memberlist.Delegate].
func (g *gossip) GetBroadcasts(overhead, limit int) [][]byte {
	return g.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements [memberlist.Delegate]. It may block, because memberlist holds no lock here.
func (g *gossip) LocalState(bool) []byte {
	m := &message{Kind: kindState}
	g.registrar.onLoop(func() { m = g.registrar.core.state(time.Now()) })
	return g.encode(m)
}

// MergeRemoteState implements [memberlist.Delegate].
func (g *gossip) MergeRemoteState(data []byte, _ bool) { g.NotifyMsg(data) }

// leave announces the shutdown to the other registrars, unless ctx is done, and leaves the group. The
// announcement is needed because memberlist does not report whether a member left or died.
func (g *gossip) leave(ctx context.Context) error {
	if ctx.Err() == nil {
		g.sendBye()
	}
	return g.group.leave(ctx)
}

// sendBye sends kindBye to all other members concurrently. group.leave waits for the sends.
func (g *gossip) sendBye() {
	bye := g.encode(&message{Kind: kindBye, Node: g.registrar.id})
	for _, p := range g.members() {
		if p.name != g.self {
			// A member that misses the message counts this registrar as dead.
			g.wg.Go(func() { _ = g.list.SendReliable(p.node(), bye) })
		}
	}
}

// A broadcast is a message that waits in the queue of the gossip.
type broadcast struct {
	name string
	data []byte
}

func (b broadcast) Name() string    { return b.name }
func (b broadcast) Message() []byte { return b.data }
func (broadcast) Finished()         {}

// Invalidates never applies: named broadcasts replace each other by name.
func (broadcast) Invalidates(memberlist.Broadcast) bool { return false }
