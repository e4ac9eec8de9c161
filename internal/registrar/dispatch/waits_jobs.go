package dispatch

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// jobWaitsFor is how long a job counts as waiting after it has asked for an open tree. Clients ask at least once a second.
const jobWaitsFor = 5 * time.Second

// jobWaits has the running jobs that wait for each tree, and when they last asked. Shared runs can close a cycle through
// these jobs (Q22). It is not stored, because the jobs also ask the next dispatcher.
type jobWaits map[target]map[journal.Lineage]time.Time

// expire forgets the jobs that did not poll a tree for jobWaitsFor, and so no longer wait for it. Trees without waiting
// jobs are deleted.
func (w jobWaits) expire(now time.Time) {
	for t, jobs := range w {
		maps.DeleteFunc(jobs, func(_ journal.Lineage, asked time.Time) bool { return now.Sub(asked) > jobWaitsFor })
		if len(jobs) == 0 {
			delete(w, t)
		}
	}
}

// noteJobWait records that a running job waits for the trees of roots, so that cycles can be detected. If state, the
// job's answer, shows nothing open, the job goes on and its wait is removed. So only the first job of a cycle is let
// go, and the others then wait for its end.
func (wt *waitTable) noteJobWait(job journal.Lineage, owner string, roots []identity.UUID, state queue.TreeState) {
	for _, root := range roots {
		t := target{ofTree, root, owner}
		switch jobs := wt.jobs[t]; {
		case state.Descendants == 0 && !state.IsRootOpen:
			delete(jobs, job)
		case jobs == nil:
			wt.jobs[t] = map[journal.Lineage]time.Time{job: wt.round.now}
		default:
			jobs[job] = wt.round.now
		}
	}
}

// blockedByJob returns the runs, batches and trees of owner that cannot end before job, which is given with its
// ancestors.
func (wt *waitTable) blockedByJob(job journal.Lineage, owner string) map[target]bool {
	b := wt.newBlockedSearch(owner)
	b.addJob(job)
	for t := range b.walk {
		// The walk follows only queued dependents. This adds the running jobs and the other trees that wait for t.
		b.addIndirect(t)
	}
	return b.seen
}

// addJob marks a job as blocked, and with it its running ancestors, which may wait for its result. The lineage comes
// from a client, so runs of other owners are ignored.
func (b *blockedSearch) addJob(job journal.Lineage) {
	for _, id := range job.IDs() {
		if a := b.waits.assigned.of(id); a != nil && journal.IsOwnedBy(a.run.By, b.owner) {
			b.addWaiting(id, a.run.Batch)
		}
	}
}

// addIndirect extends the search by what waits for the blocked target t without being a queued dependent: running jobs
// that poll t, and trees that share t. A tree shares an existing run, with its descendants, if one of its jobs got that
// run in place of a new one.
func (b *blockedSearch) addIndirect(t target) {
	for job := range b.waits.jobs[t] {
		b.addJob(job)
	}
	if t.kind == ofTree {
		for sharer := range b.waits.shared.sharers[t.id] {
			b.add(ofTree, sharer.id)
		}
	}
}
