package lease

import (
	"hash/fnv"
	"maps"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// maxEnded is how many ended terms a voter remembers.
	maxEnded = 1 << 14
	// waiterTimeout is how long a voter assumes that a node still waits for a name. Such a node asks every second.
	waiterTimeout = 3 * time.Second
)

// stretch returns how long a voter must wait until d has passed on every node's clock.
func stretch(d time.Duration) time.Duration { return d + d/40 }

// A moment is a reading of a voter's two clocks.
type moment struct {
	since time.Duration // Since the voter's start. It never goes back.
	wall  time.Time
}

// A voter is the state of one registrar.
type voter struct {
	group    group
	maxLease time.Duration
	ready    time.Duration // It grants no new name before that.
	born     time.Duration // It knows all grants of its own name since then. It is always if there were none before.
	epoch    uint64        // Of the latest lessee.

	isStopped bool // It answers no more, so that its record stays true.

	initial   uint64 // The floor, by the clock at its start and by inherited.
	inherited uint64 // The fencing number in the record of the last voter.
	forgotten uint64 // No fencing number of a name that it has forgotten was higher.
	high      uint64 // No fencing number in an entry's high was higher.
	latest    uint64 // The fencing number that it has granted last.
	ceiling   uint64 // Of a shared voter: it grants no higher number (rule 26). Otherwise zero.

	lessees map[identity.UUID]*lessee
	names   map[string]*entry
	ended   []*entry // Those with the flag listed, the oldest first.
	out     []letter
}

// A letter is an answer with its addressee.
type letter struct {
	to identity.UUID
	answer
}

// A lessee is a node, with the names that a voter has granted to it. The node itself has a [grant].
type lessee struct {
	node       identity.NodeID
	epoch, seq uint64
	until      time.Duration
	names      map[*entry]struct{}
}

// An entry is the state of one name.
type entry struct {
	Lease
	owner   *lessee // nil if the name is free.
	high    uint64  // The highest fencing number that may have had a majority, except for the owner's.
	listed  bool    // It is in voter.ended.
	waiters map[identity.UUID]time.Duration
}

// newVoter returns a voter that starts at wall. epoch must be random. If fresh is set, no earlier voter of this
// cluster has promised anything.
func newVoter(g group, maxLease time.Duration, wall time.Time, epoch uint64, fresh bool) *voter {
	v := &voter{
		group: g, maxLease: maxLease, born: always, epoch: epoch >> 1, initial: moment{wall: wall}.micros(),
		lessees: make(map[identity.UUID]*lessee), names: make(map[string]*entry),
	}
	if !fresh {
		v.ready, v.born = v.wait(), 0
		v.initial += fenceSlack
	}
	return v
}

// wait returns how long the longest promise lasts.
func (v *voter) wait() time.Duration { return stretch(v.maxLease + MaxMargin) }

// look tells the voter what gossip shows.
func (v *voter) look(now moment, o Others) {
	hasAdded, hasRemoved := v.group.look(now.since, v.wait(), o)
	switch {
	case v.group.hasTwin: // It does not know what the other one promises in its name.
		v.ready, v.born = max(v.ready, now.since+v.wait()), now.since
	case hasAdded && now.since < v.ready: // Until now, that registrar may have granted names without this one.
		v.ready = max(v.ready, now.since+v.wait())
	case hasRemoved: // Older terms may have had a majority that shares no voter with one of today.
		v.born = max(v.born, now.since-v.wait())
	}
}

// handle answers r.
func (v *voter) handle(now moment, r *request) {
	if v.isStopped {
		return
	}
	a := v.group.introduce()
	if r.Voter == "" {
		v.out = append(v.out, letter{r.Node.UUID, a})
		return
	}
	s := v.lessees[r.Node.UUID]
	if s != nil && r.Seq <= s.seq {
		return
	}
	if s != nil && s.epoch == r.Epoch && now.since < s.until {
		a.Refused = v.apply(now, s, r)
	} else {
		if s != nil { // Either it has expired, or the node has never learned of it or has forgotten it.
			v.close(now, s)
		}
		v.epoch++
		s = &lessee{node: r.Node, epoch: v.epoch, names: make(map[*entry]struct{})}
		v.lessees[r.Node.UUID] = s
	}
	a.Seq = r.Seq
	a.Epoch = s.epoch
	a.Lease = min(r.Lease, v.maxLease)
	s.seq, s.until = r.Seq, max(s.until, now.since+stretch(a.Lease+min(r.Margin, MaxMargin)))
	a.High, a.Limit = v.bounds(now)
	if now.since < v.ready { // Its floor may still be ahead of the other voters' clocks.
		a.High = 0
	}
	if a.Size > 1 {
		a.Clock = now.micros()
		if v.born != always {
			a.Age = max(now.since-v.born, 1)
		}
	}
	v.out = append(v.out, letter{r.Node.UUID, a})
}

// apply carries out the drops and claims of r, and returns the votes against claims.
func (v *voter) apply(now moment, s *lessee, r *request) (refused map[int]vote) {
	for _, d := range r.Drops {
		if e := v.names[d.Name]; e != nil && e.owner == s && e.Fence == d.Fence {
			v.free(now, e, d.Why)
		}
	}
	for i, c := range r.Claims {
		if against, ok := v.claim(now, s, c); !ok {
			if refused == nil {
				refused = make(map[int]vote)
			}
			refused[i] = against
		}
	}
	return refused
}

// claim grants c to s, or says why not.
func (v *voter) claim(now moment, s *lessee, c claim) (against vote, ok bool) {
	if e := v.names[c.Name]; e != nil && e.owner != nil && now.since >= e.owner.until {
		v.close(now, e.owner)
	}
	e := v.names[c.Name]
	if e == nil {
		e = &entry{Lease: Lease{Name: c.Name}, high: v.forgotten}
	}
	_, limit := v.bounds(now)
	if v.ceiling > 0 && now.since >= v.ready { // A shared voter knows all terms by then (rule 23).
		c.Held = false
	}
	switch {
	case e.owner == s && e.Fence == c.Fence: // The answer was lost.
		return vote{}, true
	case e.owner != nil && e.owner != s:
		if c.Wait {
			e.await(now, s.node.UUID)
		}
		return vote{Held, e.Holder}, false
	}
	if !c.Held { // A claim that a majority has granted before has passed these checks then.
		switch {
		case now.since < v.ready || v.group.isUncounted():
			return vote{Reason: Starting}, false
		case c.Fence <= max(e.high, e.Fence, v.floor(now)):
			return vote{Reason: Stale}, false
		case c.Fence > limit:
			return vote{Reason: Ahead}, false
		}
	}
	v.remember(e)
	e.owner = s
	e.Holder = s.node
	e.Fence = c.Fence
	e.Since = now.wall
	v.latest = c.Fence
	if c.Held {
		v.remember(e)
	}
	v.names[c.Name], s.names[e] = e, struct{}{}
	return vote{}, true
}

// remember keeps later terms above the owner's. A number that has never had a majority is not remembered, because it
// may come from a wrong clock.
func (v *voter) remember(e *entry) { e.high, v.high = max(e.high, e.Fence), max(v.high, e.Fence) }

// await notes that node waits for the name, and forgets the nodes that no longer ask.
func (e *entry) await(now moment, node identity.UUID) {
	if e.waiters == nil {
		e.waiters = make(map[identity.UUID]time.Duration)
	}
	maps.DeleteFunc(e.waiters, func(_ identity.UUID, asked time.Duration) bool { return now.since-asked > waiterTimeout })
	e.waiters[node] = now.since
}

// free takes the name from its owner. why is empty if the owner has only tried to get it.
func (v *voter) free(now moment, e *entry, why string) {
	if why != "" {
		v.remember(e)
		e.Last = EndedTerm{e.Holder, e.Fence, now.wall, strings.ToValidUTF8(why[:min(len(why), maxWhy)], "")}
	}
	delete(e.owner.names, e)
	e.owner = nil
	e.Holder = identity.NodeID{}
	e.Fence = 0
	e.Since = time.Time{}
	v.wake(now, e)
	if !e.listed {
		e.listed, v.ended = true, append(v.ended, e)
	}
	if len(v.ended) > maxEnded {
		old := v.ended[0]
		v.ended[0] = nil
		v.ended = v.ended[1:]
		old.listed = false
		if old.owner == nil {
			v.forgotten = max(v.forgotten, old.high)
			delete(v.names, old.Name)
		}
	}
}

// wake tells one waiting node that the name is free. All voters choose the same one, so that the votes do not split.
func (v *voter) wake(now moment, e *entry) {
	var chosen identity.UUID
	var best uint64
	for node, asked := range e.waiters {
		h := fnv.New64a()
		_, _ = h.Write(append([]byte(e.Name), node[:]...)) // A write to a hash never fails.
		if now.since-asked <= waiterTimeout && h.Sum64() >= best {
			chosen, best = node, h.Sum64()
		}
	}
	e.waiters = nil
	if chosen != (identity.UUID{}) {
		v.out = append(v.out, letter{chosen, answer{Voter: v.group.self, Free: e.Name}})
	}
}

// close ends s and frees its names.
func (v *voter) close(now moment, s *lessee) {
	for e := range s.names {
		v.free(now, e, "its lease has expired")
	}
	delete(v.lessees, s.node.UUID)
}

// expire removes the lessees whose time is over.
func (v *voter) expire(now moment) {
	for _, s := range v.lessees {
		if now.since >= s.until {
			v.close(now, s)
		}
	}
}

// letters returns the answers that wait to be sent.
func (v *voter) letters() []letter {
	out := v.out
	v.out = nil
	return out
}
