package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
)

const maxSilence = 2 * time.Second

// silenceOf cancels in the background, and returns the silence that is reported within maxSilence, or nil.
func (f *farm) silenceOf(o runs.Order) (wait func(), silence error) {
	reported := make(chan error, 1)
	o.Reason, o.MaxSilence = "enough", maxSilence
	o.OnSilence = func(err error) { reported <- err }
	var stopping sync.WaitGroup
	stopping.Go(func() { _, _ = f.Stop(f.as("bob"), o) })
	select {
	case silence = <-reported:
	case <-time.After(maxSilence):
	}
	return stopping.Wait, silence
}

func TestStop_namesASilentNodeInTime(t *testing.T) {
	t.Parallel()
	for name, order := range map[string]func(journal.Run) runs.Order{
		"run":   func(r journal.Run) runs.Order { return runs.Order{ID: r.ID.String()} },
		"tree":  func(r journal.Run) runs.Order { return runs.Order{ID: r.ID.String(), Tree: true} },
		"chain": func(r journal.Run) runs.Order { return runs.Order{ID: r.ID.String(), Chain: true} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inFarm(t, manager.Limits{}, func(f *farm) {
				a := f.add("a")
				run := f.submitLong()
				f.cluster.Isolate(a.node)
				wait, err := f.silenceOf(order(run))
				if !isKept(err) || !strings.Contains(err.Error(), run.Node.String()+" does not answer; the cancel is kept") {
					f.Errorf("the silence is %v", err)
				}
				wait()
				f.cluster.Heal()
				time.Sleep(10 * time.Second)
				if got := f.listed(run); got.Verdict() != "canceled by bob@client: enough" {
					f.Errorf("the run is %q", got.Verdict())
				}
			})
		})
	}
}

func TestStop_namesSilentRegistrarsInTime(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		run := f.submitLong()
		f.cluster.Isolate(f.Node)
		wait, err := f.silenceOf(runs.Order{ID: run.ID.String()})
		defer wait()
		if !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "may not be stored") {
			f.Errorf("the silence is %v", err)
		}
	})
}

func TestStop_awaitsAJobThatCleansUp(t *testing.T) {
	t.Parallel()
	for _, isTree := range []bool{false, true} {
		inFarm(t, manager.Limits{}, func(f *farm) {
			f.add("a")
			f.cleanUp = maxSilence * 5 / 4 // That is within its grace period.
			run := f.submitLong()
			begun := time.Now()
			stopped, err := f.Stop(f.as("bob"), runs.Order{
				ID: run.ID.String(), Tree: isTree, MaxSilence: maxSilence,
				OnSilence: func(err error) { f.Errorf("a silence is reported: %v", err) },
			})
			if err != nil || stopped.Run.State != journal.RunCanceled || time.Since(begun) < f.cleanUp {
				f.Errorf("got %v, %v after %v", stopped, err, time.Since(begun))
			}
		})
	}
}

func TestStop_outlastsAClientThatLeavesBeforeTheNodeIsLost(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		run := f.submitLong()
		leaver := runs.Client{Node: f.cluster.Node("leaver")}
		f.cluster.Isolate(a.node)
		ctx, leave := context.WithCancel(leaver.Node.Internal(door.Key{}).As(f.Context(), "bob", identity.New()))
		var stopping sync.WaitGroup
		stopping.Go(func() { _, _ = leaver.Stop(ctx, runs.Order{ID: run.ID.String(), Reason: "enough"}) })
		time.Sleep(1100 * time.Millisecond)
		f.cluster.Isolate(leaver.Node)
		leave()
		stopping.Wait()
		_ = leaver.Node.Close() // It is cut off, so nothing leaves it any more.
		f.cluster.Heal()
		time.Sleep(10 * time.Second)
		if got := f.listed(run); got.Verdict() != "canceled by bob@leaver: enough" {
			f.Errorf("the run is %q", got.Verdict())
		}
	})
}
