package process

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestAddLoneDeadline_shimGetsThatOfTheLastJob(t *testing.T) {
	t.Parallel()
	tree := start(t, newGroup(t), withDescendants, Command{})
	awaitAlarm := func(hours int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint("an alarm in hours: ", hours), func() bool {
			seconds := 0
			for _, path := range glob(procPath(tree.cmd.Process.Pid, "fdinfo/*")) {
				fmt.Sscanf(field(path, "it_value:"), "(%d", &seconds)
			}
			return (seconds+1800)/3600 == hours
		})
	}
	id := uint64(0)
	runJobs := func(hours ...time.Duration) { // The last one goes on.
		t.Helper()
		now := Now()
		for _, h := range hours {
			tree.RemoveDeadline(id)
			id++
			if err := tree.AddLoneDeadline(id, now.Add(h*time.Hour)); err != nil {
				t.Fatal(err)
			}
		}
	}
	runJobs(2, 2, 2)
	tree.ExtendDeadline(id, Now().Add(3*time.Hour))
	awaitAlarm(3)
	runJobs(2, 2, 1)
	awaitAlarm(1)
	runJobs(2, 2)
	awaitAlarm(2)
	tree.RemoveDeadline(id)
	awaitAlarm(0)
}

func TestTree_onlyASlightlyEarlierFarDeadlineStandsIn(t *testing.T) {
	t.Parallel()
	far, near := Now().Add(time.Hour), Now().Add(time.Minute)
	for _, c := range []struct {
		sent, next Instant
		want       bool
	}{
		{far, far.Add(standsFor), true},
		{far, far.Add(standsFor + 1), false},
		{far, far - 1, false},
		{far, 0, false},
		{near, near, false},
	} {
		var tree Tree
		tree.lone.timer = new(time.Timer)
		tree.lone.sent = jobDeadline{1, c.sent}
		if got := tree.standIn(jobDeadline{2, c.next}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
