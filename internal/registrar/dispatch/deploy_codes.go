package dispatch

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// Nothing shows whether code that has gone will return: a deploy may be rolled back, and a machine that has stopped may
// be restarting. So all code counts for a while after it has gone.

const (
	// Limit (runs): Time for which a rejected run waits for [code that has gone](new-code.md#when-a-version-is-away): {}.
	// Then the run fails with the error of a worker, unless its `deploy_wait` lasts longer.
	keepCode = 5 * time.Minute

	maxStoredCodes = 16 // For each name. If it has more, the next term waits for unknown code.
)

// A codeTable knows which code the actors of each name run, and which they have lately run.
type codeTable struct {
	round *round
	pools *poolTable

	// all has each actor under its id. Code that belongs to no actor is under an id of its own, and so counts as gone.
	all       map[identity.UUID]*actorCode
	gone      map[string][]*actorCode // By name.
	updated   time.Time               // When gone was set.
	refreshes int                     // That of pools at that time.
	isAwaited map[need]bool           // Whether these runs were found to wait for other code since then.
	loads     map[string]loadSeries   // By name.
}

// A loadSeries has the loads of a name that were declared since it last got a new actor. They share one time limit, so that
// a machine which restarts again and again does not prolong the wait of a run.
type loadSeries struct{ first, last time.Time }

// An actorCode is what is known about the code of an actor.
type actorCode struct {
	name, node  string
	code        queue.Code
	isReported  bool // The actor has described it since its pool was last declared.
	isReloading bool
	loadsSince  time.Time // Zero unless it stands for a pool that has no actor yet.
	until       time.Time // When it is forgotten. Zero while its actor is alive.
}

func newCodeTable(rd *round, pools *poolTable) *codeTable {
	return &codeTable{
		round: rd, pools: pools, updated: rd.now,
		all:       make(map[identity.UUID]*actorCode),
		gone:      make(map[string][]*actorCode),
		isAwaited: make(map[need]bool),
		loads:     make(map[string]loadSeries),
	}
}

// load adopts the code that the last term has known, because the machines with other code may be the first to return.
func (ct *codeTable) load() {
	for name, n := range ct.pools.names {
		if lease.IsEntity(name) { // Their runs never move to other code.
			continue
		}
		codes := n.Codes
		if codes == nil { // A stored name may have none.
			codes = []queue.Code{{}}
		}
		for _, c := range codes {
			if _, isTaken := ct.all[c.Actor]; isTaken || c.Actor == (identity.UUID{}) {
				ct.addGone(actorCode{name: name, code: c})
			} else {
				ct.all[c.Actor] = &actorCode{name: name, code: c}
			}
		}
	}
}

// save stores the code of each name that has live actors, if that has changed. Actors with one hash take one entry.
func (ct *codeTable) save() {
	ct.update()
	byName := make(map[string]map[queue.Code]bool)
	for _, c := range ct.all {
		if byName[c.name] == nil {
			byName[c.name] = make(map[queue.Code]bool)
		}
		byName[c.name][versionOf(c.code)] = true
	}
	for name, codes := range byName {
		if len(codes) > maxStoredCodes {
			codes = map[queue.Code]bool{{}: true}
		}
		d := ct.pools.lookup(name)
		isSame := len(codes) == len(d.Codes) && !slices.ContainsFunc(d.Codes, func(c queue.Code) bool { return !codes[c] })
		if !isSame && !lease.IsEntity(name) && len(ct.pools.actorsOf(name)) > 0 {
			d.Codes = slices.Collect(maps.Keys(codes))
			ct.pools.save(d)
		}
	}
}

// versionOf returns a value that is equal for actors which are known to run the same code as c.
func versionOf(c queue.Code) queue.Code {
	if c.Hash != "" {
		return queue.Code{Hash: c.Hash}
	}
	return c
}

// of returns what is known about the code of an actor.
func (ct *codeTable) of(actor identity.UUID) actorCode {
	if c := ct.all[actor]; c != nil {
		return *c
	}
	return actorCode{code: queue.Code{Actor: actor}}
}

// goneOf returns the code that a name has lately had, apart from its live actors. These may run the same code.
func (ct *codeTable) goneOf(name string) []*actorCode {
	ct.update()
	return ct.gone[name]
}

// hasLeft reports whether an actor has lately gone.
func (ct *codeTable) hasLeft(actor identity.UUID) bool {
	ct.update()
	return !ct.of(actor).until.IsZero()
}

// addGone adds code that belongs to no live actor.
func (ct *codeTable) addGone(c actorCode) {
	c.until = cmp.Or(c.until, ct.round.now.Add(keepCode))
	ct.all[identity.New()] = &c
	ct.gone[c.name] = append(ct.gone[c.name], &c)
}

// noteWant records which code the actor of w runs, and reports whether that is news.
func (ct *codeTable) noteWant(w *queue.Want) bool {
	if w.Workers == 0 && w.CodeHash == "" { // It only says why runs are not taken.
		return false
	}
	old := ct.of(w.Actor.UUID)
	if ct.all[w.Actor.UUID] == nil {
		delete(ct.loads, w.Subqueue.Actor)
	}
	if old.isReported && old.code != w.Code() {
		old.until = time.Time{} // It counts from now.
		ct.addGone(old)
	}
	isNews := old.code != w.Code() || old.isReloading != w.IsReloading
	if isNews || !old.isReported {
		ct.all[w.Actor.UUID] = &actorCode{
			name: w.Subqueue.Actor, node: w.Actor.Node.Name, code: w.Code(), isReported: true, isReloading: w.IsReloading,
		}
	}
	return isNews
}

// noteDeclared records that a pool is loading, or may have been reloaded. The next offer asks for its hash.
func (ct *codeTable) noteDeclared(p *queue.Pool) {
	ct.update()
	var replaced []actorCode
	for id, c := range ct.all {
		switch {
		case c.name != p.Name || c.node != p.Node:
			continue
		case !c.loadsSince.IsZero() && p.Endpoints == nil:
			delete(ct.all, id)
		case c.until.IsZero() && c.isReported:
			replaced = append(replaced, *c)
			c.code.Hash, c.isReported = "", false
		}
	}
	for _, c := range replaced {
		ct.addGone(c)
	}
	if p.Endpoints == nil && p.NoPrograms {
		first := cmp.Or(ct.loads[p.Name].first, ct.round.now)
		ct.loads[p.Name] = loadSeries{first, ct.round.now}
		ct.addGone(actorCode{name: p.Name, node: p.Node, loadsSince: first, until: first.Add(maxLoad)})
	}
}

// update notices which actors have come and gone, and forgets old code.
func (ct *codeTable) update() {
	ct.pools.refreshActors()
	if ct.refreshes == ct.pools.refreshes {
		return
	}
	elapsed := ct.round.now.Sub(ct.updated)
	ct.updated, ct.refreshes = ct.round.now, ct.pools.refreshes
	isLive := ct.addLive()
	clear(ct.gone)
	clear(ct.isAwaited)
	maps.DeleteFunc(ct.loads, func(_ string, l loadSeries) bool { return ct.round.now.Sub(l.last) > maxLoad })
	for id, c := range ct.all {
		switch {
		case isLive[id]:
			c.until = time.Time{}
		case ct.age(c, elapsed):
			ct.gone[c.name] = append(ct.gone[c.name], c)
		default:
			delete(ct.all, id)
		}
	}
}

// addLive adds the live actors, because one may go before it has asked for a run. It returns their ids.
func (ct *codeTable) addLive() map[identity.UUID]bool {
	isLive := make(map[identity.UUID]bool, len(ct.all))
	for name, actors := range ct.pools.actors {
		for _, a := range actors {
			isLive[a.UUID] = true
			if ct.all[a.UUID] == nil {
				ct.all[a.UUID] = &actorCode{name: name, code: queue.Code{Actor: a.UUID}}
				delete(ct.loads, name)
			}
			ct.all[a.UUID].node = a.Node.Name
		}
	}
	return isLive
}

// age lets time pass for c, which has no live actor, and reports whether c still counts.
func (ct *codeTable) age(c *actorCode, elapsed time.Duration) bool {
	now, actors := ct.round.now, ct.pools.actorsOf(c.name)
	switch {
	case !c.loadsSince.IsZero():
		if ct.pools.hasAnsweringNode(c.node) {
			c.until = c.loadsSince.Add(maxLoad)
		} else if c.until.Sub(now) > keepCode {
			c.until = now.Add(keepCode)
		}
		hasLoaded := slices.ContainsFunc(actors, func(a identity.ActorID) bool { return a.Node.Name == c.node })
		return !hasLoaded && now.Before(c.until)
	case c.until.IsZero():
		c.until = now.Add(keepCode)
	case len(actors) == 0: // An outage of all actors does not count, because any of them may be the first to return.
		c.until = now.Add(min(keepCode, c.until.Sub(now)+elapsed))
	}
	return now.Before(c.until) && ct.pools.hasQueue(c.name)
}
