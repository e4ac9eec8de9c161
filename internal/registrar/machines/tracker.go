package machines

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// interval is how often a tracker looks at the clients of its broker.
	interval = time.Second
	// storeTimeout bounds a round of reads and writes.
	storeTimeout = 8 * time.Second
	// maxDescriptions is how many nodes a tracker has the descriptions of. It ignores those of further ones.
	maxDescriptions = 16 << 10
)

// A Registry knows the nodes that are alive. [*discovery.Registrar] implements it.
type Registry interface {
	Nodes() []discovery.NodeRecord
	List(query discovery.Query) []discovery.Record
	Evict(ctx context.Context, target discovery.EvictTarget) (discovery.EvictResult, error)
}

// A Store keeps the records of machines, and their runs. [*history.History] implements it.
type Store interface {
	MachineNotes(ctx context.Context, ids []identity.UUID) ([]history.MachineNote, error)
	WriteMachineNotes(ctx context.Context, notes []history.MachineNote) error
	AnyAnswers(nodes []identity.NodeID) bool
	LoseRunsOf(node identity.UUID, how string) error
	HasOpenRuns(ctx context.Context, node identity.UUID) (bool, error)
}

// A Config configures a [Tracker]. It needs all fields but OnExpired.
type Config struct {
	Service  *enroll.Service
	Broker   Broker
	Registry Registry
	Store    Store
	Bus      transport.Bus
	Realm    string
	Logger   *slog.Logger
	// HasLeft reports whether a node has lately announced its shutdown.
	HasLeft func(node identity.UUID) bool
	// OnExpired gets the names of the ephemeral machines that have expired, in each round until they are forgotten.
	OnExpired func(names map[string]bool)
}

// A Tracker records the machines that are connected to one server, and shuts out those that were removed.
type Tracker struct {
	cfg      Config
	stop     func()
	running  sync.WaitGroup
	absences absences // Only the goroutine that uses the store has it.

	mu           sync.Mutex // Guards what follows. It is not held while the store is used.
	descriptions map[identity.UUID]described
	present      map[Login]observation // The nodes of machines at this broker, as they were last noted.
	departed     map[Login]observation // Those that have lately disconnected, and are not known to have stopped.
	unsaved      map[string]record     // What the store may lack, by the hash of the machine.
	isSettled    map[string]bool       // It has each removed machine that the tracker has heard of.
	resets       resets
	notice       []byte              // The list of servers that was sent last.
	told         map[Login]time.Time // The nodes that have got it, and the time of their description then.
}

type described struct {
	enroll.Description
	at time.Time
}

// Start starts a tracker, which records the machines connected to this server, and disconnects removed ones. The caller
// must call Stop and then Wait.
func Start(cfg Config) (*Tracker, error) {
	t := newTracker(cfg)
	// Receive the descriptions that all nodes publish about themselves.
	unsubscribe, err := cfg.Bus.Subscribe(enroll.DescriptionSubject(cfg.Realm, "*"), "", t.receive)
	if err != nil {
		return nil, err
	}
	stopAnswering, err := cfg.Bus.Subscribe(enroll.PolicyRequestSubject(cfg.Realm, "*"), "", t.answerPolicy)
	if err != nil {
		unsubscribe()
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	t.stop = func() { cancel(); unsubscribe(); stopAnswering() }
	cfg.Service.OnRemoval(t.disconnectRemoved)
	cfg.Service.SetUseCheck(t.isUsedElsewhere)
	t.running.Go(func() {
		repeat(ctx, func() { t.scanClients(time.Now()); t.disconnectRemoved(); t.sendCordons(); t.sendServers() })
	})
	// Saving has its own goroutine, so that a slow store cannot delay the disconnecting of removed machines.
	t.running.Go(func() { repeat(ctx, func() { t.store(ctx); t.expire(ctx, time.Now()) }) })
	return t, nil
}

// newTracker returns a tracker that is not started. It schedules the cleanup of all removed machines again: their nodes
// are evicted, their runs declared lost, and their records deleted.
func newTracker(cfg Config) *Tracker {
	t := &Tracker{cfg: cfg, descriptions: make(map[identity.UUID]described), present: make(map[Login]observation)}
	t.unsaved = make(map[string]record)
	t.departed = make(map[Login]observation)
	t.told = make(map[Login]time.Time)
	t.isSettled = make(map[string]bool)
	for _, m := range cfg.Service.State.Roster().Machines {
		if m.IsRemoved() { // An earlier start may not have finished that.
			// false means that the cleanup is still to be done.
			t.isSettled[m.Hash] = false
		}
	}
	return t
}

// repeat calls task after each interval, until ctx is done.
func repeat(ctx context.Context, task func()) {
	for sleep.For(ctx, interval) == nil {
		task()
	}
}

// Stop makes the tracker end. It takes up to a second to store what it has last seen, because machines that have stopped
// just before their server would otherwise count as vanished.
func (t *Tracker) Stop() {
	t.stop()
	ctx, stop := context.WithTimeout(context.Background(), interval)
	defer stop()
	t.scanClients(time.Now())
	changed, _ := t.pending()
	_ = t.save(ctx, changed) // No time is left for another attempt.
}

// Wait returns when the tracker has ended.
func (t *Tracker) Wait() { t.running.Wait() }

// receive caches the description that a node publishes about itself; the subject ends with the node's uuid. Oversized
// and malformed messages are ignored. When the cache is full, only known nodes are updated.
func (t *Tracker) receive(subject, _ string, data []byte) {
	var node identity.UUID
	d := described{at: time.Now()}
	if len(data) > enroll.MaxDescription || json.Unmarshal(data, &d.Description) != nil {
		return
	}
	if node.UnmarshalText([]byte(subject[strings.LastIndexByte(subject, '.')+1:])) != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, isKnown := t.descriptions[node]; isKnown || len(t.descriptions) < maxDescriptions {
		t.descriptions[node] = d
	}
}

// liveNodes returns the nodes that are not evicted.
func (t *Tracker) liveNodes() map[identity.UUID]discovery.NodeRecord {
	live := make(map[identity.UUID]discovery.NodeRecord)
	for _, n := range t.cfg.Registry.Nodes() {
		if n.State != discovery.StateEvicted {
			live[n.Node.UUID] = n
		}
	}
	return live
}

// isUsedElsewhere is an [enroll.UseCheck]. It pings the nodes, because one from before a reboot may still be listed.
func (t *Tracker) isUsedElsewhere(hash, boot string) bool {
	live := t.liveNodes()
	var others []identity.NodeID
	t.mu.Lock()
	for id, n := range live {
		if d := t.descriptions[id]; d.KeyHash == hash && d.Boot != "" && d.Boot != boot {
			others = append(others, n.Node)
		}
	}
	t.mu.Unlock()
	return t.cfg.Store.AnyAnswers(others)
}

// observe returns a snapshot of the node id, from its registry record n, which may be zero, and its own description. If
// the node sent no description, the names of its actors stand in for its pools. The caller holds t.mu.
func (t *Tracker) observe(id identity.UUID, n *discovery.NodeRecord, now time.Time) observation {
	s := observation{Node: identity.NodeID{Name: n.Node.Name, UUID: id}, Seen: now.UTC(), Version: n.Version}
	d, isDescribed := t.descriptions[id]
	s.Description = d.Description
	s.Cordon = nil // The ledger has it, so the record need not.
	s.Boot = ""    // It matters only while the node runs.
	// Users' own programs send no description.
	if !isDescribed && n.Actors > 0 {
		for _, r := range t.cfg.Registry.List(discovery.Query{Node: id.String(), NoEntities: true}) {
			// maxNodes also bounds this list. Names with a colon belong to internal actors or to those started on
			// demand for one key, not to pools.
			if len(s.Pools) < maxNodes && !strings.Contains(r.Actor.Name, ":") {
				s.Pools = append(s.Pools, enroll.MachinePool{Name: r.Actor.Name})
			}
		}
		s.Pools = sortedPools(s.Pools)
	}
	return s
}

// scanClients compares the broker's clients with the previous scan, and queues the arrivals, changes and departures of
// machines' nodes for saving. Listing clients is costly, and is skipped in a cluster without machines. Nodes publish
// descriptions of themselves periodically, and a description is dropped after three missed periods.
//
// A node that logged in with the cluster's shared key although its machine has its own is disconnected, after the lock
// is released, so that it logs in again with the machine's key.
func (t *Tracker) scanClients(now time.Time) {
	roster := t.cfg.Service.State.Roster()
	var logins []Login
	var live map[identity.UUID]discovery.NodeRecord
	if len(roster.Machines) > 0 {
		// live has the registry's records of the nodes that are not evicted.
		logins, live = loginsAt(t.cfg.Broker), t.liveNodes()
	}
	// The broker identifies the connections to close by a label, which names their node and machine.
	var outdated []string
	defer func() { t.cfg.Broker.Disconnect(outdated...) }()
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.descriptions, func(_ identity.UUID, d described) bool { return now.Sub(d.at) > 3*enroll.DescribeInterval })
	gone := maps.Clone(t.present)
	for _, l := range logins {
		delete(gone, l)
		// Machine is empty for a login with the shared key. The node's description then shows if it has a key of its
		// own.
		if l.Machine != "" {
			t.updateNode(l, live[l.Node], now)
		} else if roster.Find(t.descriptions[l.Node].KeyHash) != nil {
			outdated = append(outdated, l.Label())
		}
	}
	for l, s := range gone {
		delete(t.present, l)
		s.Seen = now.UTC()
		t.addUnsaved(l.Machine, s)
		if s.Stage == stageServing {
			t.departed[l] = s
		}
	}
	t.noteStops(now)
}

// updateNode updates the snapshot of the connected node l. To limit writes, the snapshot is queued for saving only if
// it changed or the last one is older than seenInterval. If the number of actors is unchanged, the previous pools are
// reused instead of searching the registry. The caller holds t.mu.
func (t *Tracker) updateNode(l Login, n discovery.NodeRecord, now time.Time) {
	before, actors := t.present[l], n.Actors
	// With zero actors, observe skips the search, and the pools are filled in from before.
	if actors == before.actors {
		n.Actors = 0
	}
	s := t.observe(l.Node, &n, now).filledFrom(before)
	s.actors = actors
	if s.KeyHash != "" || len(s.Pools) > 0 { // Commands have neither.
		s.Stage = stageServing
	}
	if s.equalExceptTime(before) && now.Sub(before.Seen) <= seenInterval {
		// Keep the time of the last save, from which seenInterval counts.
		s.Seen = before.Seen
	} else {
		t.addUnsaved(l.Machine, s)
	}
	t.present[l] = s
}

// addUnsaved remembers s until the store has it. The caller holds t.mu.
func (t *Tracker) addUnsaved(machine string, s observation) {
	t.unsaved[machine] = t.unsaved[machine].mergedWith([]observation{s})
}

// store cleans up after removed machines, and saves the changed records of the others. The cleanup (settle) evicts a
// machine's nodes, declares their runs lost, and deletes its record. A removed machine is cleaned up again if another
// of its nodes was seen since. A failure is logged only at debug level, because the next call retries and the store's
// status shows the problem.
func (t *Tracker) store(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, storeTimeout)
	defer stop()
	changed, removed := t.pending()
	if err := errors.Join(t.settle(ctx, removed), t.save(ctx, changed)); err != nil {
		t.cfg.Logger.Debug("records of machines not stored", slog.String("error", err.Error()))
	}
}

// pending returns the machines whose records must be saved, and the removed ones that need a cleanup.
func (t *Tracker) pending() (changed, removed []*enroll.Machine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	roster := t.cfg.Service.State.Roster() // Under the lock, so that it has each machine that was seen, unless that is forgotten.
	maps.DeleteFunc(t.isSettled, func(hash string, _ bool) bool { return roster.Find(hash) == nil })
	maps.DeleteFunc(t.unsaved, func(hash string, _ record) bool { return roster.Find(hash) == nil })
	for i := range roster.Machines {
		m := &roster.Machines[i]
		_, isUnsaved := t.unsaved[m.Hash]
		switch {
		case m.IsRemoved() && (isUnsaved || !t.isSettled[m.Hash]):
			removed = append(removed, m)
		case isUnsaved:
			changed = append(changed, m)
		}
	}
	return changed, removed
}

// readRecords returns the stored record of each machine, in the same order. Data is nil for a machine without one.
func (t *Tracker) readRecords(ctx context.Context, all []*enroll.Machine) ([]history.MachineNote, error) {
	ids := make([]identity.UUID, len(all))
	for i, m := range all {
		ids[i] = noteID(m)
	}
	return t.cfg.Store.MachineNotes(ctx, ids)
}

// save merges what this server has observed about the nodes of these machines into the machines' stored records.
// Another server may overwrite a record at the same time, so an observation stays unsaved until a later read shows that
// the store has it.
func (t *Tracker) save(ctx context.Context, changed []*enroll.Machine) error {
	notes, err := t.readRecords(ctx, changed)
	if err != nil {
		return err
	}
	var writes []history.MachineNote
	t.mu.Lock()
	for i, n := range notes {
		hash := changed[i].Hash
		if data := parseRecord(n.Data).mergedWith(t.unsaved[hash].Nodes).encode(); bytes.Equal(data, n.Data) {
			delete(t.unsaved, hash)
		} else {
			n.Data = data
			writes = append(writes, n)
		}
	}
	t.mu.Unlock()
	return t.cfg.Store.WriteMachineNotes(ctx, writes)
}

// sortedPools returns each of pools once.
func sortedPools(pools []enroll.MachinePool) []enroll.MachinePool {
	slices.SortFunc(pools, func(a, b enroll.MachinePool) int { return strings.Compare(a.Name+" "+a.Code, b.Name+" "+b.Code) })
	return slices.Compact(pools)
}
