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
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

const largeResult = 3 * journal.MaxRecordResult

// addScanner starts a node with its notes in dir. Its endpoint returns a large result.
func (f *farm) addScanner(dir string) (_ *machine, stop func()) {
	n, log := f.cluster.Node("scanner"), slog.New(slog.DiscardHandler)
	m, err := manager.New(n, f.limits, log, manager.WithNotes(succession.Begin(f.Context(), notes.Config{Path: dir}, log)))
	f.cluster.check(err)
	_, err = n.Spawn(f.Context(), "scans", cluster.Func[int, string]("read").Serve(func(_ context.Context, n int) (string, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.onBegin != nil {
			f.onBegin()
		}
		if n < 0 {
			return "", errors.New("the scanner is broken")
		}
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

// queueScan queues a run that begins in a second and has a large result.
func (f *farm) queueScan() journal.Run {
	spec := job.Spec{Endpoint: "read", Arg: []byte(strconv.Itoa(largeResult)), Unattended: runs.Forever}
	spec.Delay = time.Second
	run, err := f.Starter().Queue(f.as("alice"), "scans", spec)
	f.cluster.check(err)
	return run
}

// readAfter reads the result of run as a step does, and returns its size.
func (f *farm) readAfter(run journal.Run) (size int, _ error) {
	reader := runs.AfterReader{
		Client: runs.Client{Node: f.Node, Me: "alice"}, Awaited: &attempt.Awaited{ID: run.ID, State: journal.RunOK}, Cache: new(runs.MemberCache),
	}
	err := reader.Read(f.as("alice"), attempt.PartResult, 0, func(end runs.End) error {
		size = len(end.Result)
		return nil
	})
	return size, err
}

func (f *farm) stepGetsResultOf(run journal.Run) {
	f.Helper()
	if size, err := f.readAfter(run); err != nil || size < largeResult {
		f.Errorf("the step reads %d bytes: %v", size, err)
	}
}

func TestResult_R20_outlastsItsNode(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(f *farm, m *machine, stop func()){
		"stop":  func(_ *farm, _ *machine, stop func()) { stop() },
		"crash": func(f *farm, m *machine, _ func()) { f.cluster.Kill(m.node) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inFarm(t, manager.Limits{Memory: largeResult / 2}, func(f *farm) {
				m, stop := f.addScanner(t.TempDir())
				defer stop()
				run := f.queueScan()
				for f.listed(run).State != journal.RunOK {
					time.Sleep(10 * time.Millisecond)
				}
				leave(f, m, stop)
				time.Sleep(10 * time.Minute)
				f.stepGetsResultOf(run)
				end, err := runs.Attacher{Node: f.Node}.Await(f.as("alice"), f.listed(run), 0)
				if err != nil || len(end.Result) < largeResult {
					f.Errorf("a client reads %d bytes: %v", len(end.Result), err)
				}
			})
		})
	}
}

func TestResult_R20_isDeliveredByTheNextNodeOfItsMachine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	inFarm(t, manager.Limits{}, func(f *farm) {
		m, stop := f.addScanner(dir)
		f.onBegin = func() { f.cluster.Isolate(m.node) }
		run := f.queueScan()
		time.Sleep(time.Minute)
		stop()
		_, stopNext := f.addScanner(dir)
		defer stopNext()
		time.Sleep(time.Minute)
		f.stepGetsResultOf(run)
	})
}

func TestAwait_doesNotTakeAnOutageForALostResult(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, stop := f.addScanner(t.TempDir())
		run := f.queueScan()
		time.Sleep(time.Minute)
		stop()
		run = f.listed(run)
		f.cluster.isQueueFrozen.Store(true)
		defer f.cluster.isQueueFrozen.Store(false)
		if end, err := (runs.Attacher{Node: f.Node}).Await(f.as("alice"), run, 0); !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("the read ends with %v, and says that the result is gone: %t", err, end.NoResult)
		}
	})
}

func TestArguments_ofAFailedRunAreKeptForItsRetry(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		_, stop := f.addScanner(t.TempDir())
		defer stop()
		spec := job.Spec{Endpoint: "read", Arg: []byte("-1" + strings.Repeat(" ", largeResult)), Unattended: runs.Forever}
		spec.Label = "large"
		run, err := f.Starter().Queue(f.as("alice"), "scans", spec)
		f.cluster.check(err)
		time.Sleep(time.Minute)
		again, _, err := batches.ClientOf(f.Node).RetryRun(f.as("alice"), f.listed(run), batches.Retry{})
		f.cluster.check(err)
		time.Sleep(time.Minute)
		record, err := f.Record(f.Context(), again)
		f.cluster.check(errors.Join(err, f.AddLargeArguments(f.Context(), &record)))
		if record.Run.Label != "large" || record.Run.Reason != f.listed(run).Reason || len(record.Args) != len(spec.Arg) {
			f.Errorf("the retry is %+v, with %d bytes of arguments", record.Run, len(record.Args))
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
