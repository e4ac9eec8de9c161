package httpapi

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// reporting returns the report of a pool of the name p, whose function f has these totals.
func reporting(id identity.UUID, ended, failed int64) journal.PoolLoad {
	ends := []work.Ends{{Endpoint: "f", Counts: work.Counts{Ended: ended, Failed: failed}}, {Endpoint: "idle"}}
	return journal.PoolLoad{Pool: journal.Pool{Actor: identity.ActorID{Name: "p", UUID: id}}, Work: work.Pool{Ends: ends}}
}

func TestEndCounter_countsEachJobOnce(t *testing.T) {
	t.Parallel()
	a, b := identity.New(), identity.New()
	now := identity.Born(b)
	type reports = []journal.PoolLoad
	for _, c := range []struct {
		name    string
		began   time.Duration
		samples []reports
		want    string
	}{
		{"new pools count from their start", -time.Minute, []reports{{reporting(a, 5, 1), reporting(b, 2, 0)}, {reporting(a, 6, 2), reporting(b, 2, 0)}}, "7/1 1/1 "},
		{"an older one from its first report", time.Second, []reports{{reporting(a, 500, 9)}, {reporting(a, 503, 9)}}, "0/0 3/0 "},
		{"a silent one catches up", -time.Minute, []reports{{reporting(a, 1, 0)}, nil, {reporting(a, 4, 1)}}, "1/0 0/0 3/1 "},
	} {
		counter, got := endCounter{began: now.Add(c.began)}, ""
		for i, pools := range c.samples {
			sum := sumOf(counter.since(now.Add(time.Duration(i+1)*sampleEvery), pools)["p"], "")
			got += fmt.Sprintf("%d/%d ", sum.Ended, sum.Failed)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestEndCounter_forgetsGeneratedNamesAndCountsNothingTwice(t *testing.T) {
	t.Parallel()
	steady, silent := reporting(identity.New(), 1, 0), reporting(identity.New(), 100, 0)
	now := identity.Born(steady.Actor.UUID)
	counter, generated := endCounter{began: now.Add(-time.Minute)}, []journal.PoolLoad{steady, silent}
	for range maxTotals + 1 {
		generated = append(generated, reporting(identity.New(), 1, 0))
	}
	counter.since(now.Add(10*time.Minute), generated)
	counter.since(now.Add(11*time.Minute), []journal.PoolLoad{steady})
	if len(counter.pools) != 1 {
		t.Errorf("it keeps %d counts, want 1", len(counter.pools))
	}
	got := counter.since(now.Add(12*time.Minute), []journal.PoolLoad{reporting(steady.Actor.UUID, 3, 0), silent})
	if ended := sumOf(got["p"], "").Ended; ended != 2 || !counter.unsure["p"] {
		t.Errorf("%d jobs have ended, unsure %t; want 2 and a doubt", ended, counter.unsure["p"])
	}
}

func TestPoolSeries_marksAFunctionThatFoundNoRoom(t *testing.T) {
	t.Parallel()
	var s poolSeries
	now, ends := time.Unix(10, 0), []work.Ends{{Endpoint: "f", Counts: work.Counts{Ended: 3}}}
	s.add(now, []NamedPool{{Name: "other", ends: make([]work.Ends, maxCounts)}, {Name: "p", ends: ends}})
	if all, f := s.samplesOf("p", "", now)[0], s.samplesOf("p", "f", now)[0]; all.Ended != 3 || all.Uncounted || !f.Uncounted {
		t.Errorf("the pool has %+v, and its function %+v", all, f)
	}
	// Programs written for release 0.6.0 need ended and failed.
	const want = `[{"name":"f","ended":0,"failed":0,"uncounted":true}]`
	got, err := json.Marshal(s.functionsOf(&NamedPool{Name: "p", ends: []work.Ends{{Endpoint: "f"}}}, now))
	if err != nil || string(got) != want {
		t.Errorf("the functions of the last hour are %s, %v; want %s", got, err, want)
	}
}

func TestPoolSeries_countsEachFunction(t *testing.T) {
	t.Parallel()
	var s poolSeries
	ends := []work.Ends{{Endpoint: "f", Counts: work.Counts{Ended: 3, Failed: 1, Runs: 2, WaitedMS: 3000}}, {Endpoint: "g", Counts: work.Counts{Ended: 4}}}
	for _, at := range []int64{10, 20, 30} {
		s.add(time.Unix(at, 0), []NamedPool{{Name: "p", ends: ends}})
	}
	now := time.Unix(3610, 0) // The first sample has expired.
	if all, f := s.samplesOf("p", "", now)[0], s.samplesOf("p", "f", now)[0]; all.Ended != 7 || f.Ended != 3 || f.Failed != 1 || *f.RunWaitSeconds != 1.5 {
		t.Errorf("the pool has %+v, and its function %+v", all, f)
	}
	got := ""
	for _, f := range s.functionsOf(&NamedPool{Name: "p", ends: []work.Ends{{Endpoint: "unused"}}}, now) {
		got += fmt.Sprintf("%s:%d/%d ", f.Name, f.Ended, f.Failed)
	}
	if want := "f:6/2 g:8/0 unused:0/0 "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	s.add(time.Unix(40, 0), []NamedPool{{Name: "other", ends: make([]work.Ends, maxCounts-6)}, {Name: "p", ends: ends}})
	if last := s.names["p"].points[3]; len(last.ends) != 1 || last.ends[0].Ended != 7 || !last.isPartial {
		t.Errorf("without room, the sample is %+v", last)
	}
}
