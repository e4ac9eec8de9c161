package daemon

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// reconnectTime is how long nodes may take to connect to a registrar that has just started.
const reconnectTime = 3 * time.Second

// returnTimeout is how long a registrar with waiting runs in a default directory waits for the registrars of its last
// start. Then it goes on alone, which puts those runs on hold.
const returnTimeout = 50 * time.Second

// whyNodesMayBeMissing returns why there may be nodes that the registrar does not know, or "".
func (r *registrar) whyNodesMayBeMissing() string {
	if err := r.isReady(); err != nil {
		return err.Error()
	}
	// Nodes need a moment to connect to a new registrar.
	if time.Since(r.started) < reconnectTime {
		return "the registrar has just started"
	}
	return ""
}

// startHistory collects the events and reports of nodes into the history, and answers questions from it.
func (r *registrar) startHistory() (err error) {
	// database is nil without PostgreSQL. The history is then a file, which is temporary if the state directory is.
	database, err := r.openDatabase()
	if err != nil {
		return err
	}
	if database != nil {
		r.cfg.Fitness.Require(database.Ready)
	}
	r.history = history.Open(history.Config{
		Database: database, Fail: func(err error) { chans.TrySend(r.failed, err) }, Meter: r.storeMeter, Outcomes: r.outcomes, Traces: r.cfg.Traces,
		Store: store.Config{Dir: r.cfg.StateDir, Age: r.cfg.HistoryAge, Size: r.cfg.HistorySize, Logger: r.cfg.Logger, OnEnd: r.outcomes.Count},
		Bus:   r.data, Realm: r.cfg.Realm, Self: history.Registrar{Name: r.cfg.Name, ID: r.discovery.Status().ID},
		Nodes: r.nodes, HeardAt: r.heardAt, Group: r.group, Actors: r.actors, QueueFor: r.cfg.QueueFor, IsTemporary: r.cfg.IsStateTemporary && database == nil,
		Machines: r.machinesForQueue(), RefusedNodes: r.discovery.Internal(door.Key{}).RefusedNodes,
		Fork: enroll.ForkIn(r.cfg.StateDir), Versions: func() map[string]string { return versionsOf(r.discovery.Status()) },
	})
	// If the user named no state directory, the default one may be left from a larger cluster. beganIdle records that
	// no runs wait in it, so that the registrar may serve alone at once, without waiting for the others.
	r.beganIdle.Store(r.hasDefaultDir && !r.history.HasUnbegun())
	r.journal, err = journal.Collect(journal.CollectorConfig{Bus: r.data, Realm: r.cfg.Realm, Logger: r.cfg.Logger, History: r.history})
	if err != nil {
		return err
	}
	if err := r.shareVoter(database); err != nil {
		return err
	}
	return r.history.Serve(r.journal)
}

// stallTimeout is how long the embedded NATS server may take to confirm the subscription of stallHistoryQuestions.
const stallTimeout = time.Second

// stallHistoryQuestions keeps the embedded NATS server from telling nodes that nobody serves a history, until stop is
// called. Nodes that have not met it yet would conclude that the record of a run is missing. Without any answer, they ask again,
// and another registrar may answer first.
func (r *registrar) stallHistoryQuestions(ctx context.Context) (stop func(), err error) {
	if r.broker == nil { // An external one runs for longer than any subscription.
		return func() {}, nil
	}
	stop, err = r.bus.Subscribe(journal.HistorySubject(r.cfg.Realm), "", func(string, string, []byte) {})
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	_ = r.bus.Flush(ctx) // If it fails, the subscription only begins later.
	return stop, err
}

// nodes returns whether each node in the registry may be alive, and why some may be missing. A node that is merely
// silent may be alive; only an evicted one is not.
func (r *registrar) nodes() (isAlive map[identity.NodeID]bool, incomplete error) {
	incomplete, isAlive = uncertain.Because(r.whyNodesMayBeMissing()), make(map[identity.NodeID]bool, r.nodeCount.Load())
	r.discovery.Internal(door.Key{}).EachNode(func(node identity.NodeID, isEvicted bool) { isAlive[node] = !isEvicted })
	return isAlive, incomplete
}

// heardAt returns when the last heartbeat of a node has arrived, or zero.
func (r *registrar) heardAt(id identity.NodeID) time.Time {
	return r.discovery.Internal(door.Key{}).HeardAt(id.UUID)
}

// actors returns the live actors for which is returns true. The queue needs no entities, only their hosts.
func (r *registrar) actors(is func(identity.ActorID) bool) []identity.ActorID {
	return r.discovery.Internal(door.Key{}).MatchNonEntities(is)
}

// group describes the registrars among which the history needs a majority. Until a plain registrar first meets
// another, gossip says nothing about the size of the cluster, so the size is estimated from the configuration.
func (r *registrar) group() history.Group {
	isReady := r.isReady() == nil // First, so that the members are at least those that made it ready.
	g, list := groupOf(r.discovery.Status()), r.servers()
	// Gossip may know more registrars than the list has, such as a server that is just joining.
	g.Size = max(g.Size, list.Size)
	g.Voters, g.List = list.Voters(), list
	g.IsReady, g.IsFoundedByAll = isReady, r.cfg.IsFoundedByAll
	if len(g.Others) > 0 {
		r.hasMet.Store(true)
	}
	if r.hasMet.Load() || r.cfg.Server != nil {
		return g
	}
	// Registrars of another protocol have called back, and may be a majority that still serves the queue.
	if r.hasDefaultDir && r.discovery.Internal(door.Key{}).RefusesServer() {
		g.Size = max(g.Size, 2)
		return g
	}
	return r.alone(g, time.Since(r.started))
}

// alone adjusts g, the registrars among which a majority is needed, for one that started age ago and never met another.
//
// Without addresses to join, it may serve alone if the user named no state directory (hasDefaultDir). It does so at
// once if no runs were waiting, and otherwise gives the registrars of its last start returnTimeout to come back.
//
// With addresses to join, it counts as one of at least two, and so has no majority. But if it uses the default
// directory and is configured as the only voter, it waits for the others only until joinTimeout.
func (r *registrar) alone(g history.Group, age time.Duration) history.Group {
	switch {
	case len(r.cfg.Join) == 0:
		// A default directory may be left from a larger cluster. That must not stop the queue for good.
		if r.hasDefaultDir && (r.beganIdle.Load() || age >= returnTimeout) {
			// Zero voters means that the number is not configured. One lets this registrar be its own majority.
			g.Voters = max(g.Voters, 1)
		}
	// With a state directory, --voters 1 is not enough: it may be left from before the cluster has grown.
	case !r.hasDefaultDir || r.cfg.Voters != 1 || age < joinTimeout:
		// The registrars that it should join may be a majority on the other side of a split.
		g.Size = max(g.Size, 2)
	}
	return g
}

// groupOf returns the other live registrars in the gossip status s, and the size of the whole group, including dead
// members. A registrar that restarted at its address appears twice in s for a while, but counts once.
func groupOf(s discovery.Status) history.Group {
	g := history.Group{Size: s.Known}
	addrs, replaced := make(map[string]bool), 0
	for _, m := range s.Members {
		addrs[m.Addr] = true
		if m.ID == s.ID {
			continue
		}
		if isReplaced(s, m) {
			replaced++
		} else {
			g.Others = append(g.Others, history.Registrar{Name: m.Name, ID: m.ID})
		}
	}
	// Subtract the replaced instances. s.Known may not count their successors yet, so the size is at least the number
	// of distinct addresses, of both live and vanished members.
	if replaced > 0 {
		for _, m := range s.Missing {
			addrs[m.Addr] = true
		}
		g.Size = max(s.Known-replaced, len(addrs))
	}
	return g
}

// versionsOf returns the version of each other registrar, by its name and address. It includes those that have vanished, because
// they may come back.
func versionsOf(s discovery.Status) map[string]string {
	versions := make(map[string]string)
	for _, m := range slices.Concat(s.Missing, s.Members) {
		if m.ID != s.ID && !isReplaced(s, m) {
			versions[m.Name+" at "+m.Addr] = m.Version
		}
	}
	return versions
}

// isReplaced reports whether the other registrar m is dead, although gossip has not noticed that. Its address then
// belongs to this registrar, or to a later one.
func isReplaced(s discovery.Status, m discovery.Member) bool {
	return slices.ContainsFunc(s.Members, func(next discovery.Member) bool {
		return next.Addr == m.Addr && (next.ID == s.ID || isLater(next, m))
	})
}

// isLater reports whether a has started after b. Ids begin with the time.
func isLater(a, b discovery.Member) bool { return bytes.Compare(a.ID[:], b.ID[:]) > 0 }

// isServing returns why clients should prefer other registrars, or nil.
func (r *registrar) isServing() error {
	return cmp.Or(r.isReady(), r.cfg.Fitness.Ready(), r.history.Ready())
}
