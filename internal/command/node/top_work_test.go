package node

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestTop_showsTheWorkOfEachNameAndNoUnknownFigure(t *testing.T) {
	t.Parallel()
	counts := func(ended, failed int64, mean *float64) *httpapi.JobCounts {
		return &httpapi.JobCounts{Ended: ended, Failed: failed, MeanSeconds: mean}
	}
	s := snapshot{work: httpapi.Pools{Pools: []httpapi.NamedPool{
		{Name: "gzip", Type: httpapi.TypePool, Running: 2, LastMinute: counts(3, 0, nil), LastHour: counts(90, 4, new(1.23456))},
		{Name: "idle", Type: httpapi.TypeActor, LastHour: counts(0, 0, nil)},
		{Name: "kind:room", Type: httpapi.TypeEntity, Running: 1, Waiting: 39, LastMinute: counts(5, 1, nil), LastHour: counts(5, 1, new(0.000021))},
		{Name: "of an earlier registrar", Waiting: 3},
		{Name: "old", Type: httpapi.TypeActor, Waiting: 2, Partial: true, Uncounted: true},
		{Name: "silent", Type: httpapi.TypeActor, Partial: true, Uncounted: true},
		{Name: "topic:news", Type: httpapi.TypeTopic, Waiting: 7, LastMinute: counts(1, 0, nil), LastHour: counts(8, 0, nil)},
	}}}
	want := `NAME         TYPE    RUNNING  WAITING  ENDED/MIN  ENDED/HOUR  FAILED/HOUR  MEAN
entity:room  entity  1        39       5          5           1            21µs
topic:news   topic   -        7        1          8           0            -
old          actor   -        2        -          -           -            -  (a node does not count, so these may be too low)
gzip         pool    2        0        3          90          4            1.235s
silent       actor   -        -        -          -           -            -  (a node does not count, so these may be too low)`
	if diff := cmp.Diff(want, strings.Join(s.workLines(), "\n")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
