package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// jobSees checks how many open descendants a call below the run waiter finds in the tree of root.
func (w sharing) jobSees(waiter, root identity.UUID, want int) {
	w.Helper()
	tree := &queue.Tree{Root: root, WithShared: true, Waiter: journal.Lineage("").With(waiter, identity.UUID{1})}
	if got := w.ask(tree).Tree.Descendants; got != want {
		w.Fatalf("the job waits for %d runs, want %d", got, want)
	}
}

func TestJobWait_Q22LetsOneOfTwoJobsGoOnThatShareEachOther(t *testing.T) {
	inSharing(t, func(w sharing) {
		a, b := w.begins(w.node, w.add(withText("a"))), w.begins(w.node, w.add(withText("b")))
		hasA, hasB := w.asking("a"), w.asking("b")
		w.jobSees(b.ID, hasA, 1)
		w.jobSees(identity.New(), hasA, 1)
		w.pass(maintainEvery)
		child := w.add(under(b.ID))
		w.jobSees(a.ID, hasB, 1) // The child is no part of the cycle.
		w.ask(cancels(child))
		w.jobSees(a.ID, hasB, 0)
		w.jobSees(b.ID, hasA, 1)
		w.ask(w.ends(a, journal.RunOK))
		w.jobSees(b.ID, hasA, 0)
	})
}

func TestJobWait_Q22SkipsOnlySharedRunsThatWaitForTheJob(t *testing.T) {
	inSharing(t, func(w sharing) {
		batch := identity.New()
		job := w.begins(w.node, w.add(withText("job"), inGroup, inBatch(batch))).ID
		root, other := w.asking("job"), w.asking("job")
		for text, waits := range map[string]option{
			"run": after(job, queue.Plan{}), "batch": after(batch, queue.Plan{}), "group": inGroup, "tree": afterAnyEndOfTree(other),
		} {
			w.add(withText(text), waits)
			w.add(withText(text), under(root))
		}
		w.pass(maintainEvery)
		w.jobSees(job, root, 0)
		bobs := w.addsAt(w.node, by("bob"), inBatch(batch), under(identity.New()))
		w.jobSees(bobs.ID, root, 5)
		w.add(under(root), after(job, queue.Plan{}))
		w.jobSees(job, root, 1)
	})
}

func TestJobWait_Q22LetsARunBeginForWhichASharedJobWaits(t *testing.T) {
	inSharing(t, func(w sharing) {
		job := w.begins(w.node, w.add(withText("job"))).ID
		waiter := w.add(afterAnyEndOfTree(w.asking("job")))
		w.learns(waiter, "")
		w.jobSees(job, waiter, 0)
		w.learns(waiter, journal.RunOK)
	})
}

func TestJobWait_endsWhenTheJobNoLongerAsks(t *testing.T) {
	inSharing(t, func(w sharing) {
		a, b := w.begins(w.node, w.add(withText("a"))), w.begins(w.node, w.add(withText("b")))
		hasA, hasB := w.asking("a"), w.asking("b")
		w.jobSees(b.ID, hasA, 1)
		w.live(jobWaitsFor + maintainEvery)
		if left := w.queueState.waits.jobs; len(left) > 0 {
			w.Errorf("the dispatcher still keeps %v", left)
		}
		w.jobSees(a.ID, hasB, 1)
	})
}
