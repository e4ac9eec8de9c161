package integration_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/transport"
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

func asDoc(s *job.Spec) { s.Unique = "doc" }

// beginSlowToEnd returns a unique run that works, and needs two seconds to clean up.
func (f *storedFarm) beginSlowToEnd() journal.Run {
	f.cleanUp = 2 * time.Second
	f.add("a")
	run := f.submitWith(longJob, asDoc)
	time.Sleep(5 * time.Second)
	return f.current(run)
}

func TestUnique_Q17LearnsOfACancelFromTheNode(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		old := f.beginSlowToEnd()
		ctx, stop := context.WithTimeout(f.as("bob"), time.Second)
		defer stop()
		if _, err := runs.CancelRun.Call(ctx, f.Node.Internal(door.Key{}).Service(old.Node, runs.Service), runs.Cancellation{ID: old.ID}); err == nil {
			f.Fatal("the run has ended without its cleanup")
		}
		if next := f.submitWith(1, asDoc); next.ID == old.ID {
			f.Error("a start gets the canceled run")
		}
	})
}

// A queuelessBus reaches all but the dispatcher.
type queuelessBus struct{ transport.Bus }

func (b queuelessBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if _, isToQueue := queue.SenderOf("", subject); isToQueue {
		return nil, cluster.ErrUnreachable
	}
	return b.Bus.Request(ctx, subject, data)
}

// withoutQueue returns a node that finds no dispatcher. The caller closes it.
func (f *farm) withoutQueue() *cluster.Node {
	node, err := cluster.Start(f.Context(), cluster.Config{Name: "lone", Bus: queuelessBus{f.cluster.memory.Attach()}})
	f.cluster.check(err)
	return node
}

func TestUnique_isKnownToEndWithoutADispatcher(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		old := f.beginSlowToEnd()
		client := runs.Client{Node: f.withoutQueue()}
		defer client.Node.Close()
		ctx, stop := context.WithTimeout(f.Context(), 1500*time.Millisecond)
		defer stop()
		if s, err := client.Stop(ctx, runs.Order{ID: old.ID.String()}); err != nil || !s.IsEnding {
			f.Errorf("the stop gives %+v, %v; want to learn that the run is ending", s, err)
		}
	})
}

func TestShare_failsWithoutAQueue(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		starter := runs.Starter{Node: f.withoutQueue()}
		defer starter.Node.Close()
		stop, err := journal.DenyQueue(f.cluster.memory.Attach(), identity.DefaultRealm)
		f.cluster.check(err)
		defer stop()
		run := journal.Run{ID: identity.New(), By: "alice", State: journal.RunRunning}
		if err := starter.Share(f.Context(), &run, &job.Spec{Parent: identity.New()}); !errors.Is(err, queue.ErrNoQueue) {
			f.Fatalf("a job gets %v, want to learn that there is no queue", err)
		}
		if err := starter.Share(f.Context(), &run, new(job.Spec)); err != nil {
			f.Errorf("a repeat without a tree or a batch fails: %v", err)
		}
	})
}
