package dispatch

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// declareWithin is how long a live node may say nothing before it is taken to declare no schedules.
const declareWithin = 4 * queue.RedeclareEvery

// A declaration is what a node has last said about the schedules of its pools.
type declaration struct {
	pools   map[string][]queue.Schedule
	pending map[string][]queue.Schedule // Those of pools that have not been seen up since. The store may lack them.
	heard   time.Time
}

// noteDeclared remembers what a node declares. The store changes later, in followDeclarations.
func (s *queueState) noteDeclared(d *queue.Declared) {
	pending := maps.Clone(d.Pools)
	maps.DeleteFunc(pending, func(_ string, all []queue.Schedule) bool { return len(all) == 0 })
	s.schedules.declared[d.Node] = &declaration{pools: d.Pools, pending: pending, heard: s.round.now}
	s.schedules.hasNews = true
}

// followDeclarations adds, changes and removes schedules as the pools declare them that are up.
func (s *queueState) followDeclarations() {
	s.schedules.hasNews = false
	for node, d := range s.schedules.declared {
		if s.round.now.Sub(d.heard) > declareWithin {
			delete(s.schedules.declared, node)
		}
		for pool, all := range d.pending {
			if s.round.written < roundBytes && slices.ContainsFunc(s.pools.actorsOf(pool), func(a identity.ActorID) bool { return a.Node == node }) {
				s.addDeclared(all)
				delete(d.pending, pool)
			}
		}
	}
	for _, c := range s.schedules.all {
		if c.Declared && s.round.written < roundBytes {
			s.updateDeclared(c)
		}
	}
}

// addDeclared adds those of all that the store lacks.
func (s *queueState) addDeclared(all []queue.Schedule) {
	for i := range all {
		if s.schedules.all[all[i].ScheduleKey] != nil {
			continue
		}
		if refused := s.putSchedule(&all[i], true); refused.Refusal != 0 {
			// Log: A function declares a schedule, and the cluster has no room for it, or does not know its time zone. Its
			// node tries again twice a minute.
			s.cfg.Logger.Warn("schedule not added", slog.String("schedule", all[i].Name), slog.String("reason", refused.Why))
		}
	}
}

// updateDeclared changes or removes c when its pool is up, and no node declares it as it is. A paused schedule is not
// removed, because a rollback would bring it back without its pause.
func (s *queueState) updateDeclared(c *schedule) {
	p := s.pollNodes(c)
	if !p.isUp || p.isConfirmed {
		c.undeclared = time.Time{}
		return
	}
	if c.undeclared.IsZero() {
		c.undeclared = s.round.now
	}
	if p.isUnsure {
		return
	}
	switch {
	case p.changed != nil:
		s.putSchedule(p.changed, true)
	case c.Paused == "":
		s.removeSchedule(c)
	}
}

// A poll is what the live nodes with the pool of a schedule say about it.
type poll struct {
	isUp        bool            // There is such a node.
	isConfirmed bool            // One declares it as it is.
	isUnsure    bool            // One has said nothing yet.
	changed     *queue.Schedule // What one declares in its place.
}

func (p poll) mayDeclare() bool { return p.isConfirmed || p.isUnsure || p.changed != nil }

// pollNodes compares c with what the nodes of its pool have last declared. It sends nothing.
func (s *queueState) pollNodes(c *schedule) (p poll) {
	pool := c.Template.Record.Run.Actor.Name
	for _, a := range s.pools.actorsOf(pool) {
		p.isUp = true
		var pools map[string][]queue.Schedule
		if d := s.schedules.declared[a.Node]; d != nil {
			pools = d.pools
		}
		all, hasSaid := pools[pool]
		if !hasSaid {
			p.isUnsure = c.undeclared.IsZero() || s.round.now.Sub(c.undeclared) < declareWithin
		}
		for i := range all {
			if all[i].Name != c.Name {
				continue
			}
			if withDefaults(all[i].Timing) == c.Timing {
				p.isConfirmed = true
				return p
			}
			p.changed = &all[i]
		}
	}
	return p
}
