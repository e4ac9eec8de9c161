package discovery

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Limits and lifetimes of a client's cache.
const (
	// maxNames limits the cached names. The least recently used one is forgotten.
	maxNames = 4096
	// nameTTL is how long a name stays cached after its last lookup.
	nameTTL = time.Minute
	// refreshEvery is how often a cached name is queried again, in case a notification was lost.
	refreshEvery = 10 * time.Second
	// refreshFirst is the delay of the first refresh. It is short because brokers may not have known the new
	// subscription yet.
	refreshFirst = time.Second
	// refreshAfterRollCall is the longest delay of a refresh once a registrar warms up. It has heard all nodes by then.
	refreshAfterRollCall = 2 * time.Second
	// avoidSuspectFor is how long a client avoids a node that it could not reach.
	avoidSuspectFor = 5 * time.Second
	// avoidReportedFor is how long a client avoids a node that a registrar reported as suspect or gone.
	avoidReportedFor = time.Minute
	// An answer that includes a reported node overrules the report if its query was sent at least overruleAfter
	// after the report.
	overruleAfter = time.Second
	// maxAvoided limits the avoided nodes. Further ones are not recorded.
	maxAvoided = 4096
)

// A view is a client's cache of live actors: those of its own node, those that registrars reported on other
// nodes, and the nodes to avoid. It has no clock: time is an argument. It is not safe for concurrent use.
//
// A view never caches that a name has no actor. A program may spawn an actor and tell other nodes about it before
// the registrars' notification arrives.
type view struct {
	node    identity.NodeID
	own     map[string]*ownActor        // the newest local actor of each name
	ownByID map[identity.UUID]*ownActor // all local actors
	names   map[string]*cachedName
	avoided map[identity.UUID]avoidance // by node

	avoidances uint64 // counts the changes of avoided
	editions   uint64 // the number of the latest edition
}

// An ownActor is an actor of this node, in the list of those with its name.
type ownActor struct {
	*op
	newer, older *ownActor
}

// A cachedName is what registrars have reported about one name.
type cachedName struct {
	name        string
	actors      []Entry                // on other nodes, the newest first; read it with list
	answered    bool                   // a registrar has answered at least once
	stale       bool                   // actors may be out of date, so the next lookup must ask
	version     uint64                 // counts invalidations, to detect one during a query
	used        time.Time              // time of the last lookup
	refreshAt   time.Time              // when to query again even without a notification
	watchers    map[chan struct{}]bool // the value is changesOnly; see Client.watch
	unsubscribe func()                 // nil until the name is subscribed to
	edition     edition
	changes
}

// An avoidance is a period in which lookups pass over a node's actors, because the node may be dead.
type avoidance struct {
	since, until time.Time
	reported     bool // a registrar reported the node
	gone         bool // the last report was that it has left or was evicted
}

func newView(node identity.NodeID) view {
	return view{
		node:    node,
		own:     make(map[string]*ownActor),
		ownByID: make(map[identity.UUID]*ownActor),
		names:   make(map[string]*cachedName),
		avoided: make(map[identity.UUID]avoidance),
	}
}

// put adds an actor of this node, or replaces it. A new actor must be the newest, so it goes to the front.
func (v *view) put(o *op) {
	if a := v.ownByID[o.Actor]; a != nil {
		a.op = o
		return
	}
	a := &ownActor{op: o, older: v.own[o.Name]}
	if a.older != nil {
		a.older.newer = a
	}
	v.own[o.Name], v.ownByID[o.Actor] = a, a
	v.names[o.Name].signal(true)
}

// drop removes an actor of this node, and signals the watchers of its name.
func (v *view) drop(actor identity.UUID) {
	a := v.ownByID[actor]
	if a == nil {
		return
	}
	delete(v.ownByID, actor)
	if a.older != nil {
		a.older.newer = a.newer
	}
	switch {
	case a.newer != nil:
		a.newer.older = a.older
	case a.older != nil:
		v.own[a.Name] = a.older
	default:
		delete(v.own, a.Name)
	}
	// An actor that ends cannot satisfy WaitFor, so only Watch needs to wake up.
	v.names[a.Name].signal(false)
}

// newestOwn returns this node's newest actor of that name.
func (v *view) newestOwn(name string) (e Entry, ok bool) {
	if a := v.own[name]; a != nil {
		return a.Entry(v.node), true
	}
	return e, false
}

// best returns the newest live actor with that name (rule 8), if the cache is fresh. If ok is false, the caller
// should ask a registrar. It does not allocate. A lookup in a fresh entry counts as a use, which keeps the name
// cached.
func (v *view) best(now time.Time, name string) (id identity.ActorID, ok bool) {
	k := v.names[name]
	if k == nil || !k.answered || k.stale {
		return id, false
	}
	k.used = now
	return v.cached(now, name)
}

// cached returns the newest live actor with that name, even from a stale entry.
func (v *view) cached(now time.Time, name string) (id identity.ActorID, ok bool) {
	own, hasOwn := v.newestOwn(name)
	if k := v.names[name]; k != nil {
		actors := k.list()
		for i := range actors {
			e := &actors[i]
			// The list is sorted, so from here on all are older than the local actor.
			if hasOwn && CompareAge(*e, own) > 0 {
				break
			}
			if !v.isAvoided(now, e.Actor.Node.UUID) {
				return e.Actor, true
			}
		}
	}
	return own.Actor, hasOwn
}

// doubt returns a doubtError if the name has a cached actor on another node. Callers use it after they found no
// usable actor, so that node must be avoided.
func (v *view) doubt(name string) error {
	if k := v.names[name]; k != nil && len(k.list()) > 0 {
		return unanswered(k.list()[0])
	}
	return nil
}

// candidates returns the actors that may be the newest live one of that name, in the order in which to try them.
// Those on avoided nodes are doubtful and come last. The newest actor of this node is certainly alive, so no older
// ones follow it. others are the actors on other nodes, the newest first.
func (v *view) candidates(now time.Time, name string, others []Entry) (good, doubtful []Entry) {
	own, hasOwn := v.newestOwn(name)
	for _, e := range others {
		switch {
		case hasOwn && CompareAge(e, own) > 0:
			return append(good, own), doubtful
		case v.isAvoided(now, e.Actor.Node.UUID):
			doubtful = append(doubtful, e)
		default:
			good = append(good, e)
		}
	}
	if hasOwn {
		good = append(good, own)
	}
	return good, doubtful
}

// all returns all actors of that name, the newest first: those of this node, and others.
func (v *view) all(name string, others []Entry) []Entry {
	all := slices.Clone(others)
	for a := v.own[name]; a != nil; a = a.older {
		all = append(all, a.Entry(v.node))
	}
	return distinct(all)
}

// distinct sorts entries, the newest first, and drops duplicates.
func distinct(entries []Entry) []Entry {
	slices.SortFunc(entries, CompareAge)
	return slices.CompactFunc(entries, func(a, b Entry) bool { return a.Actor.Equal(b.Actor) })
}

// live returns all known actors of that name that are not on avoided nodes.
func (v *view) live(now time.Time, name string) []Entry {
	var others []Entry
	if k := v.names[name]; k != nil {
		others = k.list()
	}
	return slices.DeleteFunc(v.all(name, others), func(e Entry) bool { return v.isAvoided(now, e.Actor.Node.UUID) })
}

// entry returns the cache entry of a name, and creates it if necessary. If the cache is full, it evicts the least
// recently used entry without watchers, which the caller must unsubscribe from. If all have watchers, evicted is nil
// and the cache grows beyond maxNames.
func (v *view) entry(now time.Time, name string) (k, evicted *cachedName) {
	if k = v.names[name]; k != nil {
		return k, nil
	}
	if len(v.names) >= maxNames {
		for _, other := range v.names {
			if len(other.watchers) == 0 && (evicted == nil || other.used.Before(evicted.used)) {
				evicted = other
			}
		}
		v.forget(evicted)
	}
	k = &cachedName{name: name, used: now, watchers: make(map[chan struct{}]bool)}
	v.names[name] = k
	return k, evicted
}

// forget removes k from the cache, unless it is nil or has been removed already. The name may have a newer entry by
// now, which must stay.
func (v *view) forget(k *cachedName) {
	if k != nil && v.names[k.name] == k {
		delete(v.names, k.name)
	}
}

// isCached reports whether k is still in the cache.
func (v *view) isCached(k *cachedName) bool { return v.names[k.name] == k }

// isIdle reports whether k is not worth keeping, because the name has neither actors nor watchers.
func (v *view) isIdle(k *cachedName) bool {
	return len(k.list()) == 0 && len(k.watchers) == 0 && v.own[k.name] == nil
}

// storeAnswer stores a registrar's answer in k. asked and version are the time and k.version when the query was sent.
// A partial answer is added to the cached actors, and the nodes in a doubtful one are avoided. After either, or if k
// was invalidated during the query, k stays stale, so the next lookup asks again. state is the State of the answer,
// and zero if it is complete.
func (v *view) storeAnswer(asked, now time.Time, k *cachedName, version uint64, found []Entry, state uint8) {
	if state == answerPartial {
		found = distinct(slices.Concat(found, k.list()))
	}
	isNew := !slices.EqualFunc(found, k.list(), func(a, b Entry) bool { return a.Actor.Equal(b.Actor) })
	k.actors = found
	k.stale = k.version != version || state != 0
	k.refreshAt = now.Add(refreshEvery - refreshJitter(k.name, now))
	if !k.answered {
		k.answered, k.refreshAt = true, now.Add(refreshFirst)
	}
	for _, e := range found {
		id := e.Actor.Node.UUID
		if state == answerDoubtful {
			v.avoid(now, id, avoidSuspectFor, true)
			continue
		}
		if a, ok := v.avoided[id]; ok && a.reported && asked.Sub(a.since) >= overruleAfter {
			v.markAlive(id) // The notification that the node is back was lost.
			isNew = true
		}
	}
	if isNew { // Otherwise a watcher that asks whenever it is woken would wake itself.
		k.signal(false)
	}
}

// refreshJitter returns a pseudo-random duration below two seconds, so that not all names are refreshed at once.
func refreshJitter(name string, now time.Time) time.Duration {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // It never fails.
	// The multiplier is that of Fibonacci hashing. It spreads consecutive seconds over all 32 bits.
	return time.Duration(h.Sum32()^uint32(now.Unix()*0x9E3779B1)) % (2 * time.Second)
}

// invalidate marks a name as stale and wakes its watchers, because its actors have changed.
func (v *view) invalidate(name string) {
	if k := v.names[name]; k != nil {
		k.markStale()
		k.signal(true)
	}
}

// markStale makes the next lookup ask a registrar. The new version keeps a query that is already in flight from
// making k fresh again.
func (k *cachedName) markStale() {
	k.stale = true
	k.version++
}

// invalidateAll invalidates all names, because notifications may have been lost.
func (v *view) invalidateAll() {
	for name := range v.names {
		v.invalidate(name)
	}
}

// removeMissing removes an actor that its own node says it does not have.
func (v *view) removeMissing(actor identity.ActorID) {
	k := v.names[actor.Name]
	if k == nil {
		return
	}
	// Lookups read the old slice without the lock, so it is copied. The name becomes stale because another actor may
	// have taken it.
	k.actors = slices.DeleteFunc(slices.Clone(k.list()), func(e Entry) bool { return e.Actor.Equal(actor) })
	k.markStale()
	k.signal(false)
}

// applyNodeState applies a registrar's notification about an instance. If the instance is suspect or gone, its
// actors are hidden at once.
func (v *view) applyNodeState(now time.Time, node identity.UUID, state uint8) {
	switch state {
	case nodeBack: // The answers cached while the node was hidden lack its actors.
		v.markAlive(node)
		v.invalidateAll()
		return
	case nodeSuspect, nodeGone:
		v.avoid(now, node, avoidReportedFor, true)
		// The node has no entry if avoid has reached maxAvoided.
		if a, ok := v.avoided[node]; ok {
			a.gone = state == nodeGone
			v.avoided[node] = a
		}
	default: // The state is from a later release.
		return
	}
	for _, k := range v.names {
		isOnNode := func(e Entry) bool { return e.Actor.Node.UUID == node }
		if !slices.ContainsFunc(k.list(), isOnNode) {
			continue
		}
		// The actors of a suspect node stay cached: a lookup that finds no other must not report "not found". The
		// slice is copied because lookups read it without the lock.
		if state == nodeGone {
			k.actors = slices.DeleteFunc(slices.Clone(k.actors), isOnNode)
		}
		k.signal(true)
	}
}

// avoid hides a node's actors for at least d. isNew is false if they were hidden already. reported says that a
// registrar, and not this client, found the node silent. Only such an avoidance can be overruled by a later answer;
// see storeAnswer.
func (v *view) avoid(now time.Time, node identity.UUID, d time.Duration, reported bool) (isNew bool) {
	old, ok := v.avoided[node]
	isNew = !v.isAvoided(now, node)
	if ok || len(v.avoided) < maxAvoided {
		v.avoidances++
		v.avoided[node] = avoidance{since: now, until: laterOf(old.until, now.Add(d)), reported: reported || old.reported, gone: old.gone}
	}
	return isNew
}

// markAlive stops avoiding a node, because it has answered.
func (v *view) markAlive(node identity.UUID) {
	if _, ok := v.avoided[node]; ok {
		v.avoidances++
		delete(v.avoided, node)
	}
}

// isAvoided reports whether lookups pass over the node's actors now. Usually no node is avoided, and the first check
// then spares Query the map lookup.
func (v *view) isAvoided(now time.Time, node identity.UUID) bool {
	if len(v.avoided) == 0 {
		return false
	}
	a, ok := v.avoided[node]
	return ok && now.Before(a.until)
}

// sweep removes the avoidances that have expired.
func (v *view) sweep(now time.Time) {
	for node, a := range v.avoided {
		if !now.Before(a.until) {
			delete(v.avoided, node)
		}
	}
}

// expire forgets the names that have not been used recently, and returns them as dropped. due lists the names to
// refresh, the most overdue first.
func (v *view) expire(now time.Time) (due []string, dropped []*cachedName) {
	v.sweep(now)
	var refresh []*cachedName
	for _, k := range v.names {
		switch {
		case len(k.watchers) == 0 && now.Sub(k.used) >= nameTTL:
			v.forget(k)
			dropped = append(dropped, k)
		case !now.Before(k.refreshAt):
			refresh = append(refresh, k)
			k.age()
		}
	}
	slices.SortFunc(refresh, func(a, b *cachedName) int {
		return cmp.Or(a.refreshAt.Compare(b.refreshAt), cmp.Compare(a.name, b.name))
	})
	for _, k := range refresh {
		due = append(due, k.name)
	}
	return due, dropped
}

// signal wakes the watchers of k, which may be nil. Watchers with changesOnly are woken only if isChange is set.
// isChange marks news that may let a failed Find succeed: a new local actor, a notification, or a reconnect. The
// results of this client's own queries and probes are no such news.
func (k *cachedName) signal(isChange bool) {
	if k == nil {
		return
	}
	k.edition = edition{}
	for ch, changesOnly := range k.watchers {
		if changesOnly && !isChange {
			continue
		}
		select {
		case ch <- struct{}{}:
		default: // The watcher already has a pending signal.
		}
	}
}
