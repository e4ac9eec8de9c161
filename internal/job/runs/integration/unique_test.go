package integration_test

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/journal"
)

func TestBatch_Q22CountsAndSparesARunThatItShares(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		batch, client := identity.New(), batches.ClientOf(f.Node)
		shared := f.submitWith(longJob, func(s *job.Spec) { s.Unique = "doc" })
		f.submitWith(longJob, func(s *job.Spec) { s.Unique, s.Batch = "doc", batch })
		selection, err := client.Find(f.Context(), batches.Ref{Text: batch.String(), Me: job.Owner(shared.By)})
		f.cluster.check(err)
		own := f.submitWith(longJob, func(s *job.Spec) { s.Batch = batch })
		if canceled, err := client.Cancel(f.as("bob"), selection, "", false); err != nil || canceled != 1 {
			f.Errorf("the cancel has reached %d runs, want 1; error %v", canceled, err)
		}
		if b, err := client.Describe(f.Context(), selection); err != nil || b.Over || b.Total != 2 || b.Run != shared.ID {
			f.Errorf("the batch is %+v, %v; want it to wait for %v", b, err, shared.ID)
		}
		_, err = f.Cancel(f.as("bob"), shared, "")
		f.cluster.check(err)
		reader := runs.AfterReader{
			Client:  runs.Client{Node: f.Node, Me: selection.OnlyBy},
			Awaited: &attempt.Awaited{ID: batch, IsBatch: true, State: journal.RunCanceled}, Cache: new(runs.MemberCache),
		}
		if got, err := reader.Members(f.Context()); len(got) != 2 || !slices.Contains(got, shared.ID) {
			f.Errorf("a step reads the runs %v, %v; want %v and %v", got, err, shared.ID, own.ID)
		}
	})
}
