package batch

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A fakeGateway queues runs, and has the first argument of each as its summary.
type fakeGateway struct {
	mu     sync.Mutex
	list   journal.RunList
	losses int // So many answers to starts get lost.
}

func (g *fakeGateway) add(id, batch identity.UUID, line string) journal.Run {
	run := journal.Run{ID: id, Batch: batch, Summary: line, State: journal.RunQueued, Actor: identity.ActorID{Name: "sh"}, Endpoint: "run"}
	if !slices.Contains(g.list.Runs, run) {
		g.list.Runs = append(g.list.Runs, run)
	}
	return run
}

func (g *fakeGateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	out, named := json.NewEncoder(w), r.URL.Query().Get("run")
	switch i := slices.IndexFunc(g.list.Runs, func(run journal.Run) bool { return run.ID.String() == path.Base(r.URL.Path) }); {
	case i >= 0:
		_ = out.Encode(map[string]any{"arguments": map[string]any{"args": []string{g.list.Runs[i].Summary}}})
	case r.URL.Path != "/v1/exec/sh":
		_ = out.Encode(g.list)
	default:
		var body struct{ Args []string }
		id, batch := identity.New(), identity.UUID{}
		if named != "" {
			_ = id.UnmarshalText([]byte(named))
		}
		_ = errors.Join(json.NewDecoder(r.Body).Decode(&body), batch.UnmarshalText([]byte(r.Header.Get("X-Tandem-Batch"))))
		run := g.add(id, batch, body.Args[0])
		g.losses--
		if g.losses >= 0 {
			panic(http.ErrAbortHandler)
		}
		_ = out.Encode(run)
	}
}

func TestRun_B7_queuesExactlyTheMissingLines(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isUnnamed, isTrimmed bool
		losses               int
		age                  time.Duration
		arrived              string // The argument of the one run that exists.
		want                 []string
	}{
		"with ids":                    {arrived: "a", want: []string{"a", "b", "c"}},
		"a start is very late":        {arrived: "a", age: 50 * time.Minute, want: []string{"a", "b", "c"}},
		"answers get lost":            {arrived: "a", losses: 2, want: []string{"a", "b", "c"}},
		"the history is too short":    {arrived: "a", isTrimmed: true, want: []string{"a", "c"}},
		"a file of release 0.4":       {arrived: "a", isUnnamed: true, want: []string{"a", "b", "c"}},
		"a run that fits no such job": {arrived: "x", isUnnamed: true, want: []string{"c", "x"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			cfg := Config{Items: []Item{{Text: "a"}, {Text: "b"}, {Text: "c"}}, Dir: t.TempDir(), Stdout: io.Discard, Stderr: io.Discard}
			cfg.Job = remote.Job{Actor: "sh", Program: true, Args: []string{"{}"}, Detach: true, Unattended: runs.Forever}
			b, err := New(cfg)
			check(err)
			g, batch := &fakeGateway{losses: c.losses}, identity.New()
			if c.isTrimmed {
				g.list.Oldest = time.Now().Add(time.Hour)
			}
			ids := []identity.UUID{g.add(identity.New(), batch, c.arrived).ID, identity.New()}
			binary.BigEndian.PutUint64(ids[1][:], uint64(time.Now().Add(-c.age).UnixMilli())<<16|0x7000)
			files, err := openResults(cfg.Dir, "")
			check(err)
			for i, id := range ids {
				if c.isUnnamed {
					check(files.recordSubmission(b.tasks[i].key, submission{batch: batch}))
				} else {
					check(files.recordSending(b.tasks[i].key, submission{id, batch}, identity.UUID{}))
				}
			}
			check(errors.Join(files.close(), os.Chtimes(filepath.Join(cfg.Dir, progressFile), time.Time{}, time.Now().Add(-time.Hour))))
			server := httptest.NewServer(g)
			gw, err := client.New(server.URL, "")
			check(err)
			for range 2 {
				if _, err := b.Run(t.Context(), remote.Through(gw)); (err == nil) != (len(c.want) == 3) {
					t.Errorf("the command ends with %v", err)
				}
			}
			server.Close()
			if !c.isUnnamed && !c.isTrimmed {
				g.add(ids[1], batch, "b") // The first request was only late.
			}
			var got []string
			for _, run := range g.list.Runs {
				got = append(got, run.Summary)
			}
			if !slices.Equal(slices.Sorted(slices.Values(got)), c.want) {
				t.Errorf("the runs are %q, want %q", got, c.want)
			}
		})
	}
}

// A lateCluster lists its one run from a certain time on.
type lateCluster struct {
	remote.Cluster
	run     journal.Run
	arrives time.Time
}

func (c lateCluster) List(context.Context, journal.RunQuery) (list journal.RunList, _ error) {
	if time.Now().After(c.arrives) {
		list.Runs = []journal.Run{c.run}
	}
	return list, nil
}

func TestPlan_B7_waitsForAStartWhoseIDIsTooOldToRepeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		run := journal.Run{ID: identity.New(), Batch: identity.New(), State: journal.RunQueued}
		binary.BigEndian.PutUint64(run.ID[:], uint64(time.Now().Add(-remote.MaxRunIDAge).UnixMilli())<<16|0x7000)
		cfg := Config{Items: []Item{{Text: "a"}}, Dir: t.TempDir(), Stdout: io.Discard, Stderr: io.Discard}
		cfg.Job = remote.Job{Actor: "sh", Program: true, Args: []string{"{}"}, Detach: true, Unattended: runs.Forever}
		b, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		files, err := openResults(b.cfg.Dir, "")
		if err != nil {
			t.Fatal(err)
		}
		recordErr := files.recordSending(b.tasks[0].key, submission{run.ID, run.Batch}, identity.UUID{})
		p, err := b.newPlan(t.Context(), lateCluster{run: run, arrives: time.Now().Add(20 * time.Second)}, files)
		if err := errors.Join(recordErr, err, files.close()); err != nil {
			t.Fatal(err)
		}
		if len(p.todo) > 0 || p.pending != 1 {
			t.Errorf("the plan queues %d jobs, and has found %d runs", len(p.todo), p.pending)
		}
	})
}
