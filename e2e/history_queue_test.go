//go:build linux

package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A queuedRun is a queued run as it is listed in the end, with its job and what that has recorded.
type queuedRun struct {
	historyRun
	job     *historyJob
	logbook logbookEntry

	hasLostItsLease bool // A fault has kept its machine from the store.
}

// queuedRuns returns the runs that were queued.
func (h *history) queuedRuns(cases []*healingCase) (queued []queuedRun) {
	for _, c := range cases {
		if c.ID != "" && c.job.isQueued() {
			queued = append(queued, queuedRun{c.historyRun, c.job, c.logbook, c.hasLostItsLease() && h.machine(c.host()).hasLease})
		}
	}
	return queued
}

// isReplaced reports whether the reason of r names a run that had the right to replace it.
func (r *queuedRun) isReplaced(all []queuedRun) bool {
	short, ok := strings.CutPrefix(r.Reason, "replaced by run ")
	return ok && slices.ContainsFunc(all, func(other queuedRun) bool {
		return strings.HasSuffix(other.ID, short) && other.job.replaces && other.job.group == r.job.group
	})
}

// isLoss reports whether r has ended neither by its own work, nor because a client wanted that. So a run that its node
// has canceled at the end of a drain counts, too.
func (r *queuedRun) isLoss(all []queuedRun) bool {
	return r.State == "lost" || r.State == "deadline" || r.State == "canceled" && r.job.stop != "cancel" && !r.isReplaced(all)
}

// verifyQueue returns the rules that hold for several runs together and are broken, by the id of a job. workers has the
// size of each pool, and deaths says how many nodes of each name have ended.
func verifyQueue(runs []queuedRun, workers, deaths map[string]int) map[string][]string {
	found := verifyLosses(runs, workers, deaths)
	for _, r := range runs {
		if r.job.group != "" && (len(r.logbook["overlap"]) > 0 || slices.ContainsFunc(runs, r.beginsDuring)) {
			found[r.job.id] = append(found[r.job.id], "it overlaps another run of its group")
		}
	}
	return found
}

// beginsDuring reports whether r has begun between two records of another run of its group.
func (r *queuedRun) beginsDuring(other queuedRun) bool {
	if other.job.group != r.job.group || other.job == r.job || len(r.logbook["start"]) == 0 || len(other.logbook["start"]) == 0 {
		return false
	}
	begin := r.logbook["start"][0]
	return !begin.Before(other.logbook["start"][0]) && other.logbook.hasAfter(begin, "work", "signal", "end")
}

// verifyLosses checks that only a node that has ended has lost runs, and at most one for each worker of a pool. A run
// that has lost its lease to a fault does not count.
func verifyLosses(runs []queuedRun, workers, deaths map[string]int) map[string][]string {
	type pool struct {
		node identity.NodeID
		name string
	}
	losses, losers := make(map[pool][]string), make(map[string]map[identity.UUID]bool)
	for _, r := range runs {
		if r.isLoss(runs) && !r.hasLostItsLease {
			p := pool{r.Node, r.Actor.Name}
			losses[p] = append(losses[p], r.job.id)
			if losers[r.Node.Name] == nil {
				losers[r.Node.Name] = make(map[identity.UUID]bool)
			}
			losers[r.Node.Name][r.Node.UUID] = true
		}
	}
	found := make(map[string][]string)
	for p, ids := range losses {
		for _, id := range ids {
			switch {
			case len(losers[p.node.Name]) > deaths[p.node.Name]:
				found[id] = []string{"it was lost or canceled, but no node has died with it"}
			case len(ids) > workers[p.name]:
				found[id] = []string{"its node has lost more runs than it had workers"}
			}
		}
	}
	return found
}

// describeQueue says how much the queued runs of a history prove.
func describeQueue(runs []queuedRun) string {
	states := make(map[string]int)
	var grouped, replaced, losses int
	for _, r := range runs {
		states[r.State]++
		if r.job.group != "" && len(r.logbook["start"]) > 0 {
			grouped++
			if r.isReplaced(runs) {
				replaced++
			}
		}
		if r.isLoss(runs) {
			losses++
		}
	}
	return fmt.Sprintf("%d queued runs: %v; %d have ended with their nodes or leases; %d have worked in groups, and %d of these were replaced",
		len(runs), states, losses, grouped, replaced)
}

// Each case spoils these runs: a was replaced by b, c was canceled by its client, and d and e were lost with the node w1.
func TestQueueEvidence_showsEachViolation(t *testing.T) {
	t.Parallel()
	const (
		overlaps = "b: it overlaps another run of its group"
		noDeath  = ": it was lost or canceled, but no node has died with it"
		tooMany  = ": its node has lost more runs than it had workers"
	)
	at := func(second int64) []time.Time { return []time.Time{time.Unix(second, 0)} }
	dead, next := identity.NodeID{Name: "w1", UUID: identity.New()}, identity.NodeID{Name: "w1", UUID: identity.New()}
	type runs = map[string]*queuedRun
	for i, c := range []struct {
		want  []string
		spoil func(runs)
	}{
		{nil, func(runs) {}},
		{nil, func(r runs) { r["e"].State = "canceled" }}, // At the end of a drain.
		{nil, func(r runs) { r["c"].job.group, r["c"].logbook = "other", logbookEntry{"start": at(2), "end": at(5)} }},
		{nil, func(r runs) { r["c"].State, r["c"].hasLostItsLease = "lost", true }},
		{[]string{overlaps}, func(r runs) { r["a"].logbook["work"] = at(5) }},
		{[]string{overlaps}, func(r runs) { r["b"].logbook["overlap"] = at(4) }},
		{[]string{overlaps}, func(r runs) { r["a"].logbook["end"] = at(5) }},
		{[]string{"a" + noDeath}, func(r runs) { r["b"].job.replaces = false }},
		{[]string{"a" + noDeath}, func(r runs) { r["b"].job.group = "other" }},
		{[]string{"c" + noDeath}, func(r runs) { r["c"].job.stop = "" }},
		{[]string{"c" + noDeath}, func(r runs) { r["c"].State = "lost" }},
		{[]string{"c" + noDeath}, func(r runs) { r["c"].State = "deadline" }},
		{[]string{"d" + noDeath, "e" + noDeath}, func(r runs) { r["e"].Node = next }},
		{[]string{"c" + tooMany, "d" + tooMany, "e" + tooMany}, func(r runs) { r["c"].State, r["c"].Node = "lost", dead }},
	} {
		r, live := make(runs), identity.NodeID{Name: "w2"}
		for _, run := range []queuedRun{
			{historyRun{ID: "a", State: "canceled", Reason: "replaced by run b", Node: live}, &historyJob{group: "g"}, logbookEntry{"start": at(1), "signal": at(3)}, false},
			{historyRun{ID: "b", State: "ok", Node: live}, &historyJob{group: "g", replaces: true}, logbookEntry{"start": at(4), "end": at(6)}, false},
			{historyRun{ID: "c", State: "canceled"}, &historyJob{stop: "cancel"}, nil, false},
			{historyRun{ID: "d", State: "lost", Node: dead}, new(historyJob), logbookEntry{"start": at(1)}, false},
			{historyRun{ID: "e", State: "lost", Node: dead}, new(historyJob), nil, false},
		} {
			run.job.id = run.ID
			run.Actor.Name = "pool"
			r[run.ID] = &run
		}
		c.spoil(r)
		found := verifyQueue([]queuedRun{*r["a"], *r["b"], *r["c"], *r["d"], *r["e"]}, map[string]int{"pool": 2}, map[string]int{"w1": 1})
		var got []string
		for _, id := range slices.Sorted(maps.Keys(found)) {
			got = append(got, id+": "+strings.Join(found[id], "; "))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestQueueEvidence_showsARefusedStartThatRan(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{"no-dispatcher": "it ran although it was refused", "busy": "it ran although it was refused", "link-lost": ""} {
		j := &historyJob{attempts: []historyAttempt{{"g1", historyReply{code: code}}}}
		if got := strings.Join(j.verifyStarts(logbookEntry{"start": {time.Unix(1, 0)}}), "; "); got != want {
			t.Errorf("after the answer %s: got %q, want %q", code, got, want)
		}
	}
}
