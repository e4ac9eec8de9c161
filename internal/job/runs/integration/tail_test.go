package integration_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestTail_outlastsTheCrashOfTheNode(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*storedFarm) journal.Run{
		"queued": func(f *storedFarm) journal.Run { return f.submitLong() },
		"started": func(f *storedFarm) journal.Run {
			p, err := f.Node.WaitFor(f.Context(), "farm")
			f.cluster.check(err)
			run, err := f.Starter().Start(f.as("alice"), p, jobSpec(longJob))
			f.cluster.check(err)
			return run
		},
	} {
		t.Run(name, func(t *testing.T) {
			inStoredFarm(t, func(f *storedFarm) {
				f.isAtMostOnce = true
				m := f.add("a")
				run := start(f)
				time.Sleep(3 * time.Second)
				f.cluster.Kill(m.node)
				time.Sleep(time.Minute)
				var got string
				r := runs.Reader{Frame: func(frame runs.Frame) error { got += string(frame.Data); return nil }}
				if _, err := f.Attacher().Attach(f.Context(), f.current(run), runs.View{NoFollow: true, Logs: true}, r); err == nil || got != "-1" {
					f.Errorf("while the node is silent: got %q, %v; want the output and an error", got, err)
				}
				got = ""
				if end, err := f.Attacher().Peek(f.Context(), f.current(run), runs.View{}, r); !end.Run.IsSilent() || got != "-1" {
					f.Errorf("Peek gets %q of a run that is %s, %v", got, end.Run.State, err)
				}
				f.cluster.ReportGone(m.node)
				f.restart()
				time.Sleep(5 * time.Second)
				if got := f.transcript(f.current(run), runs.View{}); got != "-1, lost" {
					f.Errorf("after the loss: got %q", got)
				}
				if end, err := f.Attacher().Await(f.Context(), f.current(run), 0); err != nil || end.Run.Kept {
					f.Errorf("got kept %t, %v; saved output must not count as the whole", end.Run.Kept, err)
				}
			})
		})
	}
}

func TestTail_isTheOutputOfALostAttempt(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m := f.add("a")
		run := f.submitWith(longJob, func(s *job.Spec) { s.Retries, s.RetryOn = new(1), runopt.OnLost })
		time.Sleep(4 * time.Second)
		f.cluster.Kill(m.node)
		time.Sleep(time.Minute)
		f.cluster.ReportGone(m.node)
		for v, want := range map[runs.View]string{
			{Attempt: 1}:                           "-1, lost",
			{NoFollow: true}:                       "attempt 2, queued",
			{NoFollow: true, Logs: true}:           "-1, attempt 2, queued",
			{NoFollow: true, Logs: true, After: 1}: "attempt 2, queued",
			{NoFollow: true, Logs: true, After: 2}: "attempt 2, queued", // The reader has more than was saved.
		} {
			if got := f.transcript(f.current(run), v); got != want {
				f.Errorf("%+v gets %q, want %q", v, got, want)
			}
		}
	})
}
