package lend

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A fullPool has one job, and grants no loan.
type fullPool struct{ loans atomic.Int32 }

func (*fullPool) Room() Room { return Room{Running: 1, IsFull: true, Obstacle: "slots"} }

func (p *fullPool) Lend(ctx context.Context, _ Loan, _ func(Hold)) bool {
	p.loans.Add(1)
	defer p.loans.Add(-1)
	<-ctx.Done()
	return false
}

func TestWaiter_pollsAreBoundedAndLeaveNoLoan(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		n, p := c.Node("near"), new(fullPool)
		table, err := Provide(n, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		j := &Waiter{Table: table, Pool: p, Job: Job{Caller: identity.New(), Actor: identity.ActorID{Name: "a", Node: n.ID().Node}}}
		life, end := context.WithCancel(t.Context())
		ask := func(run int) {
			j.Poll(life, Work{ID: identity.UUID{byte(run)}, Actor: "a"}, Client{Refuse: func(err error) { t.Error(err) }})
		}
		poll := func() {
			for i := range 4 * maxPolls {
				ask(i / 2)
			}
		}
		for i, step := range []struct {
			do    func()
			loans int32
		}{
			{poll, maxPolls},
			{func() { j.EndPoll(identity.UUID{1}) }, maxPolls - 1},
			{func() { <-time.After(pollLasts) }, 0},
			{poll, maxPolls},
			{func() { <-time.After(pollYields) }, maxPolls},
			{func() { ask(0) }, maxPolls},
			{func() { ask(maxPolls) }, 1}, // Only run 0 is still polled.
			{func() { ask(maxPolls) }, 2},
			{end, 0},
		} {
			step.do()
			synctest.Wait()
			if got := p.loans.Load(); got != step.loans {
				t.Errorf("step %d: %d loans, want %d", i+1, got, step.loans)
			}
		}
	})
}
