package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/journal"
)

// withLogs starts a node that has the actor math, and logs in dir.
func (w *world) withLogs(dir string, limits Limits) (stop func()) {
	log := slog.New(slog.DiscardHandler)
	logs, err := runlog.Open(dir, runlog.DefaultSize, log)
	if err != nil {
		w.Fatal(err)
	}
	w.far = w.cluster.Node("far")
	m, err := New(w.far, limits, log, WithLogs(logs))
	if err != nil {
		w.Fatal(err)
	}
	p, err := w.far.Spawn(w.Context(), "math", endpoints...)
	if err != nil {
		w.Fatal(err)
	}
	w.actor = w.Node.Portal(p.ID())
	return func() {
		m.Stop(errors.New("it restarts"))
		_ = m.node.Close()
		m.Wait()
	}
}

func inEmptyWorld(t *testing.T, f func(w *world)) {
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f(&world{T: t, Client: runs.Client{Node: c.Node("near")}, cluster: c})
	})
}

// transcript returns what a reader of run gets, with gaps in brackets.
func (w *world) transcript(ctx context.Context, run journal.Run, v runs.View) (string, runs.End) {
	w.Helper()
	var text strings.Builder
	end, err := w.Attach(ctx, run, v, runs.Reader{
		Frame: func(f runs.Frame) error { text.Write(f.Text()); return nil },
		Gap:   func(from, to uint64) error { fmt.Fprintf(&text, "[%d-%d]", from, to); return nil },
	})
	if err != nil {
		w.Fatal(err)
	}
	return text.String(), end
}

func TestLog_hasWhatMemoryHasLost(t *testing.T) {
	dir := t.TempDir()
	inEmptyWorld(t, func(w *world) {
		const n = 8000
		lines := func(from int) string {
			var text strings.Builder
			for i := from; i <= n; i++ {
				fmt.Fprintln(&text, i)
			}
			return text.String()
		}
		stop := w.withLogs(dir, Limits{Output: 1 << 10, Memory: 64 << 10})
		loud, large := w.start("burst", n, runs.Forever), w.start("fill", 100<<10, runs.Forever)
		time.Sleep(time.Minute)
		for _, when := range []string{"at first", "after a restart"} {
			for from, v := range map[int]runs.View{1: {}, 11: {After: 10}, 1001: {Tail: new(uint64(n - 1000))}} {
				if got, end := w.transcript(w.Context(), loud, v); got != lines(from) || end.Source != "math@far" {
					w.Errorf("%s, from line %d: got %.40q, then %+v", when, from, got, end)
				}
			}
			if end, err := w.Await(w.Context(), large, 0); len(end.Result) != 100<<10+2 || !end.Run.Kept {
				w.Errorf("%s: a result of %d bytes, %v", when, len(end.Result), err)
			}
			stop()
			stop = w.withLogs(dir, Limits{})
			loud.State, large.State = journal.RunFailed, journal.RunOK // As registrars would say.
		}
		stop()
	})
}

// The files in testdata are those of version 1. Never change them.
func TestLog_opensVersion1(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/logs-v1")); err != nil {
		t.Fatal(err)
	}
	inEmptyWorld(t, func(w *world) {
		defer w.withLogs(dir, Limits{})()
		run := journal.Run{Actor: w.actor.ID(), By: "alice", State: journal.RunLost, Reason: "its node has died"}
		_ = run.ID.UnmarshalText([]byte("01a00000-0000-7000-8000-000000000001"))
		got, end := w.transcript(w.Context(), run, runs.View{})
		if got != "one\ntwo\n[3-3]four\n" || end.Run.Verdict() != "error: exit status 3" || end.Run.Label != "night" || end.Exit.Status != 3 || string(end.Result) != "42" {
			w.Errorf("a whole log: %q, then %+v", got, end)
		}
		run.ID[15]++
		if got, end := w.transcript(w.Context(), run, runs.View{}); got != "last words\n" || end.Run.Verdict() != "lost: its node has died" {
			w.Errorf("the log of a node that was killed: %q, then %+v", got, end)
		}
	})
}
