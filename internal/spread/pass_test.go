package spread

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestPass_isOnlyForAStreamOfShortJobs(t *testing.T) {
	actor, now := identity.New(), time.Now()
	for name, c := range map[string]struct {
		ended, running int
		took, age      time.Duration
		pass           int
		want           bool
	}{
		"a stream":              {ended: 10, running: 4, pass: 4, want: true},
		"a pool without passes": {ended: 10, running: 2},
		"too many jobs":         {ended: 10, running: 5, pass: 4},
		"no sign of life":       {ended: 10, running: 1, pass: 4},
		"an old pass":           {ended: 10, running: 2, pass: 4, age: passTime},
		"a single job before":   {ended: 1, running: 2, pass: 4},
		"long jobs before":      {ended: 10, running: 2, pass: 4, took: time.Second},
	} {
		var l Load
		for range c.ended + c.running {
			l.Begin(now, actor)
		}
		for range c.ended {
			l.End(now, actor, c.took)
		}
		if l.SetPass(now.Add(-c.age), actor, c.pass); l.HasPass(now, actor) != c.want {
			t.Errorf("%s: HasPass = %v", name, !c.want)
		}
	}
}

func TestPass_isGivenOnlyIfItOvertakesFew(t *testing.T) {
	for name, c := range map[string]struct {
		policy               Policy
		took                 time.Duration
		ahead, waiting, want int
	}{
		"short jobs":    {took: time.Millisecond, ahead: 2, waiting: 4, want: 4},
		"long jobs":     {took: shortJob, ahead: 2},
		"no job so far": {ahead: 2},
		"no queue":      {took: time.Millisecond},
		"a long queue":  {took: time.Millisecond, ahead: 2, waiting: 5},
		"owners":        {policy: Policy{Fair: true}, took: time.Millisecond, ahead: 2},
	} {
		q := Queue{Policy: c.policy, took: c.took}
		for id := range c.waiting {
			q.Add(time.Now(), uint64(id+1), Caller{})
		}
		if got := q.Pass(2, c.ahead); got != c.want {
			t.Errorf("%s: Pass = %d, want %d", name, got, c.want)
		}
	}
}
