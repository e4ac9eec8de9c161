package manager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/journal"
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

func TestPrinted_pushesNoMessagesOffTheDisk(t *testing.T) {
	t.Parallel()
	logs, err := runlog.Open(t.TempDir(), runlog.MinSize, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	inWorld(t, Limits{Runs: 1}, func(w *world) {
		run := w.start("count", 2, runs.Forever)
		time.Sleep(1500 * time.Millisecond)
		for range 5 {
			w.print(run, strings.Repeat("x", runlog.MinSize/4))
		}
		time.Sleep(2 * time.Second)
		w.start("sleep", 0, runs.Forever) // Its end pushes the first run out of memory.
		time.Sleep(time.Second)
		if got, _ := w.transcript(w.Context(), run, runs.View{}); got != "1\n2\n" {
			w.Errorf("got %.50q, want both messages", got)
		}
	}, WithLogs(logs))
}

// The names and the content of the files are those of release 0.5.0.
func TestPrinted_isReadFromReleasedLogs(t *testing.T) {
	t.Parallel()
	const id, textID = "01a00000-0000-7000-8000-000000000003", "01a00000-0000-e3ef-ce74-7131beb5c051"
	const one, two = "\x01\x011", "\x01\x012"
	const text = "\x02\x02a\n"
	const end = `{"run":{"id":"` + id + `","by":"alice","state":"ok"},"frames":2,"printed":5}`
	for how, files := range map[string]map[string]string{
		"killed": {id + ".1": one + two, textID + ".1": one + text, textID + ".3": text + two + text},
		"ended":  {id + ".1": one + two, id + ".0": end, textID + ".1": one + text + text + two + text, textID + ".0": ""},
	} {
		dir := t.TempDir()
		inEmptyWorld(t, func(w *world) {
			for name, frames := range files {
				w.must(os.WriteFile(filepath.Join(dir, name+".log"), []byte("tandem run log 1\n"+frames), 0o600))
			}
			defer w.withLogs(dir, Limits{})()
			run := journal.Run{Actor: w.actor.ID(), By: "alice", State: journal.RunLost}
			w.must(run.ID.UnmarshalText([]byte(id)))
			for v, want := range map[runs.View]string{
				{}: "12", {After: 1}: "2", {Tail: new(uint64(1))}: "2", {Logs: true}: "1aa2a", {Logs: true, After: 3}: "2a",
			} {
				if got, _ := w.transcript(w.Context(), run, v); strings.ReplaceAll(got, "\n", "") != want {
					w.Errorf("%s, %+v: got %q, want the lines %s", how, v, got, want)
				}
			}
		})
	}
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
			if _, ok := logs.Segments(withText.logID(run.ID)); ok {
				w.Errorf("the log has text that was printed %s", when)
			}
			time.Sleep(2 * time.Second)
		}
		if end, ok := w.manager.logs.readEnd(run.ID); !ok || end.Printed > 0 {
			w.Errorf("readers of the log would miss %d frames; it has an end: %t", end.Printed, ok)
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
