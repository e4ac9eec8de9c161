package httpapi

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestPoolSeries(t *testing.T) {
	t.Parallel()
	type step struct {
		at    int64
		pools []NamedPool
	}
	p := func(waiting int) []NamedPool {
		return []NamedPool{{Name: "p", Waiting: waiting, WaitSeconds: new(1.5)}}
	}
	pool := []NamedPool{{Name: "p", Type: TypePool, Waiting: 1}}
	others := func(running int) (pools []NamedPool) {
		for i := range maxSeries {
			pools = append(pools, NamedPool{Name: fmt.Sprint(i), Running: running})
		}
		return pools
	}
	for _, c := range []struct {
		name  string
		steps []step
		now   int64
		want  string // Time, waiting jobs and seconds of each sample of p.
	}{
		{"no sample", nil, 10, ""},
		{"zeros are samples", []step{{10, p(2)}, {20, p(0)}}, 20, "10:2:1.5 20:0:1.5"},
		{"a gap stays", []step{{10, p(1)}, {20, nil}, {40, p(3)}}, 40, "10:1:1.5 40:3:1.5"},
		{"an unknown wait", []step{{10, []NamedPool{{Name: "p", Waiting: 1}}}}, 10, "10:1:?"},
		{"samples expire without new ones", []step{{10, p(1)}, {20, p(2)}}, 3610, "20:2:1.5"},
		{"the clock is set back", []step{{10, p(1)}, {30, p(2)}, {20, p(3)}}, 30, "10:1:1.5 20:3:1.5"},
		{"an idle name finds no room", []step{{10, others(0)}, {20, p(0)}}, 20, ""},
		{"a name with jobs replaces an idle one", []step{{10, others(0)}, {20, append(others(0), p(1)...)}}, 20, "20:1:1.5"},
		{"but none with jobs", []step{{10, others(1)}, {20, append(p(1), others(1)...)}}, 20, ""},
		{"unless it is a pool, and they are none", []step{{10, others(1)}, {20, append(others(1), pool...)}}, 20, "20:1:?"},
		{"other names never replace a pool", []step{{10, pool}, {20, others(1)}}, 20, "10:1:?"},
		{"expired names make room", []step{{10, others(1)}, {3610, p(0)}}, 3610, "3610:0:1.5"},
	} {
		var s poolSeries
		for _, step := range c.steps {
			s.add(time.Unix(step.at, 0), step.pools)
		}
		var got []string
		for _, sample := range s.samplesOf("p", "", time.Unix(c.now, 0)) {
			wait := "?"
			if sample.WaitSeconds != nil {
				wait = fmt.Sprint(*sample.WaitSeconds)
			}
			got = append(got, fmt.Sprintf("%d:%d:%s", sample.Time.Unix(), sample.Waiting, wait))
		}
		if strings.Join(got, " ") != c.want || len(s.names) > maxSeries {
			t.Errorf("%s: got %q among %d names, want %q", c.name, got, len(s.names), c.want)
		}
	}
}

func TestPoolSeries_keepsNoMoreSamplesIfTheyComeFaster(t *testing.T) {
	t.Parallel()
	var s poolSeries
	for at := range int64(1000) {
		s.add(time.Unix(at, 0), []NamedPool{{Name: "p"}})
	}
	if got := s.samplesOf("p", "", time.Unix(1000, 0)); len(got) != maxSamples || got[maxSamples-1].Time.Unix() != 999 {
		t.Errorf("got %d samples, want the newest %d", len(got), maxSamples)
	}
}
