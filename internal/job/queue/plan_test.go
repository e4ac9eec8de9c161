package queue_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestPlan_isMissingOnlyWithoutOptionsOfTheQueue(t *testing.T) {
	t.Parallel()
	for _, o := range []runopt.Options{{Delay: time.Hour}, {Unique: "deploy"}, {After: identity.New()}} {
		if queue.PlanOf(&o) == nil {
			t.Errorf("%+v has no plan", o)
		}
	}
	w := queue.Waiting{Plan: queue.PlanOf(&runopt.Options{Timeout: time.Hour})}
	if w.Plan != nil {
		t.Fatalf("a timeout has the plan %+v", w.Plan)
	}
	wantSame(t, []any{w.Plan.Options(), w.Extras()}, []any{runopt.Options{}, queue.Extras{}})
}
