package dispatch

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// jobWaitsFor is how long a job counts as waiting after it has asked for an open tree. Clients ask at least once a
// second.
const jobWaitsFor = 5 * time.Second

// jobWaits has the running jobs that wait for each tree, and when they last asked. Shared runs can close a cycle
// through these jobs (Q22). It is not stored, because the jobs also ask the next dispatcher.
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

// noteJobWait records that a running job waits for the runs roots and their descendants, so that cycles of waiting jobs
// can be detected. state is the answer that the job gets, and leaves out runs that in turn wait for the job. If it
// shows nothing unfinished, the job goes on and its wait is removed. That breaks the cycle, so its other jobs keep
// waiting until this one ends.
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
// ancestors. A tree is a run with its descendants.
func (wt *waitTable) blockedByJob(job journal.Lineage, owner string) map[target]bool {
	b := wt.newBlockedSearch(owner)
	b.addJob(job)
	for t := range b.walk {
		// The walk follows only queued dependents. This adds the running jobs and the other trees that wait for t.
		b.addIndirect(t)
	}
	return b.seen
}

// addJob adds a job to the work that the search has found to be blocked. It also adds the job's running ancestors,
// which may wait for its result, and the queued runs whose turn comes only after one of these. The ids in job come from
// a client, so runs of other owners are ignored.
func (b *blockedSearch) addJob(job journal.Lineage) {
	for _, id := range job.IDs() {
		if a := b.waits.assigned.of(id); a != nil && journal.IsOwnedBy(a.run.By, b.owner) {
			b.addWaiting(id, a.run.Batch)
		}
	}
}

// addIndirect is a step in the search for all work that cannot end before a given job. t was found to be such work, so
// addIndirect adds the running jobs that poll t. If t is a tree, a run with its descendants, it also adds the trees in
// which a job got that run in place of a duplicate, because these wait for t too. For a run, it adds such batches.
func (b *blockedSearch) addIndirect(t target) {
	for job := range b.waits.jobs[t] {
		b.addJob(job)
	}
	for sharer := range b.waits.shared.sharers[t.id] {
		if sharer.sharedKind() == t.kind {
			b.add(sharer.kind, sharer.id)
		}
	}
}
