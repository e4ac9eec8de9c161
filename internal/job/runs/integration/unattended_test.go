package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/unattended"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A followed is a run that may be unattended for five seconds, and has a reader behind a gateway.
type followed struct {
	*farm
	run     journal.Run
	gate    runs.Attacher
	leave   context.CancelFunc
	reading sync.WaitGroup
}

// whileFollowed calls test for a run that works, and for one that waits in the queue.
func whileFollowed(t *testing.T, test func(*followed)) {
	t.Parallel()
	for _, state := range []string{journal.RunRunning, journal.RunQueued} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			inFarm(t, manager.Limits{}, func(farm *farm) {
				f := &followed{farm: farm}
				f.add("a")
				if state == journal.RunQueued {
					f.submitLong()
				}
				f.startGateway()
				spec := jobSpec(longJob)
				spec.Unattended = 5 * time.Second
				var err error
				f.run, err = runs.Starter{Node: f.gate.Node, Gateway: f.gate.Gateway}.Queue(f.gate.Node.Internal(door.Key{}).As(f.Context(), "alice", identity.New()), "farm", spec)
				f.cluster.check(err)
				f.attach()
				defer f.detach()
				time.Sleep(10 * time.Second)
				if got := f.listed(f.run); got.State != state {
					f.Fatalf("the run is %q, want %q", got.Verdict(), state)
				}
				test(f)
			})
		})
	}
}

func (f *followed) startGateway() {
	f.gate = runs.Attacher{Node: f.cluster.Node("gate"), Gateway: "gate"}
}

func (f *followed) attach() {
	ctx, leave := context.WithCancel(f.gate.Node.Internal(door.Key{}).As(f.Context(), "alice", identity.New()))
	f.leave = leave
	f.reading.Go(func() { f.gate.Attach(ctx, f.run, runs.View{}, runs.Reader{}) })
}

func (f *followed) detach() {
	f.leave()
	f.reading.Wait()
}

func (f *followed) killGateway() {
	f.cluster.Kill(f.gate.Node)
	f.detach()
}

func (f *followed) goesOnFor(d time.Duration) {
	f.Helper()
	time.Sleep(d)
	if got := f.listed(f.run); got.IsOver() {
		f.Fatalf("the run is %q, want it to go on", got.Verdict())
	}
}

func (f *followed) isCanceledIn(d time.Duration) {
	f.Helper()
	time.Sleep(d)
	if got := f.listed(f.run); !strings.Contains(got.Verdict(), "nobody was attached for 5s") {
		f.Fatalf("the run is %q, want it canceled as unattended", got.Verdict())
	}
}

func TestUnattended_endsSoonAfterTheClientHasLeft(t *testing.T) {
	whileFollowed(t, func(f *followed) {
		f.detach()
		f.goesOnFor(4 * time.Second)
		f.isCanceledIn(5 * time.Second)
	})
}

func TestUnattended_U1_outlastsAServerThatIsAwayFor70Seconds(t *testing.T) {
	whileFollowed(t, func(f *followed) {
		f.cluster.Isolate(nil)
		f.killGateway()
		time.Sleep(70 * time.Second)
		f.cluster.Heal()
		f.startGateway()
		f.goesOnFor(10 * time.Second)
		f.attach()
		f.goesOnFor(time.Minute)
	})
}

func TestUnattended_U1_outlastsTheRegistrarsBesideALiveBroker(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		spec := jobSpec(longJob)
		spec.Unattended = 5 * time.Second
		run := f.submit(spec)
		time.Sleep(time.Second)
		run = f.listed(run)
		f.cluster.stopHistory()
		f.cluster.bus(nil).Kill()
		time.Sleep(70 * time.Second)
		if end, err := f.Attacher().Await(f.Context(), run, 0); err != nil || end.Run.IsOver() {
			f.Errorf("the run is %q, %v; want it to go on", end.Run.Verdict(), err)
		}
		f.cluster.Kill(f.Node)
		f.cluster.Kill(f.managers[0].node)
	})
}

func TestUnattended_U2_countsWhenTheGatewayIsBack(t *testing.T) {
	whileFollowed(t, func(f *followed) {
		f.killGateway()
		f.goesOnFor(2 * time.Minute)
		f.startGateway()
		f.isCanceledIn(unattended.Notice + 5*time.Second)
	})
}

func TestUnattended_U4_givesTimeToNoticeAQuickReboot(t *testing.T) {
	whileFollowed(t, func(f *followed) {
		f.killGateway()
		f.startGateway()
		f.goesOnFor(35 * time.Second)
		f.isCanceledIn(30 * time.Second)
	})
}

func TestUnattended_U4_holdsForARunThatBeginsMeanwhile(t *testing.T) {
	whileFollowed(t, func(f *followed) {
		f.killGateway()
		f.startGateway()
		f.add("b")
		f.goesOnFor(35 * time.Second)
		if got := f.listed(f.run); got.State != journal.RunRunning {
			f.Fatalf("the run is %q, want it to have begun", got.Verdict())
		}
		f.isCanceledIn(30 * time.Second)
	})
}

func TestAttach_saysWhereAnEmptyTailBegins(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		f.add("a")
		var got uint64
		told := errors.New("told")
		_, err := f.Attacher().Attach(f.Context(), f.submitLong(), runs.View{Tail: new(uint64(0))}, runs.Reader{Skipped: func(to uint64) error {
			got = to
			return told
		}})
		if got != 1 || err != told {
			f.Errorf("skipped up to frame %d, %v; want 1", got, err)
		}
	})
}
