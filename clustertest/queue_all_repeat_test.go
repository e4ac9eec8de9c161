package clustertest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
)

func errsOf(t *testing.T, err error) []error {
	t.Helper()
	all, ok := errors.AsType[*cluster.QueueAllError](err)
	if !ok {
		t.Fatalf("got %v, want a QueueAllError", err)
	}
	return all.Errs
}

// queueInOutage passes runs to a call whose messages get no answer, and returns its errors.
func (b *notebook) queueInOutage(t *testing.T, runs []cluster.NewRun[numbered]) []error {
	t.Helper()
	b.Partition(b.node)
	ctx, stop := context.WithTimeout(t.Context(), time.Second)
	defer stop()
	_, err := noteNumber.QueueAll(ctx, b.portal, runs)
	b.Heal()
	time.Sleep(10 * time.Second)
	return errsOf(t, err)
}

func TestQueueAll_forgetsNothingInARepeatThatFails(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		runs, _ := numberedRuns(6)
		runs[0].Options.Timeout = -1
		first, _ := noteNumber.QueueAll(t.Context(), b.portal, runs[:3])
		runs[0].Options.Timeout = 0
		b.expect(t, first, []int{1, 2})
		earlier := b.queueInOutage(t, runs[3:5])

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		again, err := noteNumber.QueueAll(ended, b.portal, runs)
		for i, err := range errsOf(t, err) {
			unconfirmed, mayExist := errors.AsType[*cluster.UnconfirmedError](err)
			switch i {
			case 1, 2:
				if err != nil || again[i].ID() != first[i].ID() {
					t.Errorf("the queued run %d has the handle %v, and %v", i, again[i], err)
				}
			case 3, 4:
				if before, _ := errors.AsType[*cluster.UnconfirmedError](earlier[i-3]); !mayExist || unconfirmed.ID != before.ID {
					t.Errorf("the unconfirmed run %d has %v, after %v", i, err, before)
				}
			default:
				if err == nil || mayExist {
					t.Errorf("the run %d, which was never sent, has %v", i, err)
				}
			}
		}
	})
}

func TestQueueAll_repeatsOnlyTheSameRunsForTheSameEndpoint(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		runs, _ := numberedRuns(4)
		runs[3].Options.Timeout = -1
		first, _ := noteNumber.QueueAll(t.Context(), b.portal, runs)
		b.expect(t, first, []int{0, 1, 2})
		runs[3].Options.Timeout = 0

		other := must.Get(b.node.Spawn(t.Context(), "other", noteNumber.Serve(func(context.Context, numbered) (int, error) { return -1, nil })))
		if got, err := must.Get(noteNumber.QueueAll(t.Context(), other, runs))[0].Wait(t.Context()); got != -1 {
			t.Errorf("a run for another actor has returned %d, %v", got, err)
		}
		elsewhere := must.Get(noteNumber.QueueAll(t.Context(), b.Node("b").Named("book"), slices.Clone(runs[:3])))
		if elsewhere[0].ID() != first[0].ID() {
			t.Error("a repeat through another node has queued a new run")
		}
		runs[1].Arg.N, runs[2].Options.Label = 10, "changed"
		b.expect(t, must.Get(noteNumber.QueueAll(t.Context(), b.portal, runs)), []int{0, 1, 2, 10, 2, 3})
		b.expect(t, must.Get(noteNumber.QueueAll(t.Context(), b.portal, runs[:1])), []int{0, 1, 2, 10, 2, 3, 0})
	})
}

func TestQueueAll_repeatsNoRunForWhichAnotherStands(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		holder := must.Get(noteNumber.Queue(t.Context(), b.portal, numbered{N: -1}, cluster.RunOptions{Unique: "u", Delay: time.Minute}))
		runs, _ := numberedRuns(2)
		runs[0].Options.Unique, runs[1].Options.Timeout = "u", -1
		for range 2 { // The holder has ended before the repeat.
			queued, err := noteNumber.QueueAll(t.Context(), b.portal, runs)
			if errsOf(t, err)[0] != nil || queued[0].ID() != holder.ID() {
				t.Errorf("got %v, %v", queued[0], err)
			}
			b.expect(t, queued, []int{-1})
		}
	})
}

func TestQueueAll_takesNoRefusalOfARepeatForProof(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		must.Get(noteNumber.Queue(t.Context(), b.portal, numbered{N: -1}, cluster.RunOptions{Delay: time.Hour}))
		runs, _ := numberedRuns(3)
		runs[1].Options.ID = "ffffffff-ffff-ffff-ffff-ffffffffffff" // Only the backend knows that it is reserved.
		runs[2].Options.ID = "d41d8cd9-8f00-b204-e980-0998ecf8427e" // A new id would need a message of its own.
		b.queueInOutage(t, runs)
		queued, err := noteNumber.QueueAll(t.Context(), b.portal, runs)
		if err := errsOf(t, err)[1]; !errors.Is(err, cluster.ErrMisuse) || !errors.As(err, new(*cluster.UnconfirmedError)) {
			t.Errorf("got %v", err)
		}
		b.expect(t, queued, []int{0, 2})
	})
}
