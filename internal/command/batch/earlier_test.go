package batch

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/journal"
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

		{State: journal.RunLost, Ended: now, LostByTime: true}:                                inDoubt,
		{State: journal.RunFailed, Ended: now, Reason: "its own text; it may have succeeded"}: mustRun,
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

// A oneRun is a cluster that can only find that run.
type oneRun struct {
	remote.Cluster
	run journal.Run
}

func (c *oneRun) Find(context.Context, string) (journal.Run, error) { return c.run, nil }

func TestPlan_awaitsTheTrueEndOfAFollowedRunThatIsLostByTime(t *testing.T) {
	t.Parallel()
	cfg := Config{Items: []Item{{Text: "a"}}, Dir: t.TempDir()}
	cfg.Job = remote.Job{Actor: "sh", Program: true, Args: []string{"{}"}, Queue: true, Unattended: time.Minute}
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	files, err := openResults(b.cfg.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	c := &oneRun{run: journal.Run{ID: identity.New(), State: journal.RunLost, Ended: time.Now(), LostByTime: true}}
	a := &attempt{task: b.tasks[0], result: remote.Result{ID: c.run.ID}}
	a.takeEnd(&c.run)
	r := &runner{plan: &plan{Batch: b}, cluster: c, files: files}
	if err := errors.Join(r.recordIfInDoubt(t.Context(), a), files.close()); err != nil {
		t.Fatal(err)
	}
	type counts struct{ unknown, skipped, batches int }
	for state, want := range map[string]counts{journal.RunLost: {unknown: 1}, journal.RunOK: {skipped: 1}, journal.RunFailed: {}} {
		c.run.State = state
		p, err := b.newPlan(t.Context(), c, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := (counts{p.unknown, p.skipped, len(p.openBatches)}); got != want {
			t.Errorf("if the run is %s, the plan has %+v, want %+v", state, got, want)
		}
	}

	// The job runs again nevertheless, and exits with 1.
	c.run.State = journal.RunLost
	if r.plan, err = b.newPlan(t.Context(), c, nil); err != nil {
		t.Fatal(err)
	}
	if r.files, err = openResults(b.cfg.Dir, ""); err != nil {
		t.Fatal(err)
	}
	a = &attempt{task: b.tasks[0], result: remote.Result{ID: identity.New()}}
	a.takeEnd(&journal.Run{State: journal.RunFailed, Exit: new(1)})
	if err := errors.Join(r.recordIfInDoubt(t.Context(), a), r.files.close()); err != nil {
		t.Fatal(err)
	}
	if p, err := b.newPlan(t.Context(), c, nil); err != nil || p.unknown != 0 {
		t.Errorf("the job is still in doubt after a later failure: %v", err)
	}
}
