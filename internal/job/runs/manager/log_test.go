package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// withLogs starts a node that has the actor math, and logs in dir.
func (w *world) withLogs(dir string, limits Limits) (stop func()) {
	log := slog.New(slog.DiscardHandler)
	logs, err := runlog.Open(dir, runlog.DefaultSize, log)
	if err != nil {
		w.Fatal(err)
	}
	w.far = w.cluster.Node("far")
	w.emptyQueue()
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
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		f(&world{T: t, Client: runs.Client{Node: c.Node("near")}, cluster: c})
	})
}

// transcript returns what a reader of run gets, with gaps in brackets.
func (w *world) transcript(ctx context.Context, run journal.Run, v runs.View) (string, runs.End) {
	w.Helper()
	var text strings.Builder
	end, err := runs.Attacher{Node: w.Node, Room: w.room}.Attach(ctx, run, v, runs.Reader{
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
			if end, err := w.Attacher().Await(w.Context(), large, 0); len(end.Result) != 100<<10+2 || !end.Run.Kept {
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

func TestLog_isNotReadByARunWithTheSameID(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/logs-v1")); err != nil {
		t.Fatal(err)
	}
	logs, err := runlog.Open(dir, runlog.DefaultSize, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	withoutOwner := identity.UUID{0: 0x01, 1: 0xa0, 6: 0x70, 8: 0x80, 15: 2}
	run := journal.Run{ID: identity.UUID{0: 0xd4, 6: 0xb2}, By: "alice", State: journal.RunLost}
	logs.Rename(withoutOwner, runs.LogID(&run))
	inEmptyWorld(t, func(w *world) {
		defer w.withLogs(dir, Limits{})()
		run.Actor = w.actor.ID()
		if got, _ := w.transcript(w.Context(), run, runs.View{}); got != "last words\n" {
			w.Errorf("the owner of the log reads %q", got)
		}
		other := journal.Run{ID: runs.LogID(&run), Actor: run.Actor, Node: run.Actor.Node, By: "bob", State: journal.RunOK}
		// Only the frames matter, and not how the search for the other run ends.
		_, _ = w.Attacher().Attach(w.Context(), other, runs.View{}, runs.Reader{Frame: func(f runs.Frame) error {
			w.Errorf("another run reads %q", f.Text())
			return nil
		}})
	})
}

func openLogs(t *testing.T) *runlog.Dir {
	t.Helper()
	logs, err := runlog.Open(t.TempDir(), runlog.DefaultSize, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return logs
}

// startPages starts a run that sends n numbered values of that size, and waits for its end. It returns the whole
// output.
func (w *world) startPages(n, size int) (run journal.Run, text string) {
	pages := make([]string, n)
	for i := range pages {
		pages[i] = strconv.Itoa(i) + strings.Repeat("x", size)
	}
	w.spawn(w.far, cluster.Task[int, cluster.None, int, string, int]("pages").Serve(
		func(ctx context.Context, c *cluster.Child[cluster.None, int, string], _ int) (int, error) {
			err := c.Started(ctx, cluster.None{})
			for _, page := range pages {
				err = errors.Join(err, c.Send(ctx, page))
			}
			return 0, err
		}))
	run = w.start("pages", 0, runs.Forever)
	_, err := w.Attacher().Await(w.Context(), run, time.Minute)
	w.must(err)
	return run, strings.Join(pages, "\n") + "\n"
}

func TestLog_isReadAcrossItsSegments(t *testing.T) {
	t.Parallel()
	logs := openLogs(t)
	inWorld(t, Limits{Output: 1 << 10}, func(w *world) {
		run, text := w.startPages(250, 5000)
		if segments, _ := logs.Segments(run.ID); len(segments) < 2 {
			w.Fatalf("the log has the segments %v, want several", segments)
		}
		for after := range uint64(2) { // For one of these, a segment ends in the middle of a message.
			if got, _ := w.transcript(w.Context(), run, runs.View{After: after}); got != text {
				w.Errorf("after frame %d: got %d bytes that differ from the %d that were sent", after, len(got), len(text))
			}
			_, text, _ = strings.Cut(text, "\n")
		}
	}, WithLogs(logs))
}

func TestLog_isNotKeptForARunThatReturnsToTheQueue(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.offer("full", 0)
		if returned, _ := d.heard(); len(returned) != 1 {
			w.Fatalf("the node returns %v", returned)
		}
		if has, err := runs.HasLog.Call(w.Context(), w.service(), d.run.ID); has || err != nil {
			w.Errorf("the node has a log: %t, %v", has, err)
		}
	}, WithLogs(openLogs(t)))
}

// It is not parallel, because it counts allocations.
func TestLog_copiesNothingOnANodeWithoutADirectory(t *testing.T) {
	var files logFiles
	r, data := new(run), make([]byte, blockSize)
	for name, write := range map[string]func(){
		"a frame":  func() { files.writeFrame(r, runs.Value, data, false) },
		"a result": func() { files.writeEnd(r, runs.End{}, data) },
	} {
		if n := testing.AllocsPerRun(100, write); n > 0 {
			t.Errorf("%s takes %v allocations", name, n)
		}
	}
}

func TestLog_isNotLoadedForFramesThatMemoryHas(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run, _ := w.startPages(2, 10)
		r, err := w.manager.find(run.ID)
		w.must(err)
		at := w.manager.newCursor(r, runs.View{})
		next, _ := w.manager.nextUpdate(r, &at)
		w.manager.logs.findMissing(run.ID, &next, &at)
		if len(at.pieces) > 0 {
			w.Errorf("the reader has loaded %+v", at.pieces)
		}
	}, WithLogs(openLogs(t)))
}
