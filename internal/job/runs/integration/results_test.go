package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/journal"
)

// A syncText collects a log.
type syncText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *syncText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *syncText) has(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.text.String(), text)
}

const largeResult = 3 * journal.MaxRecordResult

// addScanner starts a node with its notes in dir. Its endpoint returns a large result.
func (f *farm) addScanner(dir string) (_ *machine, stop func()) {
	n, log := f.cluster.Node("scanner"), slog.New(slog.NewTextHandler(&f.logged, nil))
	m, err := manager.New(n, f.limits, log, manager.WithNotes(succession.Begin(f.Context(), notes.Config{Path: dir}, log)))
	f.cluster.check(err)
	_, err = n.Spawn(f.Context(), "scans", cluster.Func[int, string]("read").Serve(func(_ context.Context, n int) (string, error) {
		return strings.Repeat("x", n), nil
	}))
	f.cluster.check(err)
	return &machine{m, n}, sync.OnceFunc(func() {
		m.Stop(errors.New("the node is stopping"))
		_ = n.Close()
		m.Wait()
		f.cluster.check(m.CloseNotes(true))
	})
}

func TestResult_R20_outlastsItsNodeIfAStepWaits(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(f *farm, m *machine, stop func()){
		"stop at once": func(_ *farm, _ *machine, stop func()) { stop() },
		"crash later": func(f *farm, m *machine, _ func()) {
			time.Sleep(20 * time.Second) // An old result is offered less often.
			f.cluster.Kill(m.node)
		},
		"stop without servers": func(f *farm, m *machine, stop func()) {
			f.cluster.Isolate(m.node)
			stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			inFarm(t, manager.Limits{}, func(f *farm) {
				m, stop := f.addScanner(dir)
				defer stop()
				spec := job.Spec{Endpoint: "read", Arg: []byte(strconv.Itoa(largeResult)), Unattended: runs.Forever}
				run, err := f.Starter().Queue(f.as("alice"), "scans", spec)
				f.cluster.check(err)
				time.Sleep(time.Minute)
				spec.After, spec.Delay = run.ID, time.Hour
				_, err = f.Starter().Queue(f.as("alice"), "scans", spec)
				f.cluster.check(err)
				leave(f, m, stop)
				if name == "stop without servers" {
					_, stopNext := f.addScanner(dir)
					defer stopNext()
				}
				time.Sleep(10 * time.Minute)
				reader := runs.AfterReader{
					Client: runs.Client{Node: f.Node, Me: "alice"}, Awaited: &attempt.Awaited{ID: run.ID, State: journal.RunOK}, Cache: new(runs.MemberCache),
				}
				var got string
				f.cluster.check(reader.Read(f.as("alice"), attempt.PartResult, 0, func(end runs.End) error {
					got = string(end.Result)
					return nil
				}))
				if got != strconv.Quote(strings.Repeat("x", largeResult)) {
					f.Errorf("the step reads %d bytes, want the whole result", len(got))
				}
			})
		})
	}
}

// queueScan queues a run that begins in a second and has a large result. If a step is to wait for it, that is returned, too.
func (f *farm) queueScan(hasStep bool) (run, step journal.Run) {
	spec := job.Spec{Endpoint: "read", Arg: []byte(strconv.Itoa(largeResult)), Unattended: runs.Forever}
	spec.Delay = time.Second
	run, err := f.Starter().Queue(f.as("alice"), "scans", spec)
	f.cluster.check(err)
	if hasStep {
		spec.After, spec.Delay = run.ID, time.Hour
		step, err = f.Starter().Queue(f.as("alice"), "scans", spec)
		f.cluster.check(err)
	}
	return run, step
}

// readAfter reads the result of run as its step does, and returns how long that takes.
func (f *farm) readAfter(run journal.Run) (time.Duration, error) {
	begun := time.Now()
	reader := runs.AfterReader{
		Client: runs.Client{Node: f.Node, Me: "alice"}, Awaited: &attempt.Awaited{ID: run.ID, State: journal.RunOK}, Cache: new(runs.MemberCache),
	}
	err := reader.Read(f.as("alice"), attempt.PartResult, 0, func(runs.End) error { return nil })
	return time.Since(begun), err
}

func TestResult_R20_isAwaitedFromAMachineThatStartsLate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	inFarm(t, manager.Limits{}, func(f *farm) {
		m, stop := f.addScanner(dir)
		run, _ := f.queueScan(false)
		time.Sleep(time.Minute)
		f.cluster.Isolate(m.node)
		begun := time.Now()
		stop()
		if time.Since(begun) > 8*time.Second {
			f.Errorf("the stop takes %v", time.Since(begun))
		}
		spec := job.Spec{Endpoint: "read", Arg: []byte("1"), Unattended: runs.Forever}
		spec.After, spec.Delay = run.ID, time.Hour
		f.add("other")
		if took, err := f.readAfter(run); !errors.Is(err, runs.ErrDropped) || took > 3*time.Minute {
			f.Errorf("without the machine, the read ends after %v with %v", took, err)
		}
		_, stopEmpty := f.addScanner(t.TempDir())
		defer stopEmpty()
		_, err := f.Starter().Queue(f.as("alice"), "scans", spec)
		f.cluster.check(err)
		var reading sync.WaitGroup
		reading.Go(func() { _, err = f.readAfter(run) })
		time.Sleep(90 * time.Second)
		_, stopNext := f.addScanner(dir)
		defer stopNext()
		reading.Wait()
		f.cluster.check(err)
	})
}

func TestResult_R20_isHeldUntilTheQueueAnswers(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{Memory: largeResult / 2}, func(f *farm) {
		m, stop := f.addScanner(t.TempDir())
		defer stop()
		run, _ := f.queueScan(true)
		time.Sleep(3 * time.Second)
		f.cluster.check(m.Drain(f.Context()))
		stop()
		_, err := f.readAfter(run)
		f.cluster.check(err)
	})
}

func TestResult_R20_isReportedIfItCannotBeKept(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{Memory: largeResult * 3 / 2}, func(f *farm) {
		_, stop := f.addScanner(t.TempDir())
		defer stop()
		// The cache drops this result for the next one before the node has heard of its step.
		run, _ := f.queueScan(false)
		time.Sleep(1500 * time.Millisecond)
		spec := job.Spec{Endpoint: "read", Arg: []byte(strconv.Itoa(largeResult)), Unattended: runs.Forever}
		spec.After = run.ID
		_, err := f.Starter().Queue(f.as("alice"), "scans", spec)
		f.cluster.check(err)
		spec.Delay = time.Hour
		step, err := f.Starter().Queue(f.as("alice"), "scans", spec)
		f.cluster.check(err)
		time.Sleep(10 * time.Second)
		if !f.logged.has(`level=ERROR msg="result was dropped before its step could read it"`) {
			f.Error("the log lacks the error")
		}
		list, err := f.List(f.Context(), journal.RunQuery{ID: step.ID.String(), Limit: 1, Waits: true})
		f.cluster.check(err)
		if got := list.Runs[0]; got.Reason == "" || !strings.Contains(got.Waits.Text, journal.Short(run.ID)+" is too large to keep") {
			f.Errorf("the step has the reason %q, and waits with %+v", got.Reason, got.Waits)
		}
		if took, err := f.readAfter(run); !errors.Is(err, runs.ErrDropped) || took > 10*time.Second {
			f.Errorf("the read ends after %v with %v", took, err)
		}
	})
}

func TestAwait_doesNotWaitLongForTheCopyOfAResult(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, stop := f.addScanner(t.TempDir())
		run, _ := f.queueScan(false)
		time.Sleep(time.Minute)
		stop()
		run = f.listed(run)
		f.cluster.isQueueFrozen.Store(true)
		defer f.cluster.isQueueFrozen.Store(false)
		begun := time.Now()
		end, err := runs.Attacher{Node: f.Node}.Await(f.as("alice"), run, 0)
		if err != nil || !end.NoResult || time.Since(begun) > time.Second {
			f.Errorf("the read ends after %v with %v", time.Since(begun), err)
		}
	})
}

func TestPoll_doesNotWaitLongForAFrozenNode(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		a := f.add("a")
		run := f.submitLong()
		f.cluster.Isolate(a.node)
		begun := time.Now()
		got, err := f.Poll(f.Context(), run.ID.String())
		if err != nil || got.IsOver() || time.Since(begun) > time.Second {
			f.Errorf("after %v, the run is %s: %v", time.Since(begun), got.State, err)
		}
	})
}
