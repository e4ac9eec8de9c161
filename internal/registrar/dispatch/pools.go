package dispatch

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of what is known about names.
const (
	// maxNames is for how many names the queue accepts runs without a live actor. Further names need one.
	maxNames         = 4096
	keepName         = 30 * 24 * time.Hour // How long a name is known after its last actor.
	rewriteNameAfter = 24 * time.Hour      // How often that is written down while it has one.
	maxLoad          = time.Hour           // How long a pool is taken to load at most.

	maxVariants = 8 // For each name. The oldest one is dropped.
	// keepVariant is how long a variant outlasts its node while other pools have the name. The newest one has not been
	// replaced by an update, so it lasts for keepNewest.
	keepVariant = time.Hour
	keepNewest  = 7 * 24 * time.Hour
	maxExists   = 256 // The most endpoints in nameData.Exists, and the most bytes of each.
)

// A poolTable knows which runs the actors of each name take. It stores what pools have declared, so that runs can be
// checked while no node is up, and caches which actors are alive.
type poolTable struct {
	cfg   *Config
	round *round
	order *order.Machine

	names    map[string]nameNote
	goActors map[goEndpoint]identity.UUID // An actor that has each endpoint. It may have ended.

	ofEntities map[goEndpoint]bool // The endpoints of kinds of which a run has succeeded in this term.

	actors    map[string][]identity.ActorID // By name.
	takers    map[identity.NodeID]bool
	nodeNames map[string]bool // Those of takers.
	proxy     identity.NodeID // It takes the runs for nodes that take none. Zero if no node takes any.
	refreshed time.Time       // When the fields above were set.
	refreshes int             // How often.
}

func newPoolTable(cfg *Config, rd *round, o *order.Machine) *poolTable {
	return &poolTable{
		cfg: cfg, round: rd, order: o,
		names:  make(map[string]nameNote),
		actors: make(map[string][]identity.ActorID),
		takers: make(map[identity.NodeID]bool),
	}
}

// A nameNote is what is known about the actors with one name.
type nameNote struct {
	note *store.Note
	nameData
}

// A nameData is the data of the note of a name.
type nameData struct {
	queue.Pool           // The last declaration.
	Variants   []variant `cbor:"32,keyasint,omitempty"` // The oldest first.
	// Exists says for the endpoints of accepted runs whether any actor is known to have had them.
	Exists map[string]bool `cbor:"33,keyasint,omitempty"`
	// Codes has the code that the actors run, or have lately run. A zero Code stands for any.
	Codes []queue.Code `cbor:"34,keyasint,omitempty"`
}

// A variant is the last declaration of the pools that have the same name, endpoints and allowed owners.
type variant struct {
	queue.Pool
	Gone time.Time `cbor:"32,keyasint,omitzero"` // Since when only other nodes have the name.
}

// with returns a copy of d that includes the declaration p. Pools with one name may differ, as during a rolling update,
// so d keeps a variant for each set of endpoints and allowed owners, up to maxVariants.
//
// p replaces an equal variant, a different variant from the same node, and all variants of the other kind of pool
// (functions or programs). A pool that is still loading has nil Endpoints; it adds no variant, and leaves that of its
// node in place.
func (d nameData) with(p queue.Pool) nameData {
	d.Pool = p
	isAlike := func(v variant) bool {
		return slices.Equal(v.Endpoints, p.Endpoints) && slices.Equal(v.Allow, p.Allow)
	}
	d.Variants = slices.DeleteFunc(slices.Clone(d.Variants), func(v variant) bool {
		isOutdated := p.Endpoints != nil && v.Node == p.Node && !isAlike(v)
		return isOutdated || v.NoPrograms != p.NoPrograms
	})
	if i := slices.IndexFunc(d.Variants, isAlike); i >= 0 {
		d.Variants[i] = variant{Pool: p}
	} else if p.Endpoints != nil {
		d.Variants = append(d.Variants, variant{Pool: p})
	}
	// The variants are ordered by age, so this drops the oldest.
	d.Variants = d.Variants[max(0, len(d.Variants)-maxVariants):]
	return d
}

// poolFor returns the newest declaration that allows owner and has endpoint. Pools with one name may differ, so it
// tries the latest declaration, d.Pool, and then the variants. If none fits, it returns d.Pool and false.
func (d nameData) poolFor(owner, endpoint string) (queue.Pool, bool) {
	// Clip keeps append from writing into the array that copies of d share.
	for _, v := range slices.Backward(append(slices.Clip(d.Variants), variant{Pool: d.Pool})) {
		if v.Allows(owner) && slices.Contains(v.Endpoints, endpoint) {
			return v.Pool, true
		}
	}
	return d.Pool, false
}

// knownEndpoints returns the endpoints that pools declare. For a Go actor, which declares none, it returns those that it
// is known to have had.
func (d nameData) knownEndpoints() (all []string) {
	for _, v := range d.Variants {
		all = append(all, v.Endpoints...)
	}
	for endpoint, exists := range d.Exists {
		if exists && len(d.Variants) == 0 {
			all = append(all, endpoint)
		}
	}
	return all
}

// adopt loads the stored record n, which has what pools declared under one actor name. It ignores a damaged record.
// A record may have only the last declaration, which then becomes the only one in d.Variants. A new revision of the
// known record always applies; of two different records for one name, the newer wins.
func (pt *poolTable) adopt(n *store.Note) {
	var d nameData
	if queue.Unmarshal(n.Data, &d) != nil {
		return
	}
	if d.Variants == nil {
		d = d.with(d.Pool)
	}
	if old := pt.names[d.Name].note; old == nil || old.ID == n.ID || old.Changed.Before(n.Changed) {
		pt.names[d.Name] = nameNote{n, d}
	}
}

// save stores d, the endpoints and owners that the pools with one actor name accept. It does nothing if d is nameless
// or unchanged, or if a new name would exceed maxNames. Runs for a name that is not stored are accepted only while it
// has a live actor, unless Config.QueueFor lists it. A new name invalidates the cache of live actors, which was
// filtered by the names known before.
func (pt *poolTable) save(d nameData) {
	old, isKnown := pt.names[d.Name]
	hasRoom := isKnown || len(pt.names) < maxNames
	if d.Name == "" || !hasRoom || reflect.DeepEqual(d, old.nameData) {
		return
	}
	// Write the next revision of the name's stored record, and load it into pt.names.
	pt.adopt(pt.round.writeNote(old.note, store.NotePool, queue.Marshal(d)))
	if !isKnown {
		pt.invalidateActors()
	}
}

// declare stores which endpoints and owners a pool accepts. If runs were queued for one of these endpoints before any
// actor had it, the endpoint is no longer suspected to be a typo.
func (pt *poolTable) declare(p queue.Pool) {
	pt.save(pt.names[p.Name].with(p))
	for _, endpoint := range p.Endpoints {
		if pt.mayBeTypo(p.Name, endpoint) {
			// true records that an actor has the endpoint.
			pt.noteEndpoint(p.Name, endpoint, true)
		}
	}
}

// noteEndpoint records that runs ask for an endpoint of the actors called name, and whether an actor is known to have
// it. That later tells a typo from a pool that is merely down. An endpoint that once existed stays so. New entries are
// limited in number and length, because clients choose them. The map is copied so that save can detect the change.
func (pt *poolTable) noteEndpoint(name, endpoint string, exists bool) {
	d := pt.names[name].nameData
	existed, isNoted := d.Exists[endpoint]
	if isNews := !isNoted || exists && !existed; !isNews || len(endpoint) >= maxExists {
		return
	}
	all := make(map[string]bool)
	maps.Copy(all, d.Exists)
	if exists && !isNoted && len(all) >= maxExists { // Typos must not keep out an endpoint that exists.
		maps.DeleteFunc(all, func(_ string, hasExisted bool) bool { return !hasExisted })
	}
	if !isNoted && len(all) >= maxExists {
		return
	}
	all[endpoint] = exists
	d.Name, d.Exists = name, all
	pt.save(d)
}

// mayBeTypo reports whether runs for an endpoint were accepted without a check, and no actor has had it since.
func (pt *poolTable) mayBeTypo(name, endpoint string) bool {
	exists, isNoted := pt.names[name].Exists[endpoint]
	return isNoted && !exists && !lease.IsEntity(name) // A host does not know the endpoints of its entities.
}

// hasHad reports whether an actor is known to have had the endpoint of n.
func (pt *poolTable) hasHad(n need) bool {
	endpoint, _ := order.Split(n.endpoint)
	_, isDeclared := pt.names[n.Actor].poolFor(n.Owner, endpoint)
	return isDeclared || pt.names[n.Actor].Exists[endpoint]
}

// lookup returns what has been declared for a name. It is zero for an unknown name.
func (pt *poolTable) lookup(name string) nameData { return pt.names[name].nameData }

// knownNames returns the names for which runs are accepted without a live actor. It may have duplicates.
func (pt *poolTable) knownNames() []string {
	return slices.AppendSeq(slices.Clone(pt.cfg.QueueFor), maps.Keys(pt.names))
}

func (pt *poolTable) isKnown(name string) bool {
	return pt.names[name].note != nil || slices.Contains(pt.cfg.QueueFor, name)
}

// isLoading reports whether a pool with that name has lately begun to load. It may have endpoints that others lack.
func (pt *poolTable) isLoading(name string) bool {
	n := pt.names[name]
	return n.NoPrograms && n.Endpoints == nil && pt.round.now.Sub(n.note.Changed) < maxLoad
}

// checkName decides on a run that no declared pool accepts. An unknown actor name is refused. If an actor is alive, the
// client must ask its node. Otherwise the last declaration decides: the run is refused if that declaration rules it
// out, and gets the zero Answer if the pool's endpoints are not known yet.
func (pt *poolTable) checkName(subqueue queue.Subqueue, endpoint string) queue.Answer {
	known := pt.lookup(subqueue.Actor).knownEndpoints()
	hasOnlyFunctions := len(known) > 0 && !queue.HasPrograms(known)
	switch last := pt.names[subqueue.Actor].Pool; {
	case !pt.isKnown(subqueue.Actor):
		return refusal(queue.Unknown, "the cluster has had no actor %q", subqueue.Actor)
	case len(pt.actorsOf(subqueue.Actor)) > 0:
		// The stored declarations may be out of date, and the live actor knows better.
		return refusal(queue.AskNode, "a node must check this run")
	case !last.Allows(subqueue.Owner):
		return refuseOwner(subqueue.Owner)
	case last.Endpoints != nil:
		// The endpoints are known and the owner is allowed, so the endpoint must be what did not match.
		return refusal(queue.NoEndpoint, "actor %q has last declared %q, but not %q", subqueue.Actor, last.Endpoints, endpoint)
	case (last.NoPrograms || hasOnlyFunctions) && strings.HasSuffix(endpoint, spread.ProgramSuffix):
		// It is a Go actor, or a pool of functions that is still loading, and the run asks for a program.
		return refusal(queue.NoEndpoint, "actor %q is no pool of programs", subqueue.Actor)
	}
	return queue.Answer{}
}

func refuseOwner(owner string) queue.Answer {
	return refusal(queue.NotAllowed, "%q may not use this pool; the pool's operator can add that name to its setting allow", owner)
}

// expire ages the stored records (notes) of what pools declared under each name. A recently written record only loses
// the declarations of nodes that are long gone. An older one is rewritten if its name has waiting runs or live actors,
// which resets its age. A name that stays unused for keepName is forgotten.
func (pt *poolTable) expire() {
	for name, n := range pt.names {
		switch age := pt.round.now.Sub(n.note.Changed); {
		case actorname.IsEntity(name): // A store may have a note for each key.
			pt.round.deleteNote(n.note)
			delete(pt.names, name)
		case age < rewriteNameAfter:
			pt.expireVariants(n.nameData)
		case pt.order.Waiting(name) > 0 || len(pt.actorsOf(name)) > 0:
			pt.adopt(pt.round.writeNote(n.note, store.NotePool, n.note.Data))
		case age > keepName:
			pt.round.deleteNote(n.note)
			delete(pt.names, name)
		}
	}
}

// expireVariants drops outdated declarations of a pool. Nodes may declare one name with different endpoints or owners,
// and d.Variants has each such variant, the oldest first. A variant is dropped when its node has been gone for too
// long. That time counts only while other nodes serve the name, so an outage of the whole pool drops nothing. A sole
// variant always stays. The newest one was not superseded by an update, so it stays for longer.
func (pt *poolTable) expireVariants(d nameData) {
	actors, all := pt.actorsOf(d.Name), d.Variants
	if len(all) < 2 {
		return
	}
	d.Variants = nil
	for i, v := range all {
		keep := keepVariant
		if i == len(all)-1 {
			keep = keepNewest
		}
		switch {
		case len(actors) == 0 || slices.ContainsFunc(actors, func(a identity.ActorID) bool { return a.Node.Name == v.Node }):
			v.Gone = time.Time{}
		case v.Gone.IsZero():
			v.Gone = pt.round.now
		case pt.round.now.Sub(v.Gone) > keep:
			// Drop the variant.
			continue
		}
		d.Variants = append(d.Variants, v)
	}
	pt.save(d)
}

// checkTemplate refuses a schedule whose runs no actor would accept, and otherwise returns the zero Answer. a.Checked
// means only that the client has asked a live actor, so the owner's permission is checked regardless.
func (pt *poolTable) checkTemplate(a *queue.Add) (refused queue.Answer) {
	if refused = pt.cfg.checkServers(&a.Waiting); refused.Refusal != 0 {
		return refused
	}
	subqueue := subqueueOf(&a.Record.Run)
	if lease.IsEntity(subqueue.Actor) {
		return pt.checkKind(a)
	}
	pool, isDeclared := pt.names[subqueue.Actor].poolFor(subqueue.Owner, a.Waiting.Endpoint)
	isSeen := a.GoActor != identity.UUID{}
	a.GoActor = identity.UUID{} // The ticks outlast that actor.
	switch {
	case !pool.Allows(subqueue.Owner):
		return refuseOwner(subqueue.Owner)
	case isDeclared || isSeen:
		pt.noteEndpoint(subqueue.Actor, a.Waiting.Endpoint, true) // The first tick may come during a rollback.
	case !a.Checked && !pt.mayAwaitEndpoint(a):
		// Nobody has confirmed the endpoint. If an actor is alive, the client is told to ask it. Otherwise the pool's
		// last declaration decides.
		return pt.checkName(subqueue, a.Waiting.Endpoint)
	}
	return refused
}
