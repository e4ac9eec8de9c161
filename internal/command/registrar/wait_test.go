package registrar

import (
	"encoding/json"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// awaitWaiters returns once the given number of queries wait at the registrar.
func (w *world) awaitWaiters(n int) {
	w.t.Helper()
	for {
		_, text, _ := execute(w.t, false, "status", "-o", "json")
		var s httpapi.Status
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			w.t.Fatal(err)
		}
		if s.Waiters == n {
			return
		}
	}
}

// A waiting command returns when the actor starts or, with --for gone, when it ends.
func TestWait_wakesWhenItIsSo(t *testing.T) {
	w := newWorld(t)
	w.warm() // A degraded registrar would be polled.
	w.join("n1", "late")
	for _, tt := range []struct {
		args   []string
		change func()
		want   string
	}{
		{[]string{"--count", "2"}, func() { w.join("n2", "other"); w.join("n3", "late") }, "late\nlate\n"},
		{[]string{"--for", "gone"}, func() {
			for _, c := range w.clients {
				_ = c.Close(t.Context())
			}
		}, ""},
	} {
		var wg sync.WaitGroup
		wg.Go(func() {
			args := append([]string{"wait", "late", "-o", "name", "--timeout", "15s"}, tt.args...)
			if code, stdout, stderr := execute(t, false, args...); code != cli.OK || stdout != tt.want {
				t.Errorf("%q exits %d, prints %q and %q, want %q", args, code, stdout, stderr, tt.want)
			}
		})
		w.awaitWaiters(1)
		tt.change()
		wg.Wait()
	}
}

// A restarted registrar does not know the index, so the command starts over.
func TestWait_outlivesARestart(t *testing.T) {
	addr := testkit.FreeAddr(t)
	one := newWorldAt(t, addr)
	one.warm()
	var wg sync.WaitGroup
	wg.Go(func() {
		if code, stdout, stderr := execute(t, false, "wait", "late", "-o", "name", "--timeout", "15s"); code != cli.OK || stdout != "late\n" {
			t.Errorf("exits %d, prints %q and %q", code, stdout, stderr)
		}
	})
	one.awaitWaiters(1)
	one.close()
	newWorldAt(t, addr).join("n1", "late")
	wg.Wait()
}

func TestWait_countsOnlyWhatIsThere(t *testing.T) {
	records := func(states ...discovery.State) (list httpapi.Actors) {
		for _, s := range states {
			list.Actors = append(list.Actors, discovery.Record{State: s})
		}
		return list
	}
	const (
		up      = discovery.StateUp
		suspect = discovery.StateSuspect
		evicted = discovery.StateEvicted
	)
	for _, tt := range []struct {
		until string
		count int
		list  httpapi.Actors
		want  bool
	}{
		{"up", 1, records(), false},
		{"up", 1, records(suspect, evicted), false},
		{"up", 1, records(suspect, up), true},
		{"up", 2, records(suspect, up), false},
		{"up", 2, records(up, up, up), true},
		{"gone", 1, records(), true},
		{"gone", 1, records(evicted), true},
		{"gone", 1, records(suspect), false}, // It may come back.
		{"gone", 1, records(up), false},
		{"gone", 1, httpapi.Actors{Head: httpapi.Head{Degraded: "starting"}}, false}, // It may not know.
	} {
		w := &waiter{until: tt.until, count: tt.count}
		list := tt.list
		if got := w.isDone(&list); got != tt.want {
			t.Errorf("%s, %d of %+v: %v, want %v", tt.until, tt.count, tt.list.Actors, got, tt.want)
		}
		for _, r := range list.Actors {
			if r.State != up {
				t.Errorf("it shows one that is %s", r.State)
			}
		}
	}
}
