package runs

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

func TestMembersIn_areWholeOrAnError(t *testing.T) {
	t.Parallel()
	now := time.Now()
	first := journal.Run{ID: identity.New(), State: journal.RunOK, Since: now}
	failed := journal.Run{ID: identity.New(), State: journal.RunFailed}
	last := journal.Run{ID: identity.New(), State: journal.RunOK}
	retry := journal.Run{ID: identity.New(), State: journal.RunOK, Repeats: failed.ID}
	all := []identity.UUID{first.ID, retry.ID, last.ID}
	for name, c := range map[string]struct {
		awaited   attempt.Awaited
		isTrimmed bool
		want      []identity.UUID // Nil for ErrDropped.
	}{
		"a whole batch":       {attempt.Awaited{IsBatch: true, Jobs: 3}, true, all},
		"a batch that grew":   {attempt.Awaited{IsBatch: true, Jobs: 2}, false, all[:2]},
		"a batch that shrank": {attempt.Awaited{IsBatch: true, Jobs: 4}, false, nil},
		"a whole tree":        {attempt.Awaited{IsTree: true, ID: first.ID}, false, all},
		"a shared waiter":     {attempt.Awaited{IsTree: true, ID: first.ID, Waiter: last.ID}, false, all[:2]},
		"a trimmed tree":      {attempt.Awaited{IsTree: true, ID: first.ID}, true, nil},
		"a tree without root": {attempt.Awaited{IsTree: true, ID: identity.New()}, false, nil},
	} {
		list := journal.RunList{Runs: []journal.Run{retry, last, failed, first}, Trimmed: c.isTrimmed, Oldest: now.Add(time.Second)}
		got, err := membersIn(&list, &c.awaited)
		if errors.Is(err, ErrDropped) {
			got = nil
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
		}
	}
}

func TestAddShared_addsThoseThatTheWaitHasCovered(t *testing.T) {
	t.Parallel()
	now := time.Now()
	run := func(since, ended time.Duration) journal.Run {
		return journal.Run{ID: identity.New(), State: journal.RunOK, Since: now.Add(since), Ended: now.Add(ended)}
	}
	// The wait has ended at 10.
	early, own := run(1, 9), run(5, 6)
	late, lateOwn := run(2, 12), run(11, 13)
	open := run(3, 0)
	open.State = journal.RunQueued
	for name, c := range map[string]struct {
		shared    []journal.Run
		covered   int
		isTrimmed bool
		want      []identity.UUID // Nil for ErrDropped.
	}{
		"all are listed":                 {[]journal.Run{open, late, early}, 1, false, []identity.UUID{early.ID, own.ID}},
		"the history has dropped a link": {nil, 2, true, nil},
		"too few are listed":             {[]journal.Run{early}, 3, false, nil},
	} {
		a := &attempt.Awaited{IsBatch: true, Jobs: 1, Shared: c.covered}
		list := journal.RunList{Runs: []journal.Run{lateOwn, own}, Trimmed: c.isTrimmed, Oldest: now.Add(6)}
		a.Jobs += addShared(&list, c.shared, a)
		got, err := membersIn(&list, a)
		if errors.Is(err, ErrDropped) {
			got = nil
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the members are %v, %v; want %v", name, got, err, c.want)
		}
	}
}
