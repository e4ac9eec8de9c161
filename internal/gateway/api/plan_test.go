package api

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestPlan_eachHeaderQueuesAndChangesTheSpecAndTheHash(t *testing.T) {
	t.Parallel()
	id, noon := identity.New(), time.Date(2100, 1, 1, 12, 0, 0, 0, time.UTC)
	hashes := map[string]bool{"": true}
	for plan, want := range map[PlanHeaders]job.Spec{
		{RetryHeaders: RetryHeaders{Retries: "0"}}:            {Retries: new(0)},
		{RetryHeaders: RetryHeaders{RetryOn: "error"}}:        {RetryOn: queue.OnError},
		{RetryHeaders: RetryHeaders{RequeueOnDrain: "true"}}:  {RequeueOnDrain: new(true)},
		{RetryHeaders: RetryHeaders{RequeueOnDrain: "false"}}: {RequeueOnDrain: new(false)},
		{Unique: "a%20b", UniqueWhile: "waiting"}:             {Unique: "a b", UniqueWhile: job.WhileWaiting},
		{RetryHeaders: RetryHeaders{RetryDelay: "0.5"}}:       {RetryDelay: time.Second / 2},
		{RetryHeaders: RetryHeaders{DeployWait: "10m"}}:       {DeployWait: 10 * time.Minute},
		{RetryHeaders: RetryHeaders{DeployWait: "0"}}:         {DeployWait: -1},
		{Delay: "60"}:                          {Delay: time.Minute},
		{At: "2100-01-01T13:00:00+01:00"}:      {At: noon},
		{Expires: "1m"}:                        {ExpiresIn: time.Minute},
		{Expires: "2100-01-01T12:00:00Z"}:      {ExpiresAt: noon},
		{Unique: "a%20b"}:                      {Unique: "a b"},
		{After: id.String()}:                   {After: id},
		{AfterTree: id.String()}:               {After: id, AfterTree: true},
		{After: id.String(), AfterAny: "true"}: {After: id, AfterAny: true},
	} {
		h := Headers{PlanHeaders: plan}
		m, err := h.Mode(http.Header{}, true)
		want.Unattended = runs.Forever
		if err != nil || !m.Queue || !reflect.DeepEqual(m.Spec(), want) {
			t.Errorf("%+v gives %+v, %v, want the queued run %+v", plan, m.Spec(), err, want)
		}
		var hash strings.Builder
		m.AddTo(&hash)
		if hashes[hash.String()] {
			t.Errorf("%+v has the hash of another request", plan)
		}
		hashes[hash.String()] = true
	}
}
