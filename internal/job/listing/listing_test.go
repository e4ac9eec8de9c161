package listing

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestMerge_listsEachJobOnceByItsID(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.UUID{99}}
	as := func(id byte) identity.ActorID { return identity.ActorID{UUID: identity.UUID{id}, Node: node} }
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	active := journal.RunList{Runs: []journal.Run{
		{ID: identity.UUID{1}, State: journal.RunQueued, Since: at(1)},
		{ID: identity.UUID{2}, State: journal.RunQueued, Since: at(2)},
		{ID: identity.UUID{3}, State: journal.RunRunning, Since: at(3)},
	}}
	found := work.List{Items: []work.Item{
		{Opener: as(2), Context: identity.UUID{12}, Since: at(9)},
		{Opener: as(3), Context: identity.UUID{13}, Since: at(9), IsCanceled: true},
		{Opener: as(4), Context: identity.UUID{14}, Since: at(4)},
		{Opener: as(99), Context: identity.UUID{15}, Since: at(5)},
		{Opener: as(6), Context: identity.UUID{16}, Since: at(6), ByActor: true},
		{Opener: as(1), Since: at(9)},
		{Opener: as(7), Since: at(0)},
		{Opener: as(6), Since: at(7), ByActor: true},
		{Opener: as(99), Since: at(8)},
	}}
	want := []string{
		"2 run running", "3 run canceling", "4 job running", "15 job running", "16 job running",
		"7 job waiting", "1 run queued", "0 job waiting", "0 job waiting",
	}
	for _, limit := range []int{len(want), 2} {
		list := Merge(&active, found, limit)
		var got []string
		for _, j := range list.Jobs {
			got = append(got, fmt.Sprint(j.ID[0], " ", j.Kind, " ", j.State))
		}
		if !slices.Equal(got, want[:limit]) || list.More != (limit < len(want)) {
			t.Errorf("with limit %d: %q, more: %t; want %q", limit, got, list.More, want[:limit])
		}
	}
}

func TestMerge_passesOnWhatMayBeMissing(t *testing.T) {
	t.Parallel()
	if list := Merge(&journal.RunList{Doubt: "a"}, work.List{Doubt: "b", More: true}, 1); list.Doubt != "a; b" || !list.More {
		t.Errorf("got %+v", list)
	}
}

func TestActiveRuns_findsThoseThatRunBehindALongQueue(t *testing.T) {
	t.Parallel()
	all := []journal.Run{{ID: identity.UUID{3}, State: journal.RunQueued}, {ID: identity.UUID{2}, State: journal.RunQueued}, {ID: identity.UUID{1}, State: journal.RunRunning}}
	active, err := ActiveRuns(t.Context(), func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		return q.Page(slices.DeleteFunc(slices.Clone(all), func(r journal.Run) bool { return !q.Selects(&r) })), nil
	}, Query{Limit: 1})
	if list := Merge(&active, work.List{}, 1); err != nil || list.Jobs[0].State != Running || !list.More {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestIdentifyRuns_leavesNoRunAsAJob(t *testing.T) {
	t.Parallel()
	id := func(n int) identity.UUID { return identity.UUID{1, byte(n >> 8), byte(n), 6: 0x70} }
	for name, tt := range map[string]struct{ runs, listed, jobs int }{
		"a long queue":           {3 * journal.MaxPage, 2, 1},
		"a queue beyond reach":   {(maxPages + 1) * journal.MaxPage, 2, 0},
		"runs that have started": {3, 0, 1},
	} {
		// The oldest item is a job, and the others are the work of runs.
		found := work.List{Items: []work.Item{{Opener: identity.ActorID{UUID: id(0)}}}}
		var all []journal.Run
		for n := 1; n <= tt.runs; n++ {
			all = append(all, journal.Run{ID: id(n), State: journal.RunQueued})
			found.Items = append(found.Items, work.Item{Opener: identity.ActorID{UUID: id(n)}})
		}
		if tt.listed == 0 {
			all[0].State = journal.RunOK
		}
		active := journal.RunList{Runs: slices.Clone(all[tt.runs-tt.listed:]), More: tt.listed > 0}
		err := identifyRuns(t.Context(), func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
			return q.Page(slices.Clone(all)), nil
		}, Query{}, &active, &found)
		jobs := slices.DeleteFunc(Merge(&active, found, 2*tt.runs).Jobs, func(j ActiveJob) bool { return j.Kind == KindRun })
		if err != nil || len(jobs) != tt.jobs || tt.jobs > 0 && jobs[0].ID != id(0) {
			t.Errorf("%s: %d jobs, want %d; %v", name, len(jobs), tt.jobs, err)
		}
	}
}
