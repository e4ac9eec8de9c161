package httpapi

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// indexOf returns the index of the world's feed once it has come to event n.
func (w *world) indexOf(n uint64) string {
	w.t.Helper()
	late := time.After(testkit.Timeout)
	for {
		news := w.server.feed.Since(w.server.feed.now().n, maxBatch)
		if w.server.feed.now().n >= n {
			return w.server.feed.now().String()
		}
		select {
		case <-news.Changed:
		case <-late:
			w.t.Fatalf("event %d does not come", n)
		}
	}
}

func TestWatch_goesOnAfterAnIndex(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	w.from = w.indexOf(2)
	w.join("n2", "search")
	w.indexOf(4)
	if got := strings.Join(w.watch(Query{}, "actor_registered", nil), ", "); got != "heartbeat, node_up n2, actor_registered n2 search" {
		t.Errorf("got %s", got)
	}
}

// Who goes on after the last event hears at once that it stands where it does:
// it could not tell silence from a registrar that hangs.
func TestWatch_goingOnIsAnsweredAtOnce(t *testing.T) {
	w := newWorld(t, Config{Heartbeat: time.Hour})
	w.join("n1", "echo")
	from := w.indexOf(2)
	err := w.client.Watch(t.Context(), Query{}, from, 10*time.Second, func(e Event) error {
		if e.Type != TypeHeartbeat || e.Index != from {
			t.Errorf("the first event is %+v, want a heartbeat at %s", e, from)
		}
		return errEnough
	})
	if !errors.Is(err, errEnough) {
		t.Error(err)
	}
}

// Heartbeats carry the index on, so that who comes back after a filter has let
// nothing pass for long is not behind.
func TestWatch_heartbeatsCarryTheIndex(t *testing.T) {
	w := newWorld(t, Config{Heartbeat: 10 * time.Millisecond})
	w.join("n1", "echo")
	want := w.indexOf(2)
	err := w.client.Watch(t.Context(), Query{Name: "nobody"}, "", 10*time.Second, func(e Event) error {
		if e.Type != TypeHeartbeat {
			return nil
		}
		if e.Index != want {
			t.Errorf("a heartbeat has index %q, want %q", e.Index, want)
		}
		return errEnough
	})
	if !errors.Is(err, errEnough) {
		t.Error(err)
	}
	_, lines := w.open()
	for lines.Scan() && !strings.HasPrefix(lines.Text(), ": heartbeat") {
	}
	lines.Scan()
	if lines.Text() != "id: "+want {
		t.Errorf("after a heartbeat comes %q, %v, want the index %s", lines.Text(), lines.Err(), want)
	}
}

func TestWatch_saysWhenItCannotGoOn(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	here := w.indexOf(2)
	run, _, _ := strings.Cut(here, "-")
	for _, from := range []string{"00000000-1", run + "-99"} {
		w.from = from
		if got := strings.Join(w.watch(Query{}, TypeSnapshotEnd, nil), ", "); got != "reset, snapshot n1, snapshot n1 echo, snapshot_end" {
			t.Errorf("from %s: %s", from, got)
		}
	}
	w.from = run + "-1"
	for n := range uint64(feedSize + 1) {
		w.server.feed.take(discovery.Event{Index: 3 + n})
	}
	if got := w.watch(Query{}, TypeSnapshotEnd, nil); got[0] != TypeReset {
		t.Errorf("from an index that is too old: %v", got)
	}
}

// A reader that falls behind what is kept while it reads starts over.
func TestWatch_aSlowReaderStartsOver(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	w.indexOf(2)
	began := func() {
		for n := range uint64(3) { // 3 is missed.
			w.server.feed.take(discovery.Event{Index: 4 + n, Type: discovery.EventNodeUp})
		}
	}
	if got := strings.Join(w.watch(Query{}, TypeReset, began), ", "); !strings.HasSuffix(got, "snapshot_end, reset") {
		t.Errorf("got %s", got)
	}
}

// A browser that comes back says where it was.
func TestWatch_browsersGoOn(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	open := func(last string) *bufio.Scanner {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.url+pathWatch, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Last-Event-ID", last)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return bufio.NewScanner(resp.Body)
	}
	next := func(lines *bufio.Scanner, prefix string) string {
		for lines.Scan() {
			if rest, ok := strings.CutPrefix(lines.Text(), prefix); ok {
				return rest
			}
		}
		t.Fatalf("no line begins with %q: %v", prefix, lines.Err())
		return ""
	}
	id := next(open(""), "id: ")
	w.join("n2", "search")
	lines := open(id)
	for _, want := range []string{"node_up", "actor_registered"} {
		if got := next(lines, "event: "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, wrong := range []string{"x", "0-0", "ünï", "1 OR 1=1"} {
		if got := next(open(wrong), "event: "); got != TypeReset {
			t.Errorf("Last-Event-ID %q: %s, want %s", wrong, got, TypeReset)
		}
	}
}

// However many watch, the registrar has one watcher.
func TestWatch_readersShareOneFeed(t *testing.T) {
	w := newWorld(t, Config{})
	w.join("n1", "echo")
	for range 3 {
		_, lines := w.open()
		lines.Scan()
	}
	if got := len(w.server.streamSlots); got != 3 {
		t.Errorf("%d streams, want 3", got)
	}
	status, err := w.client.Status(t.Context())
	if err != nil || status.Watchers != 3 || status.Index != w.server.feed.now().String() {
		t.Errorf("status: %+v, %v", status, err)
	}
}
