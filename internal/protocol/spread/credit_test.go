package spread

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestCredit_isOnlyForAStreamOfShortJobs(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		ended, running    int
		took, age, silent time.Duration
		credit            int
		isLocal, want     bool
	}{
		"a stream":                {ended: 10, running: 3, credit: 4, silent: proofTime, want: true},
		"one job after the other": {ended: 10, credit: 4, want: true},
		"a pool on the same node": {ended: 10, credit: 4, silent: proofTime, isLocal: true, want: true},
		"a pool without credit":   {ended: 10, running: 1},
		"too many jobs":           {ended: 10, running: 4, credit: 4},
		"no sign of life":         {ended: 10, credit: 4, silent: proofTime},
		"old credit":              {ended: 10, running: 1, credit: 4, age: creditTime},
		"a single job before":     {ended: 1, running: 1, credit: 4},
		"long jobs before":        {ended: 10, running: 1, credit: 4, took: time.Second},
	} {
		d, a := &Dispatcher{Node: identity.New(), now: now}, new(actor)
		if c.isLocal {
			a.id.Node.UUID = d.Node
		}
		for range c.ended {
			d.actors.begin(a)
			d.actors.end(now, a, c.took)
		}
		s := d.newBacklog(backlogKey{}, nil).target(a)
		s.running = c.running
		s.credit = c.credit
		s.creditAt = now.Add(-c.age)
		s.workedAt = now.Add(-c.silent)
		if s.hasRoom() != c.want {
			t.Errorf("%s: hasRoom = %v", name, !c.want)
		}
	}
}

func TestCredit_isGivenOnlyIfItOvertakesFew(t *testing.T) {
	for name, c := range map[string]struct {
		policy                  Policy
		took, idle              time.Duration
		senders                 int
		prefetch, waiting, want int
	}{
		"short jobs":        {took: time.Millisecond, prefetch: 2, waiting: 4, want: 4},
		"no recent job":     {took: time.Millisecond, idle: shortJob, prefetch: 2},
		"one node":          {took: tinyJob, senders: 1, prefetch: 2, want: 4},
		"two nodes":         {took: tinyJob, senders: 2, prefetch: 2},
		"two nodes, brief":  {took: time.Millisecond, senders: 2, prefetch: 2, want: 4},
		"long jobs":         {took: shortJob, prefetch: 2},
		"no job so far":     {prefetch: 2},
		"no queue":          {took: time.Millisecond},
		"a long queue":      {took: time.Millisecond, prefetch: 2, waiting: 5},
		"owners":            {policy: Policy{Fair: true}, took: time.Millisecond, prefetch: 2},
		"limits for owners": {policy: Policy{Queue: 8}, took: time.Millisecond, prefetch: 2},
	} {
		const backlog = 100
		q, now := Queue{Policy: c.policy, took: c.took}, time.Now()
		q.tookAt = now.Add(-c.idle)
		for range c.senders {
			q.SentBy(now, identity.New())
		}
		for id := range c.waiting {
			q.Add(now, uint64(id+1), Caller{})
		}
		q.JoinBacklog(now, backlog, "")
		q.Update(now, backlog, &Demand{Jobs: 50}) // Its own jobs are not overtaken.
		if got, _ := q.Status(now, backlog, 2, c.prefetch); got.Credit != c.want {
			t.Errorf("%s: Credit = %d, want %d", name, got.Credit, c.want)
		}
	}
}
