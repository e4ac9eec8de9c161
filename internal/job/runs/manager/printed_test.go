package manager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// print passes on text as the pool of run does when its function prints.
func (w *world) print(run journal.Run, text string) {
	w.Helper()
	r, err := w.manager.find(run.ID)
	w.must(err)
	w.manager.print(r, job.Output{Stdout: []byte(text)})
}

func TestPrinted_reachesOnlyReadersOfLogs(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Runs: 1}, func(w *world) {
		run := w.start("count", 2, runs.Forever)
		time.Sleep(1500 * time.Millisecond)
		w.print(run, "halfway\n")
		for _, source := range []string{"memory", "disk"} {
			for wantsLogs, want := range map[bool]string{true: "1\nhalfway\n2\n", false: "1\n2\n"} {
				if got, _ := w.transcript(w.Context(), run, runs.View{Logs: wantsLogs}); got != want {
					w.Errorf("from %s, with Logs %t: got %q, want %q", source, wantsLogs, got, want)
				}
			}
			w.start("sleep", 0, runs.Forever) // Its end pushes the first run out of memory.
			time.Sleep(time.Second)
		}
	}, WithLogs(openLogs(t)))
}

func TestPrinted_isDroppedAfterTheEndOfTheRun(t *testing.T) {
	t.Parallel()
	logs := openLogs(t)
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			return 0, context.Cause(ctx)
		}))
		run := w.start("tidy", 0, runs.Forever)
		w.manager.CancelAll(errors.New("maintenance"))
		for _, when := range []string{"during the cleanup", "after the cleanup"} {
			w.print(run, "too late\n")
			if _, ok := logs.Segments(printedID(run.ID)); ok {
				w.Errorf("the log has text that was printed %s", when)
			}
			time.Sleep(2 * time.Second)
		}
	}, WithLogs(logs))
}

func TestPrinted_staysOutOfTheHistoryOfAPrivateRun(t *testing.T) {
	t.Parallel()
	for _, isPrivate := range []bool{false, true} {
		inWorld(t, Limits{}, func(w *world) {
			d := w.offerSpec(job.Spec{Endpoint: "sleep", Arg: []byte("3")}, func(d *dispatcher) { d.waiting.Private = isPrivate })
			time.Sleep(2 * time.Second)
			w.print(d.run, "secret\n")
			_, ended := d.heard()
			var details runs.Details
			w.must(json.Unmarshal(ended[0].Details, &details))
			if bytes.Contains(details.Log.Data, []byte("secret")) == isPrivate {
				w.Errorf("with Private %t, the history gets %q", isPrivate, details.Log.Data)
			}
		})
	}
}
