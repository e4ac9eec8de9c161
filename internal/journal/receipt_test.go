package journal

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestKeptCancel_selectsNothingWithoutAFilter(t *testing.T) {
	t.Parallel()
	run := &Run{ID: identity.New(), Batch: identity.New(), By: "alice/bob"}
	for c, want := range map[KeptCancel]bool{
		{}: false, {Run: run.ID}: true, {Run: run.Batch}: false, {Batch: run.Batch}: true, {Batch: run.ID}: false,
		{Owner: "alice"}: true, {Owner: "al"}: false, {Batch: run.Batch, Owner: "carol"}: false,
	} {
		if c.Selects(run) != want {
			t.Errorf("%+v selects the run: %t", c, !want)
		}
	}
}

// A countingKeeper counts the runs that it has copied.
type countingKeeper struct {
	runs   map[identity.UUID]Run
	copied int
}

func (k *countingKeeper) Runs() (all []Run) {
	for _, r := range k.runs {
		all = append(all, r)
	}
	k.copied += len(all)
	return all
}

func (k *countingKeeper) RunsWith(ids []identity.UUID) (found []Run) {
	for _, id := range ids {
		if r, ok := k.runs[id]; ok {
			found = append(found, r)
		}
	}
	k.copied += len(found)
	return found
}

func (*countingKeeper) Output(identity.UUID, int) []byte { return nil }
func (*countingKeeper) TakeCancels([]KeptCancel)         {}
func (*countingKeeper) TakesQueued() bool                { return false }

func TestAnswerRuns_listsAllRunsInLinearTime(t *testing.T) {
	t.Parallel()
	n, k := NewNode(identity.NodeID{}), &countingKeeper{runs: make(map[identity.UUID]Run)}
	var want []identity.UUID
	for range 20 * MaxPage {
		id := identity.New()
		k.runs[id], want = Run{ID: id}, append(want, id)
	}
	n.KeepRuns(k)
	var got []identity.UUID
	for q := (RunQuery{Limit: MaxPage}); ; q.Before = got[len(got)-1] {
		var b batch
		n.answerRuns(&question{Runs: &q}, &b)
		if got == nil { // More than a page of runs is forgotten meanwhile.
			for _, id := range want[MaxPage : 3*MaxPage] {
				delete(k.runs, id)
			}
			want = slices.Delete(want, MaxPage, 3*MaxPage)
		}
		for _, r := range b.Runs.Runs {
			got = append(got, r.ID)
		}
		if !b.Runs.More {
			break
		}
	}
	slices.Reverse(got)
	if !slices.Equal(got, want) || k.copied > 3*len(want) || n.listing.ids != nil {
		t.Errorf("%d of %d runs were listed by %d copies", len(got), len(want), k.copied)
	}
}

func TestAnswerRuns_doesNotDenyARunWhoseEndIsUnreported(t *testing.T) {
	t.Parallel()
	n, id := NewNode(identity.NodeID{}), identity.New()
	n.KeepRuns(new(countingKeeper))
	n.Report(RunRecord{Run: Run{ID: id, State: RunOK, Summary: "secret"}})
	var b batch
	n.answerRuns(&question{Runs: &RunQuery{Limit: 1}, IDs: []identity.UUID{id}}, &b)
	if len(b.Runs.Runs) != 1 || b.Runs.Runs[0].State != RunOK || b.Runs.Runs[0].Summary != "" {
		t.Errorf("the node lists %+v", b.Runs.Runs)
	}
}
