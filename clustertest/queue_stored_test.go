package clustertest

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/worker"
)

// The server of release 0.7.0 (fc6a13c2) has written the files with that name, shortly before this time. Never change them.
// The owner ann has queued programs with "tandem exec". The owner shop is a Go program, whose runs have a storedMeasure,
// and one of them a result of 300,000 bytes. No node had the actor "later". A backup was made, and the server was killed.
var storedAt = time.Date(2027, 1, 10, 3, 0, 0, 0, time.UTC)

// A storedMeasure was sent as {10.0, 10, time.Second}.
type storedMeasure struct {
	Whole any           `json:"whole"`
	Count any           `json:"count"`
	Wait  time.Duration `json:"wait"`
}

func (m storedMeasure) String() string {
	_, isFloat := m.Whole.(float64)
	_, isCountFloat := m.Count.(float64)
	return fmt.Sprint(m.Whole, isFloat, m.Count, isCountFloat, m.Wait)
}

const wantMeasure = "10 true 10 false 1s"

func storedFile(name string) []byte {
	packed := must.Get(os.ReadFile("../internal/registrar/history/store/testdata/fc6a13c2." + name + ".gz"))
	return must.Get(io.ReadAll(must.Get(gzip.NewReader(bytes.NewReader(packed)))))
}

// onStoredHistory runs f at the time storedAt, in a cluster whose history is in the directory that fill has filled.
func onStoredHistory(t *testing.T, fill func(dir string) error, f func(*testing.T, *Cluster, *history.History)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(storedAt)) // A run waits in the queue for only a week.
		dir := t.TempDir()
		if err := fill(dir); err != nil {
			t.Fatal(err)
		}
		var h *history.History
		start := func(r *discovery.Registrar, bus transport.Bus, log *slog.Logger) (func() error, error) {
			cfg := historyConfig(r, bus, log)
			cfg.Store.Dir, cfg.Self.Name = dir, "a"
			h = history.Open(cfg)
			return serveHistory(h, r, bus, log)
		}
		sim := simcluster.New(t, simcluster.Options{StartHistory: start, StartManager: startManager})
		time.Sleep(time.Minute)
		f(t, &Cluster{t: t, sim: sim}, h)
	})
}

// checkStoredRuns checks the runs, failed calls and cancels in h, and returns the runs by their labels.
func checkStoredRuns(t *testing.T, h *history.History) map[string]journal.Run {
	t.Helper()
	runs, states := make(map[string]journal.Run), make(map[string]string)
	for _, r := range h.Page(journal.RunQuery{Limit: 100, Calls: true}).Runs {
		runs[r.Label] = r
		if r.Call {
			states["calls"] += r.Reason + ";"
		} else {
			states[r.Label] += r.State + ";"
		}
	}
	want := map[string]string{
		"finished": "ok;", "keyed": "ok;", "floats": "ok;", "large": "ok;", "failed": "error;", "canceled": "canceled;",
		"dropped": "canceled;canceled;", "undelivered": "unknown;", "calls": "exit status 1;exit status 4;",
		"waiting": "queued;", "waiting-floats": "queued;", "delayed": "queued;", "reminder": "queued;", "chained": "queued;", "after-large": "queued;",
	}
	if diff := cmp.Diff(want, states); diff != "" {
		t.Fatal(diff)
	}
	if due := runs["delayed"].NotBefore; !due.Equal(time.Date(2036, 12, 31, 0, 0, 0, 0, time.UTC)) {
		t.Errorf("the delayed run is due at %v", due)
	}
	if r := runs["reminder"]; r.Actor.Name != "entity:cart:ann" || r.NotBefore.Year() != 2036 {
		t.Errorf("the reminder is for %s at %v", r.Actor.Name, r.NotBefore)
	}
	if runs["chained"].After != runs["waiting"].ID || runs["failed"].Attempt != 2 {
		t.Errorf("the step waits for %v, and the failed run has had %d attempts", runs["chained"].After, runs["failed"].Attempt)
	}
	summaries, _, _ := h.Cancels("ann", 10)
	counts := make(map[string]int)
	for _, s := range summaries {
		counts[s.Reason] = s.OnNodes + s.Waiting
	}
	if diff := cmp.Diff(map[string]int{"not needed": 1, "wrong input": 2}, counts); diff != "" {
		t.Errorf("the summaries of cancels: %s", diff)
	}
	return runs
}

func TestQueue_goesOnWithTheHistoryOfARelease(t *testing.T) {
	t.Parallel()
	fill := func(dir string) error {
		return os.WriteFile(filepath.Join(dir, store.FileName), storedFile("db"), 0o600)
	}
	onStoredHistory(t, fill, func(t *testing.T, c *Cluster, h *history.History) {
		const (
			echo     = cluster.Func[storedMeasure, storedMeasure]("echo")
			describe = cluster.Func[storedMeasure, string]("describe")
			length   = cluster.Func[cluster.None, int]("length")
		)
		ctx, runs := t.Context(), checkStoredRuns(t, h)
		node := c.Start(cluster.Config{Name: "shop", Owner: "shop"})
		later := must.Get(node.Spawn(ctx, "later",
			describe.Serve(func(_ context.Context, m storedMeasure) (string, error) { return m.String(), nil }),
			length.Serve(func(ctx context.Context, _ cluster.None) (int, error) {
				text, err := worker.Result[string](ctx)
				return len(text), err
			})))
		if m, err := must.Get(echo.FindRun(ctx, node.Named("calc"), runs["floats"].ID.String())).Wait(ctx); m.String() != wantMeasure {
			t.Errorf("the stored result is %v, with the error %v", m, err)
		}
		if got, err := must.Get(describe.FindRun(ctx, later, runs["waiting-floats"].ID.String())).Wait(ctx); got != wantMeasure {
			t.Errorf("the waiting run has got %q, with the error %v", got, err)
		}
		if got, err := must.Get(describe.RunSchedule(ctx, later, "floats")).Wait(ctx); got != wantMeasure {
			t.Errorf("the run of the schedule has got %q, with the error %v", got, err)
		}
		if n, err := must.Get(length.FindRun(ctx, later, runs["after-large"].ID.String())).Wait(ctx); n != 300_000 {
			t.Errorf("the step has got a result of %d bytes, with the error %v", n, err)
		}
	})
}

func TestQueue_restoresTheBackupOfARelease(t *testing.T) {
	t.Parallel()
	fill := func(dir string) error {
		_, err := store.Restore(context.Background(), bytes.NewReader(storedFile("backup")), dir)
		return err
	}
	onStoredHistory(t, fill, func(t *testing.T, _ *Cluster, h *history.History) {
		record, err := h.ReadRecord(checkStoredRuns(t, h)["finished"].ID)
		if err != nil || string(record.Text()) != "1\n2\n3\n" {
			t.Errorf("the record is %+v, with the error %v", record, err)
		}
	})
}
