package batch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

func TestJudge_runsAJobAgainOnlyIfItsRunIsOver(t *testing.T) {
	t.Parallel()
	id, now := identity.New(), time.Now()
	for _, tt := range []struct {
		run       journal.Run
		want      fate
		wantStray fate // For a job without an id, if nobody has recorded the run.
	}{
		{journal.Run{State: journal.RunQueued}, goesOn, inDoubt},
		{journal.Run{State: journal.RunRunning}, goesOn, inDoubt},
		{journal.Run{State: journal.RunUnknown}, inDoubt, inDoubt},
		{journal.Run{State: journal.RunLost}, inDoubt, inDoubt}, // As a registrar of an earlier release lists it.
		{journal.Run{State: journal.RunLost, Ended: now}, mustRun, mustRun},
		{journal.Run{State: journal.RunCanceled, Ended: now}, mustRun, mustRun},
		{journal.Run{State: journal.RunFailed, Ended: now}, mustRun, mustRun},
		{journal.Run{State: journal.RunOK, Ended: now}, succeeded, inDoubt},
	} {
		tt.run.ID = id
		recorded, stray := newBatchList([]journal.Run{tt.run}, map[identity.UUID]bool{id: true}), newBatchList([]journal.Run{tt.run}, nil)
		got := [...]fate{recorded.judge(id).fate, stray.judge(identity.UUID{}).fate, recorded.judge(identity.UUID{}).fate, recorded.judge(identity.New()).fate}
		if want := [...]fate{tt.want, tt.wantStray, mustRun, inDoubt}; got != want {
			t.Errorf("%+v: got %v, want %v", tt.run, got, want)
		}
	}
}
