package order

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A node is failing if its last runs have all failed, and that would hardly happen at the rate of failures of another
// node with the same actor. So a list with many bad inputs slows no node down.
const (
	minFailures = 3
	unlikely    = 0.002
	firstRate   = 0.2 // The rate that is assumed of a node before its first run has ended.
	rateWindow  = 8   // Roughly how many runs the rate covers.

	firstPause = time.Second
	// maxPause is the longest time between two runs of a failing node. Until the other node has shown that it does
	// better, it is maxDoubtPause.
	maxPause      = time.Minute
	maxDoubtPause = 5 * time.Second
)

// A Health knows how the runs of each node have ended lately. The zero value is ready for use.
type Health struct {
	actors map[string]map[identity.NodeID]*record
}

// A record is about the runs that one node has got for one name.
type record struct {
	failures     int     // In a row.
	trials       int     // Runs that it has got since it is failing.
	rate         float64 // Of failures.
	hasSucceeded bool
	next         time.Time // When it may get another trial.
}

func (h *Health) recordOf(actor string, node identity.NodeID) *record {
	if h.actors == nil {
		h.actors = make(map[string]map[identity.NodeID]*record)
	}
	if h.actors[actor] == nil {
		h.actors[actor] = make(map[identity.NodeID]*record)
	}
	if h.actors[actor][node] == nil {
		h.actors[actor][node] = &record{rate: firstRate}
	}
	return h.actors[actor][node]
}

// Ended records that a run has succeeded or failed on a node.
func (h *Health) Ended(actor string, node identity.NodeID, hasFailed bool) {
	r := h.recordOf(actor, node)
	r.rate -= r.rate / rateWindow
	if hasFailed {
		r.rate += 1.0 / rateWindow
		r.failures++
	} else {
		*r = record{rate: r.rate, hasSucceeded: true}
	}
}

// judge reports whether r does much worse than another node, and whether such a node has had a success.
func (h *Health) judge(actor string, r *record) (isWorse, isProven bool) {
	if r.failures < minFailures {
		return false, false
	}
	for _, other := range h.actors[actor] {
		if other.failures < minFailures && math.Pow(other.rate, float64(r.failures)) < unlikely {
			isWorse, isProven = true, isProven || other.hasSucceeded
		}
	}
	return isWorse, isProven
}

// Allow returns how many of the runs that a node wants it may have now, and whether it could have more.
func (h *Health) Allow(now time.Time, actor string, node identity.NodeID, wanted int) (n int, isFree bool) {
	if wanted == 0 { // It cannot do these runs, so it must not count as a node that would do better.
		return 0, true
	}
	r := h.recordOf(actor, node)
	isWorse, isProven := h.judge(actor, r)
	switch {
	case !isWorse:
		return wanted, true
	case now.Before(r.next):
		return 0, false
	}
	longest := maxDoubtPause
	if isProven {
		longest = maxPause
	}
	r.next = now.Add(min(firstPause<<min(r.trials, 8), longest))
	r.trials++
	return 1, false
}

// Failing returns the names of the nodes whose runs for actor fail where those of another node succeed, sorted.
func (h *Health) Failing(actor string) (names []string) {
	for node, r := range h.actors[actor] {
		if _, isProven := h.judge(actor, r); isProven {
			names = append(names, node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Retain forgets the nodes that no longer have the actor.
func (h *Health) Retain(has func(actor string, node identity.NodeID) bool) {
	for actor, nodes := range h.actors {
		maps.DeleteFunc(nodes, func(node identity.NodeID, _ *record) bool { return !has(actor, node) })
		if len(nodes) == 0 {
			delete(h.actors, actor)
		}
	}
}
