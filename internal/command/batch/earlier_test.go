package batch

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestJudge_runsAJobAgainOnlyIfItsRunIsOver(t *testing.T) {
	t.Parallel()
	id, now := identity.New(), time.Now()
	for run, want := range map[journal.Run]fate{
		{State: journal.RunQueued}:               goesOn,
		{State: journal.RunRunning}:              goesOn,
		{State: journal.RunUnknown}:              inDoubt,
		{State: journal.RunLost}:                 inDoubt, // As a registrar of an earlier release lists it.
		{State: journal.RunLost, Ended: now}:     mustRun,
		{State: journal.RunCanceled, Ended: now}: mustRun,
		{State: journal.RunFailed, Ended: now}:   mustRun,
		{State: journal.RunOK, Ended: now}:       succeeded,
	} {
		batch := map[identity.UUID]journal.Run{id: run}
		got := [...]fate{judge(id, batch).fate, judge(identity.UUID{}, batch).fate, judge(identity.New(), batch).fate}
		if want := [...]fate{want, inDoubt, inDoubt}; got != want {
			t.Errorf("beside %+v, that run, one without an id and a missing one get %v, want %v", run, got, want)
		}
	}
}

func TestProgress_keepsAJobInDoubtUntilItsRefusal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	refused := key{1}
	unsure := key{2}
	files, err := openResults(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	s := submission{batch: identity.New()}
	if err := errors.Join(files.recordSubmission(refused, s), files.recordSubmission(unsure, s), files.recordRefusal(refused), files.close()); err != nil {
		t.Fatal(err)
	}
	if p, err := loadProgress(dir); err != nil || len(p.submitted) != 1 || p.submitted[unsure] != s {
		t.Errorf("got %+v, %v", p, err)
	}
}

func TestFollowRepeats_findsTheRunThatStandsForAJob(t *testing.T) {
	t.Parallel()
	batch, listed := identity.New(), make(map[identity.UUID]journal.Run)
	add := func(state, by string, repeats identity.UUID) identity.UUID {
		id := identity.New()
		listed[id] = journal.Run{ID: id, State: state, By: by, Repeats: repeats}
		return id
	}
	twice := add(journal.RunFailed, "ann", identity.UUID{})
	foreign := add(journal.RunFailed, "ann", identity.UUID{})
	circle := identity.New()
	success := add(journal.RunOK, "ann/laptop", add(journal.RunDeadline, "ann", twice))
	add(journal.RunFailed, "ann", twice)
	add(journal.RunOK, "bob", foreign)
	other := add(journal.RunFailed, "ann", circle)
	listed[circle] = journal.Run{ID: circle, State: journal.RunFailed, By: "ann", Repeats: other}
	for first, want := range map[identity.UUID]identity.UUID{twice: success, foreign: foreign, circle: other} {
		p := &progress{submitted: map[key]submission{{}: {first, batch}}}
		if followed := p.followRepeats(listedRuns{batch: listed}); p.submitted[key{}].run != want || (len(followed) == 1) != (want != first) {
			t.Errorf("%+v leads to %+v, want %+v", listed[first], listed[p.submitted[key{}].run], listed[want])
		}
	}
}
