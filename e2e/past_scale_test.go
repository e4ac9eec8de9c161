//go:build linux

package e2e_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var pastRuns = flag.Int("past.runs", 0, "compare a registrar that has so many runs in its history with one that has 10,000")

// chartMemory is the memory limit of a registrar in the chart, in kB.
const chartMemory = 256 << 10

// A stocked registrar has runs in its history.
type stocked struct {
	*registrar
	ids []identity.UUID
}

// serveStocked starts a registrar with n runs of 20 owners, in batches of 500. Every fiftieth has failed.
func serveStocked(t *testing.T, n int) stocked {
	dir, f := t.TempDir(), stocked{}
	s := store.Open(store.Config{Dir: dir})
	node := identity.NodeID{Name: "worker-7c9d8f6b5-x2k4p", UUID: identity.New()}
	actor := identity.ActorID{Name: "convert", UUID: identity.New(), Node: node}
	for batch := 0; len(f.ids) < n; batch++ {
		var entries []*store.Entry
		for id := identity.New(); len(entries) < 500; {
			file, now := fmt.Sprintf("photos/2030/%08d.jpg", len(f.ids)), time.Now()
			r := &journal.RunRecord{
				Run: journal.Run{
					ID: identity.New(), Actor: actor, Endpoint: "run", By: fmt.Sprint("user", batch%20), Node: node, State: journal.RunOK,
					Since: now, Begun: now, Ended: now, Label: fmt.Sprint("night", batch%2), Batch: id, Exit: new(0), Summary: file,
				},
				Args: fmt.Appendf(nil, `{"args":[%q]}`, file), Details: []byte(`{"exit":{"status":0}}`), Frames: 1,
				Output: []journal.RunFrame{{Kind: 2, Data: fmt.Appendf(nil, "%s: 4032x3024 to 1024x768, 212 kB\n", file)}},
			}
			if len(f.ids)%50 == 0 {
				r.Run.State = journal.RunFailed
				r.Run.Reason = "exit status 1"
				r.Run.Exit = new(1)
			}
			entries, f.ids = append(entries, &store.Entry{Record: r, Source: store.FromReport}), append(f.ids, r.Run.ID)
		}
		if err := s.Write(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d runs take %d MB, %d bytes each", n, s.Status().Bytes/1e6, s.Status().Bytes/int64(n))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	f.registrar = serve(t, "--name", "filled", "--state-dir", dir)
	testkit.Eventually(t, "readiness of a registrar", f.isReady)
	return f
}

// status returns a field of /proc/PID/status, in kB.
func (r *registrar) status(field string) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.PID))
	m := regexp.MustCompile(field + `:\s*(\d+) kB`).FindSubmatch(text)
	if m == nil {
		r.t.Fatalf("no %s in %q: %v", field, text, err)
	}
	return number(r.t, string(m[1]))
}

func TestPast_scales(t *testing.T) {
	if *pastRuns == 0 {
		t.Skip("takes minutes; give -past.runs")
	}
	small, large := serveStocked(t, 10_000), serveStocked(t, *pastRuns)
	some := func(f stocked) string { return f.ids[len(f.ids)/2+rand.N(len(f.ids)/2)].String() } // 100 failures precede it.
	for _, question := range []struct {
		name string
		path func(stocked) string
	}{
		{"a lookup with the output", func(f stocked) string { return "/v1/runs/" + f.ids[rand.N(len(f.ids))].String() + "/output" }},
		{"a lookup by eight digits", func(f stocked) string { return "/v1/explain/" + journal.Short(f.ids[rand.N(len(f.ids))]) }},
		{"the first page", func(stocked) string { return "/v1/runs" }},
		{"any page", func(f stocked) string { return "/v1/runs?after=" + some(f) }},
		{"a page of failures", func(f stocked) string { return "/v1/runs?state=error,lost&after=" + some(f) }},
		{"a page of an owner and a label", func(f stocked) string { return "/v1/runs?by=user2&label=night0&after=" + some(f) }},
	} {
		var times [2][]time.Duration
		failures := 0
		for range 500 { // In turns, so that the load of the machine affects both alike.
			for i, f := range []stocked{small, large} {
				url, begun := f.HTTP+question.path(f), time.Now()
				if err := exchange(t.Context(), "GET", url, ""); err != nil {
					if failures++; failures > 5 { // Two of a million ids may end alike.
						t.Fatal(err)
					}
				}
				times[i] = append(times[i], time.Since(begun))
			}
		}
		slices.Sort(times[0])
		slices.Sort(times[1])
		few, many := times[0][len(times[0])/2], times[1][len(times[1])/2]
		t.Logf("%s: %v, and with many runs %v: %.2f times", question.name, few, many, float64(many)/float64(few))
		if many > 2*few {
			t.Errorf("%s takes more than twice as long", question.name)
		}
	}

	begun := time.Now()
	empty := serve(t, "--name", "empty", "--state-dir", t.TempDir(), "--join", large.Gossip)
	for isCopied := false; !isCopied; <-time.After(time.Second) {
		var status struct {
			Ready   bool
			History struct{ Oldest time.Time }
		}
		if err := exchange(t.Context(), "GET", empty.HTTP+"/v1/status", "", &status); err != nil {
			t.Fatal(err)
		}
		isCopied = status.Ready && status.History.Oldest.Before(begun)
	}
	t.Logf("an empty registrar has copied all after %v; %s", time.Since(begun).Round(time.Second), loadavg())
	for name, r := range map[string]*registrar{"with 10,000 runs": small.registrar, "with many": large.registrar, "that has copied them": empty} {
		peak := r.status("VmHWM") // It counts the mapped pages of the file.
		t.Logf("the registrar %s has had at most %d MiB resident", name, peak>>10)
		if peak > chartMemory {
			t.Errorf("that is more than the chart's %d MiB", chartMemory>>10)
		}
	}
}
