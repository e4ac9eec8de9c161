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
	// interval is how often a keeper looks at the clients of its broker.
	interval = time.Second
	// storeTimeout bounds a round of reads and writes.
	storeTimeout = 8 * time.Second
	// maxDescriptions is how many nodes a keeper has the descriptions of. It ignores those of further ones.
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
	LoseRunsOf(node identity.UUID, how string) error
}

// A Config configures a [Keeper]. It needs all fields.
type Config struct {
	Service  *enroll.Service
	Broker   Broker
	Registry Registry
	Store    Store
	Bus      transport.Bus
	Realm    string
	Logger   *slog.Logger
}

// A Keeper records the machines that are connected to one server, and shuts out those that were removed.
type Keeper struct {
	cfg     Config
	stop    func()
	running sync.WaitGroup

	mu           sync.Mutex // Guards what follows. It is not held while the store is used.
	descriptions map[identity.UUID]described
	present      map[Login]sighting // The nodes of machines at this broker, as they were last noted.
	unsaved      map[string]record  // What the store may lack, by the hash of the machine.
	isSettled    map[string]bool    // It has each removed machine that the keeper has heard of.
	resets       resets
}

type described struct {
	enroll.Description
	at time.Time
}

// Start starts a keeper, which the caller must stop, and wait for.
func Start(cfg Config) (*Keeper, error) {
	k := newKeeper(cfg)
	unsubscribe, err := cfg.Bus.Subscribe(enroll.DescriptionSubject(cfg.Realm, "*"), "", k.receive)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	k.stop = func() { cancel(); unsubscribe() }
	cfg.Service.OnRemoval(k.expel)
	k.running.Go(func() { repeat(ctx, func() { k.look(time.Now()); k.expel() }) })
	k.running.Go(func() { repeat(ctx, func() { k.store(ctx) }) }) // It may wait for the store, which must not delay the first.
	return k, nil
}

func newKeeper(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, descriptions: make(map[identity.UUID]described), present: make(map[Login]sighting)}
	k.unsaved = make(map[string]record)
	k.isSettled = make(map[string]bool)
	for _, m := range cfg.Service.State.Roster().Machines {
		if m.IsRemoved() { // An earlier start may not have finished that.
			k.isSettled[m.Hash] = false
		}
	}
	return k
}

func repeat(ctx context.Context, chore func()) {
	for sleep.For(ctx, interval) == nil {
		chore()
	}
}

// Stop makes the keeper end.
func (k *Keeper) Stop() { k.stop() }

// Wait returns when the keeper has ended.
func (k *Keeper) Wait() { k.running.Wait() }

// receive takes the description of a node.
func (k *Keeper) receive(subject, _ string, data []byte) {
	var node identity.UUID
	d := described{at: time.Now()}
	if len(data) > enroll.MaxDescription || json.Unmarshal(data, &d.Description) != nil {
		return
	}
	if node.UnmarshalText([]byte(subject[strings.LastIndexByte(subject, '.')+1:])) != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, isKnown := k.descriptions[node]; isKnown || len(k.descriptions) < maxDescriptions {
		k.descriptions[node] = d
	}
}

// liveNodes returns the nodes that are not evicted.
func (k *Keeper) liveNodes() map[identity.UUID]discovery.NodeRecord {
	live := make(map[identity.UUID]discovery.NodeRecord)
	for _, n := range k.cfg.Registry.Nodes() {
		if n.State != discovery.StateEvicted {
			live[n.Node.UUID] = n
		}
	}
	return live
}

// sight returns what is known about a node now. n is zero if the registry lacks it. The caller holds k.mu.
func (k *Keeper) sight(id identity.UUID, n *discovery.NodeRecord, now time.Time) sighting {
	s := sighting{Node: identity.NodeID{Name: n.Node.Name, UUID: id}, Seen: now.UTC(), Version: n.Version}
	d, isDescribed := k.descriptions[id]
	s.Description = d.Description
	if !isDescribed && n.Actors > 0 { // It is of release 0.4, or a program.
		for _, r := range k.cfg.Registry.List(discovery.Query{Node: id.String()}) {
			if len(s.Pools) < maxNodes && !strings.Contains(r.Actor.Name, ":") { // Entities and our own actors have a colon.
				s.Pools = append(s.Pools, enroll.MachinePool{Name: r.Actor.Name})
			}
		}
		s.Pools = sortedPools(s.Pools)
	}
	return s
}

// look notes which nodes of machines have come, changed or gone. It also disconnects the nodes that use the shared key
// although their machine has its own, so that they log in again.
func (k *Keeper) look(now time.Time) {
	roster := k.cfg.Service.State.Roster()
	var logins []Login
	var live map[identity.UUID]discovery.NodeRecord
	if len(roster.Machines) > 0 {
		logins, live = loginsAt(k.cfg.Broker), k.liveNodes()
	}
	var outdated []string
	defer func() { k.cfg.Broker.Disconnect(outdated...) }()
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.descriptions, func(_ identity.UUID, d described) bool { return now.Sub(d.at) > 3*enroll.DescribeInterval })
	gone := maps.Clone(k.present)
	for _, l := range logins {
		delete(gone, l)
		if l.Machine != "" {
			k.lookAt(l, live[l.Node], now)
		} else if roster.Find(k.descriptions[l.Node].KeyHash) != nil { // M4
			outdated = append(outdated, l.Label())
		}
	}
	for l, s := range gone {
		delete(k.present, l)
		s.Seen = now.UTC()
		k.note(l.Machine, s)
	}
}

// lookAt notes the node of l if it is new, has changed, or is due. The caller holds k.mu.
func (k *Keeper) lookAt(l Login, n discovery.NodeRecord, now time.Time) {
	before, actors := k.present[l], n.Actors
	if actors == before.actors { // A list of them takes time.
		n.Actors = 0
	}
	s := k.sight(l.Node, &n, now).or(before)
	s.actors = actors
	if s.isLike(before) && now.Sub(before.Seen) <= seenInterval {
		s.Seen = before.Seen
	} else {
		k.note(l.Machine, s)
	}
	k.present[l] = s
}

// note remembers s until the store has it. The caller holds k.mu.
func (k *Keeper) note(machine string, s sighting) {
	k.unsaved[machine] = k.unsaved[machine].with([]sighting{s})
}

// store settles the removed machines, and saves the records that have changed. After a failure, the next round tries
// again, and the status of the store says what is wrong.
func (k *Keeper) store(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, storeTimeout)
	defer stop()
	roster := k.cfg.Service.State.Roster()
	var changed, removed []*enroll.Machine
	k.mu.Lock()
	for i := range roster.Machines {
		m := &roster.Machines[i]
		_, isUnsaved := k.unsaved[m.Hash]
		switch {
		case m.IsRemoved() && (isUnsaved || !k.isSettled[m.Hash]):
			removed = append(removed, m)
		case isUnsaved:
			changed = append(changed, m)
		}
	}
	k.mu.Unlock()
	if err := errors.Join(k.settle(ctx, removed), k.save(ctx, changed)); err != nil {
		k.cfg.Logger.Debug("records of machines not stored", slog.String("error", err.Error()))
	}
}

// read returns the note of each machine.
func (k *Keeper) read(ctx context.Context, all []*enroll.Machine) ([]history.MachineNote, error) {
	ids := make([]identity.UUID, len(all))
	for i, m := range all {
		ids[i] = noteID(m)
	}
	return k.cfg.Store.MachineNotes(ctx, ids)
}

// save writes what the records of these machines lack. Another server may write at the same time, so only a later read
// shows that the store has it (M2).
func (k *Keeper) save(ctx context.Context, changed []*enroll.Machine) error {
	notes, err := k.read(ctx, changed)
	if err != nil {
		return err
	}
	var writes []history.MachineNote
	k.mu.Lock()
	for i, n := range notes {
		hash := changed[i].Hash
		if data := parseRecord(n.Data).with(k.unsaved[hash].Nodes).encode(); bytes.Equal(data, n.Data) {
			delete(k.unsaved, hash)
		} else {
			n.Data = data
			writes = append(writes, n)
		}
	}
	k.mu.Unlock()
	return k.cfg.Store.WriteMachineNotes(ctx, writes)
}

// sortedPools returns each of pools once.
func sortedPools(pools []enroll.MachinePool) []enroll.MachinePool {
	slices.SortFunc(pools, func(a, b enroll.MachinePool) int { return strings.Compare(a.Name+" "+a.Code, b.Name+" "+b.Code) })
	return slices.Compact(pools)
}
