package order

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A row of failures may come from the node or from the inputs. A node is suspected if that row would hardly happen at
// the rate of failures of another node. It then gets only trials of that owner's runs. Trials come from other positions
// in the subqueue, so a healthy node soon gets a good input, which ends the suspicion.
const (
	minFailures = 3
	unlikely    = 0.002
	firstRate   = 0.2 // The rate that is assumed of a node before its first run has ended.
	rateWindow  = 8   // Roughly how many runs the rate covers.

	// A run goes well when it has worked for minWork, and workFactor times as long as the failures took.
	minWork    = 10 * time.Second
	workFactor = 10

	// quickTrials is how many trials a node gets at firstPause if its runs have succeeded earlier.
	quickTrials = 20
	firstPause  = time.Second
	// maxPause is the longest time between two trials. Until another node has shown that it does better, it is
	// maxUnprovenPause.
	maxPause         = time.Minute
	maxUnprovenPause = 5 * time.Second

	forgetAfter = 24 * time.Hour // For the record of an owner without runs.
)

// A Health knows how the runs of each node have ended lately. The zero value is ready for use.
type Health struct {
	actors map[string]map[identity.NodeID]*nodeHealth
	now    time.Time // The latest time that it was given.
}

// A nodeHealth is about the runs that one node has got for one name.
type nodeHealth struct {
	owners       map[string]*record
	hasSucceeded bool
	wentWell     time.Time // When a run of any owner last did.
}

// A record is about those of one owner.
type record struct {
	streak
	node         *nodeHealth
	failureRate  float64 // A moving average.
	hasSucceeded bool
	longestRun   time.Duration // The longest that a run was seen to work since the last failure.
	used         time.Time
}

// A streak is a row of failures.
type streak struct {
	failures           int
	successesElsewhere int           // How many of the runs have then succeeded on another node.
	since              time.Time     // Of the first failure.
	took               time.Duration // How long the latest failure took.
	trials             int
	nextTrial          time.Time // When the node may get another trial.
}

// longEnough returns how long a run must keep running to count as healthy: much longer than the latest failure took.
func (s *streak) longEnough() time.Duration { return max(minWork, workFactor*s.took) }

// findRecord returns the failure statistics of node for the actor name and the owner in subqueue, or nil if there are
// none.
func (h *Health) findRecord(subqueue Subqueue, node identity.NodeID) *record {
	if n := h.actors[subqueue.Actor][node]; n != nil {
		return n.owners[subqueue.Owner]
	}
	return nil
}

// useRecord returns the failure statistics of node for the actor name and the owner in subqueue, creating them if
// necessary. It marks them as used at now, which keeps them from expiring.
func (h *Health) useRecord(now time.Time, subqueue Subqueue, node identity.NodeID) *record {
	if h.actors == nil {
		h.actors = make(map[string]map[identity.NodeID]*nodeHealth)
	}
	if h.actors[subqueue.Actor] == nil {
		h.actors[subqueue.Actor] = make(map[identity.NodeID]*nodeHealth)
	}
	n := h.actors[subqueue.Actor][node]
	if n == nil {
		n = &nodeHealth{owners: make(map[string]*record)}
		h.actors[subqueue.Actor][node] = n
	}
	r := n.owners[subqueue.Owner]
	if r == nil {
		// Until runs end there, a node is assumed to fail at firstRate.
		r = &record{node: n, failureRate: firstRate}
		n.owners[subqueue.Owner] = r
	}
	// Health reads no clock, so h.now keeps the latest time, against which expiry is measured.
	h.now, r.used = now, now
	return r
}

// An Outcome says how an attempt has ended.
type Outcome struct {
	Began     time.Time
	HasFailed bool
	FailedOn  identity.NodeID // Where the previous attempt has failed, if any has.
}

// Ended records the result of an attempt on node, and updates the node's moving average of failures. A success ends the
// node's failure streak. If the same run failed before on a node that is still failing, the success also counts as
// proof against that node. A failure extends the streak, unless the same run already failed here.
func (h *Health) Ended(now time.Time, subqueue Subqueue, node identity.NodeID, o Outcome) {
	// r covers the runs of one owner for one actor name (subqueue) on this node. r.node covers those of all owners.
	r := h.useRecord(now, subqueue, node)
	r.failureRate -= r.failureRate / rateWindow
	if !o.HasFailed {
		r.streak = streak{}
		r.hasSucceeded, r.node.hasSucceeded = true, true
		r.node.wentWell = now
		// FailedOn is the node of the run's previous attempt, if that failed.
		if earlier := h.findRecord(subqueue, o.FailedOn); earlier != nil && earlier.failures > 0 {
			earlier.successesElsewhere++
		}
		return
	}
	r.failureRate += 1.0 / rateWindow
	// A repeated failure of one run may be due to its input, and says nothing new about the node.
	if r.failures > 0 && o.FailedOn == node {
		return
	}
	if r.failures == 0 {
		r.since = now
	}
	r.failures++
	// A run that later lasts much longer than this failure took shows that the node works again.
	r.took = now.Sub(o.Began)
	// Only runs that are seen working after this failure speak for the node.
	r.longestRun = 0
}

// Works records that a run is still running on node. A run that lasts much longer than the failures took ends the
// node's failure streak, so long jobs need not finish to clear a node. A run that began before the streak proves
// nothing.
func (h *Health) Works(now time.Time, subqueue Subqueue, node identity.NodeID, began time.Time) {
	r := h.useRecord(now, subqueue, node)
	// since is the time of the streak's first failure.
	if began.Before(r.since) {
		return
	}
	age := now.Sub(began)
	r.longestRun = max(r.longestRun, age)
	if age < r.longEnough() {
		return
	}
	r.streak = streak{}
	// wentWell is when the node was last known to be healthy for any owner. This run proves that only for its start.
	if began.After(r.node.wentWell) {
		r.node.wentWell = began
	}
}

// servesOthers reports whether a run of another owner has gone well on the node of r during its streak.
func (r *record) servesOthers() bool { return r.node.wentWell.After(r.since) }

// isTrusted reports whether the earlier successes of the node still outweigh the streak of r.
func (r *record) isTrusted() bool {
	return r.node.hasSucceeded && r.trials < quickTrials && r.successesElsewhere < minFailures
}

// assess decides whether the failure streak of r is the node's fault rather than that of the inputs. Short streaks are
// ignored. isWorse is true if enough of the failed runs then succeeded elsewhere, or if the streak would be improbable
// at the failure rate of a node that is not failing itself. A node without runs of this owner is compared by those of
// other owners, unless the suspected node serves other owners well, too.
//
// isProven says that the evidence is strong: the retries succeeded elsewhere, or runs really went well on the better
// node and earlier successes no longer speak for the suspected one.
func (h *Health) assess(subqueue Subqueue, r *record) (isWorse, isProven bool) {
	// r covers the runs of one owner for one actor name (subqueue) on the suspected node.
	if r.failures < minFailures {
		return false, false
	}
	// The only remaining node of an actor cannot be worse than another.
	if r.successesElsewhere >= minFailures && len(h.actors[subqueue.Actor]) > 1 {
		return true, true
	}
	compareWith := func(other *record) {
		if other.failures < minFailures && math.Pow(other.failureRate, float64(r.failures)) < unlikely {
			isWorse = true
			// An unfinished run counts as going well once it has lasted much longer than the latest failure of r took.
			isProven = isProven || other.hasSucceeded || other.longestRun >= r.longEnough()
		}
	}
	for _, n := range h.actors[subqueue.Actor] {
		if same := n.owners[subqueue.Owner]; same != nil {
			compareWith(same)
		} else if !r.servesOthers() { // The runs of other owners may keep all healthy nodes busy.
			for _, other := range n.owners {
				compareWith(other)
			}
		}
	}
	// A suspected node gets single runs to test it. If it has succeeded before, it stays trusted for the first few of
	// these, unless enough of its failed runs succeeded elsewhere.
	return isWorse, isProven && !r.isTrusted()
}

// Allow returns how many of the wanted runs node may take now from subqueue, which holds one owner's runs for one actor
// name. A healthy node gets them all. If the runs fail much more there than elsewhere, isFree is false, and the node
// gets single runs to test it, with exponential backoff. The backoff grows longest if successes on other nodes prove
// that this one is at fault. It stays short while the node's own earlier successes speak for it.
func (h *Health) Allow(now time.Time, subqueue Subqueue, node identity.NodeID, wanted int) (n int, isFree bool) {
	// A node that takes none of these runs must get no statistics, or it would look healthier than the others.
	if wanted == 0 {
		return 0, true
	}
	r := h.useRecord(now, subqueue, node)
	isWorse, isProven := h.assess(subqueue, r)
	longest := maxUnprovenPause
	switch {
	case !isWorse:
		return wanted, true
	case now.Before(r.nextTrial):
		return 0, false
	case isProven:
		longest = maxPause
	case r.isTrusted():
		longest = firstPause
	}
	// The cap on the shift prevents an overflow.
	r.nextTrial = now.Add(min(firstPause<<min(r.trials, 8), longest))
	r.trials++
	return 1, false
}

// IsSuspect reports whether the runs for the actor name and the owner in subqueue fail so much more on node than
// elsewhere that it gets only an occasional run, to test whether it recovered. A node without statistics is not
// suspect.
func (h *Health) IsSuspect(subqueue Subqueue, node identity.NodeID) bool {
	r := h.findRecord(subqueue, node)
	if r == nil {
		return false
	}
	isWorse, _ := h.assess(subqueue, r)
	return isWorse
}

// Trials returns how many trial runs, which test whether a failing node recovered, node got during its current streak
// of failures.
func (h *Health) Trials(subqueue Subqueue, node identity.NodeID) int {
	if r := h.findRecord(subqueue, node); r != nil {
		return r.trials
	}
	return 0
}

// Failing returns the sorted names of the nodes on which runs for actor demonstrably fail while they go well elsewhere.
// If a node serves other owners well, one owner's inputs may be at fault. Such a node is listed only if enough of its
// failed runs then succeeded on another node.
func (h *Health) Failing(actor string) (names []string) {
	for node, n := range h.actors[actor] {
		for owner, r := range n.owners {
			_, isProven := h.assess(Subqueue{actor, owner}, r)
			if isProven && (r.successesElsewhere >= minFailures || !r.servesOthers()) {
				names = append(names, node.Name)
				break
			}
		}
	}
	slices.Sort(names)
	return names
}

// Retain drops the failure statistics of the nodes for which has reports that they no longer have the actor, and those
// of owners without runs for forgetAfter.
func (h *Health) Retain(has func(actor string, node identity.NodeID) bool) {
	for actor, nodes := range h.actors {
		maps.DeleteFunc(nodes, func(node identity.NodeID, _ *nodeHealth) bool { return !has(actor, node) })
		for _, n := range nodes {
			maps.DeleteFunc(n.owners, func(_ string, r *record) bool { return h.now.Sub(r.used) > forgetAfter })
		}
		if len(nodes) == 0 {
			delete(h.actors, actor)
		}
	}
}
