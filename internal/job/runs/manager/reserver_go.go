package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// Unlike a pool, a Go actor has separate slots for each lane of endpoints. So each lane has a reserver of its own, and a
// full one holds up no other. The reserver without a lane serves the endpoints that have no limit.

// learnActor finds out what the actor of r declares, unless r knows that. If that fails, it drops the offer, which the
// dispatcher repeats.
func (r *reserver) learnActor() (ok bool) {
	if r.isDescribed || r.isForEntities() { // Only this goroutine sets isDescribed.
		return true
	}
	ctx, stop := context.WithTimeout(r.ctx, offerLasts)
	defer stop()
	d, err := r.consumer.actors.describe(ctx, r.actor.ID())
	var counter goworker.Counter
	if r.key.lane != "" && len(d) > 0 {
		counter = r.consumer.host.openCounter(r.actor, r.key.lane, r.changed)
	}
	r.consumer.mu.Lock()
	defer r.consumer.mu.Unlock()
	if err != nil {
		r.offer.Runs = 0
		return false
	}
	r.described, r.isDescribed = d, true
	r.codeHash = codeHashOf(d)
	if len(d) > 0 {
		r.setOffer(r.offer)
	}
	if r.isForLane() {
		r.serves = d.InLane(r.key.lane)
		r.counter = counter
	}
	return true
}

// isForLane reports whether r serves a known lane. It then asks for the runs of all its endpoints, and not only of the
// offered ones. While r waits for a slot, another endpoint may get a run that must begin first.
func (r *reserver) isForLane() bool { return r.key.lane != "" && len(r.described) > 0 }

// wantOverhead is about how many bytes an endpoint adds to a Want, besides its name.
const wantOverhead = 64

// reserveRoom reports whether req may ask for the runs of s, and counts the size of that Want. A lane may have hundreds
// of endpoints, and each owner has a Want for it. Those that do not fit go with a later request. The manager's lock is held.
func (req *request) reserveRoom(s *reserver) bool {
	if !s.isForLane() || slices.Contains(req.reservers, s) {
		return true
	}
	size := 0
	for _, name := range s.serves {
		size += 3*len(name) + wantOverhead // The name is also a key of the defaults and of the leases.
	}
	if req.laneBytes > 0 && req.laneBytes+size > s.consumer.dispatcher.Bus.MaxPayload()/4 {
		return false
	}
	req.laneBytes += size
	return true
}

// shareOffer passes the endpoints of o that have a limit to the reservers of their lanes, and returns the rest of o.
// The manager's lock is held.
func (r *reserver) shareOffer(o queue.Offer) queue.Offer {
	if r.key.lane != "" || len(r.described) == 0 {
		return o
	}
	byLane := make(map[string][]string)
	for _, name := range o.Endpoints {
		var lane string
		if e := r.described[name]; e != nil {
			lane = e.Lane
		}
		byLane[lane] = append(byLane[lane], name)
	}
	for lane, names := range byLane {
		if lane != "" {
			o.Endpoints = names
			r.consumer.takeOffer(r.parent, o, lane)
		}
	}
	o.Endpoints = byLane[""]
	return o
}

// reserveSlot waits for a slot in the lane of r.
func (r *reserver) reserveSlot(ctx context.Context) (lend.Hold, error) {
	s := r.consumer.host.openSlot(r.actor, r.key.lane)
	err := s.Await(ctx)
	if err == nil && r.isCordoned() {
		err = cluster.ErrBusy
	}
	if err != nil {
		s.Release()
		return nil, err
	}
	return s, nil
}

// dropUnsent gives up the slots for which no request has asked within holdLasts. Unlike the worker of a pool, a slot does
// not lapse by itself, and the next request may be far off.
func (c *consumer) dropUnsent() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isDropDue = false
	c.reservations = slices.DeleteFunc(c.reservations, func(p *reservation) bool {
		isOld := p.reserver.key.lane != "" && time.Since(p.since) >= holdLasts
		if isOld {
			p.giveUp()
		} else {
			c.dropLater(p)
		}
		return isOld
	})
}

// dropLater has dropUnsent called when p is too old, unless it will be called for an older reservation. c.mu is held.
func (c *consumer) dropLater(p *reservation) {
	if p.reserver.key.lane != "" && !c.isDropDue {
		c.isDropDue = true
		time.AfterFunc(holdLasts-time.Since(p.since), c.dropUnsent)
	}
}

// isCordoned reports whether the actor of r is on this machine, and that takes no new work.
func (r *reserver) isCordoned() bool {
	n := r.consumer.node
	if r.pool == nil && r.actor.ID().Node == n.ID().Node {
		return n.Internal(door.Key{}).IsCordoned()
	}
	return r.pool.IsCordoned()
}

// terms returns which limits hold for the runs that r asks for, and the defaults of their endpoints. The manager's lock
// is held.
func (r *reserver) terms() (*queue.Enforcement, map[string]runopt.Policy) {
	actors := r.consumer.actors
	if r.isForEntities() {
		return &queue.Enforcement{Leases: true, LostAfter: cmp.Or(actors.lostAfter, runopt.DefaultLostAfter)}, nil
	}
	if len(r.described) == 0 {
		return actors.enforcement(r.key.actor, r.serves), actors.defaults(r.key.actor, r.serves)
	}
	defaults := make(map[string]runopt.Policy)
	for _, name := range r.serves {
		if e := r.described[name]; e != nil && e.IsDeclared {
			defaults[name] = goPolicy(e)
		}
	}
	return actors.goEnforcement(r.actor.ID(), r.described, r.key.lane), defaults
}
