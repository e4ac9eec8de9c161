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

const largeResult = 3 * journal.MaxRecordResult

// addScanner starts a node with its notes in dir. Its endpoint returns a large result.
func (f *farm) addScanner(dir string) (_ *machine, stop func()) {
	n, log := f.cluster.Node("scanner"), slog.New(slog.DiscardHandler)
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
			time.Sleep(10 * time.Second)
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
