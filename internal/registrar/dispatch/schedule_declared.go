package dispatch

import (
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// declareWithin is how long a live node may say nothing before it is taken to declare no schedules.
const declareWithin = 4 * queue.RedeclareEvery

// A declaration is what a node has last said about the schedules of its pools.
type declaration struct {
	pools      map[string][]queue.Schedule
	pending    map[string][]queue.Schedule // Those of pools that have not been seen up since. The store may lack them.
	typos      map[*queue.Schedule]error   // The schedules in pools whose expressions a new schedule cannot have.
	denied     []queue.SuspectSchedule     // Those of logins, which a machine may not declare. pools lacks them.
	receivedAt time.Time
}

// noteDeclared remembers which schedules the pools of a node declare. It stores nothing itself. Each pool with
// schedules is marked as pending, and the flag prompts a later pass that stores them if the pool is alive on that node.
func (st *scheduleTable) noteDeclared(d *queue.Declared, needsProof bool) {
	var denied []queue.SuspectSchedule
	if needsProof {
		denied = st.withoutLogins(d)
	}
	for _, s := range denied {
		// Log: A joined machine declares a schedule for a login that `keys/owners` does not name. Its node tries again twice a minute.
		st.cfg.Logger.Warn("schedule of a login denied", slog.String("schedule", s.Name), slog.String("reason", s.Reason))
	}
	pending := maps.Clone(d.Pools)
	maps.DeleteFunc(pending, func(_ string, all []queue.Schedule) bool { return len(all) == 0 })
	st.declared[d.Node] = &declaration{pools: d.Pools, pending: pending, typos: typosIn(d), denied: denied, receivedAt: st.round.now}
	st.hasNewDeclarations, st.compared = true, nil
}

// noteActors remembers which schedules the Go actors of a node declare. Such a node has no pools.
func (st *scheduleTable) noteActors(d *goworker.Declaration, needsProof bool) *goworker.Receipt {
	declared, receipt := schedules.OfActors(d)
	for name, all := range declared.Pools {
		for i := range all {
			// This makes the name known, so that its actors are found, and its runs are accepted while it has none.
			st.pools.noteEndpoint(name, all[i].Template.Waiting.Endpoint, true)
		}
	}
	st.noteDeclared(declared, needsProof)
	if denied := st.declared[d.Node].denied; denied != nil {
		receipt.Denied = make(map[string]string)
		for _, s := range d.Schedules {
			if name := s.Actor + "/" + s.Endpoint; slices.ContainsFunc(denied, func(s queue.SuspectSchedule) bool { return s.Name == name }) {
				receipt.Denied[s.Actor] = "schedule " + name + ": " + denied[0].Reason
			}
		}
	}
	return receipt
}

// find returns the schedule with that key, or nil. A client that names no owner for ACTOR/ENDPOINT asks for that of
// app:ACTOR. It gets the declared schedule of any owner, unless the store has several.
func (st *scheduleTable) find(key queue.ScheduleKey) (found *schedule) {
	actor, _, _ := strings.Cut(key.Name, "/")
	if c := st.all[key]; c != nil || key.Owner != queue.AppOwner(actor) {
		return c
	}
	for _, c := range st.inCode {
		if c.Name != key.Name {
			continue
		}
		if found != nil {
			return nil
		}
		found = c
	}
	return found
}

// followDeclarations makes the stored schedules match those that live pools declare in code. It adds the missing ones,
// and updates or removes those that were declared before. Nodes repeat their declarations, and are forgotten if they
// stop. Once the current transaction (st.round) has written roundBytes, the rest waits for the next call.
func (st *scheduleTable) followDeclarations() {
	st.hasNewDeclarations = false
	for node, d := range st.declared {
		if st.round.now.Sub(d.receivedAt) > declareWithin {
			delete(st.declared, node)
			st.compared = nil
		}
		// A declaration may arrive before its pool is known to run on that node. It stays pending until then.
		for pool, all := range d.pending {
			if st.round.writtenBytes < roundBytes && st.isUpOn(pool, node) {
				st.addDeclared(all)
				delete(d.pending, pool)
			}
		}
	}
	if st.needsComparison() {
		st.updateAllDeclared()
	}
}

// isUpOn reports whether the pool runs on that node.
func (st *scheduleTable) isUpOn(pool string, node identity.NodeID) bool {
	return slices.ContainsFunc(st.pools.actorsOf(pool), func(a identity.ActorID) bool { return a.Node == node })
}

// needsComparison reports whether updateAllDeclared could have another result than the last time.
func (st *scheduleTable) needsComparison() bool {
	for pool, actors := range st.compared {
		now := st.pools.actorsOf(pool)
		if len(now) != len(actors) || slices.ContainsFunc(now, func(a identity.ActorID) bool { return !slices.Contains(actors, a) }) {
			return true
		}
	}
	return st.compared == nil
}

// updateAllDeclared updates each declared schedule. Unless one changes or waits for a node, it sets st.compared.
func (st *scheduleTable) updateAllDeclared() {
	compared := make(map[string][]identity.ActorID)
	st.compared = compared
	for _, c := range st.inCode {
		if st.round.writtenBytes >= roundBytes {
			st.compared = nil
			return
		}
		st.updateDeclared(c)
		if st.round.now.Sub(c.unconfirmedSince) < declareWithin {
			st.compared = nil
		}
		if pool := c.Template.Record.Run.Actor.Name; compared[pool] == nil {
			compared[pool] = slices.Clone(st.pools.actorsOf(pool))
		}
	}
}

// addDeclared stores those of a pool's schedules that do not exist yet, flagged as declared in code. A refusal is
// logged, because no client waits for it. One that exists under another owner is left to updateDeclared (S8).
func (st *scheduleTable) addDeclared(all []queue.Schedule) {
	for i := range all {
		if st.all[all[i].ScheduleKey] != nil || st.isDeclared(all[i].Name) {
			continue
		}
		if refused := st.put(&all[i], true); refused.Refusal != 0 {
			// Log: A function declares a schedule, and the cluster has no room for it, does not know its time zone, or finds
			// a typo in its cron expression. Its node tries again twice a minute.
			st.cfg.Logger.Warn("schedule not added", slog.String("schedule", all[i].Name), slog.String("reason", refused.Why))
		}
	}
}

// updateDeclared changes or removes c, a stored schedule that a pool declared in its code, once its pool is up and no
// node declares it in its stored form. It waits while a node may still send its declaration. A paused schedule is not
// removed, because a rollback of the code would bring it back without its pause.
func (st *scheduleTable) updateDeclared(c *schedule) {
	p := st.compareDeclarations(c)
	// New code may need the rights of its owner in a tick, and old code loses nothing. So this move does not wait.
	if p.firstOwner != nil {
		st.move(c, p.firstOwner)
		return
	}
	if !p.isUp || p.isConfirmed {
		c.unconfirmedSince = time.Time{}
		return
	}
	// This starts the timeout for nodes that sent no declaration yet, after which isUnsure is false.
	if c.unconfirmedSince.IsZero() {
		c.unconfirmedSince = st.round.now
	}
	if p.isUnsure {
		return
	}
	switch {
	case p.changed != nil && p.changed.Owner != c.Owner:
		st.move(c, p.changed)
	// A node declares the schedule with another timing. The new version stays flagged as declared in code.
	case p.changed != nil:
		st.put(p.changed, true)
	case c.Paused == "":
		st.remove(c)
	}
}

// A declarationCheck is what the live nodes with the pool of a schedule say about it.
type declarationCheck struct {
	isUp        bool            // There is such a node.
	isConfirmed bool            // One declares it as it is.
	isUnsure    bool            // One has said nothing yet.
	changed     *queue.Schedule // What one declares in its place.
	firstOwner  *queue.Schedule // What one declares for a named owner, while the schedule belongs to app:POOL.
}

func (p declarationCheck) mayDeclare() bool { return p.isConfirmed || p.isUnsure || p.changed != nil }

// hasOptionsOf reports whether c gives its runs the same options as a declared schedule. It does not compare their
// requests, because a stored one may be encoded differently.
func (c *schedule) hasOptionsOf(declared *queue.Schedule) bool {
	return reflect.DeepEqual(c.Options(), declared.Options())
}

// compareDeclarations compares the stored schedule c with the schedules that its pool's code defines, as each live node
// last reported them. One node with the same timing confirms c, so a rolling update does not flip it back and forth. A
// node that declared nothing yet makes the result unsure, but only until c has been unconfirmed for declareWithin.
// p.isUp says that some node runs the pool. p.changed is a definition of c that differs from it, or nil.
func (st *scheduleTable) compareDeclarations(c *schedule) (p declarationCheck) {
	pool := c.Template.Record.Run.Actor.Name
	for _, a := range st.pools.actorsOf(pool) {
		p.isUp = true
		var pools map[string][]queue.Schedule
		if d := st.declared[a.Node]; d != nil {
			pools = d.pools
			// The code still has the schedule, and only its change is denied.
			p.isConfirmed = p.isConfirmed || slices.ContainsFunc(d.denied, func(s queue.SuspectSchedule) bool { return s.Name == c.Name })
		}
		all, hasSaid := pools[pool]
		if !hasSaid {
			p.isUnsure = c.unconfirmedSince.IsZero() || st.round.now.Sub(c.unconfirmedSince) < declareWithin
		}
		// Once c is confirmed, only a node with another owner matters. All schedules of a node's pool have the same.
		if p.isConfirmed && len(all) > 0 && all[0].Owner == c.Owner {
			continue
		}
		for i := range all {
			if all[i].Name != c.Name {
				continue
			}
			if all[i].Owner == c.Owner && withDefaults(all[i].Timing) == c.Timing && c.hasOptionsOf(&all[i]) {
				p.isConfirmed = true
				continue
			}
			// The schedule stays with its owner while a node names that.
			if p.changed == nil || all[i].Owner == c.Owner {
				p.changed = &all[i]
			}
			if c.Owner == queue.AppOwner(pool) && all[i].Owner != c.Owner {
				p.firstOwner = &all[i]
			}
		}
	}
	return p
}
