package scheduler

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// borrow asks for the loan 100+job, and arrive submits its job.
func borrow(job uint8, l Loan) Input {
	return Input{Event: Borrowed, Job: 100 + uint64(job), Caller: arrive(job).Caller, Loan: &l}
}

func arrive(job uint8) Input {
	return Input{Event: Submitted, Job: uint64(job), Caller: spread.Caller{ID: identity.UUID{job}}}
}

// lent returns a script in which job 2 gets the seat of job 1 in worker 2, followed by rest.
func lent(r Rules, l Loan, rest script) script {
	r.Workers, l.Lender = 1, 1
	return started(r, append(script{
		{0, submit(1), "run 1 j1"},
		{0, borrow(2, l), ""},
		{startDelay, Input{}, "start 2 s1"},
		{0, hello(2), "invite j102"},
		{0, arrive(2), "run 2 j2, end j102 done"},
	}, rest...))
}

func TestMachine_loans(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]script{
		"a further worker serves no queue, and stops": lent(Rules{Further: 8, Queue: 1}, Loan{}, script{
			{0, submit(3), ""},
			{0, answer(2, 2), "end j2 done"},
			{furtherIdle, Input{}, "stop 2 idle"},
			{0, exited(2), ""},
		}),
		"one seat for each job, depth first": lent(Rules{Further: 8}, Loan{}, script{
			{0, borrow(3, Loan{Lender: 1}), ""},
			{0, borrow(4, Loan{Lender: 2}), ""},
			{startDelay, Input{}, "start 3 s2"},
			{0, hello(3), "invite j104"},
			{0, cancel(104), "end j104 canceled"},
			{0, answer(2, 2), "end j2 done, invite j103"},
			{loanHold, Input{}, "end j103 returned"},
		}),
		"a stream gives the seat back": lent(Rules{Further: 8}, Loan{IsStream: true}, script{
			{0, borrow(3, Loan{Lender: 1}), ""},
			{streamTurn, Input{}, "start 3 s2"},
		}),
		"the second half is for the deepest tree": started(Rules{Workers: 3, Further: 4}, script{
			{0, submit(1), "run 1 j1"},
			{0, submit(2), "run 2 j2"},
			{0, submit(3), "run 3 j3"},
			{0, borrow(4, Loan{Lender: 1}), ""},
			{0, borrow(5, Loan{Lender: 2}), ""},
			{0, borrow(6, Loan{Lender: 3}), ""},
			{startDelay, Input{}, "start 4 s3, start 5 s4"},
			{0, hello(4), "invite j104"},
			{0, hello(5), "invite j105"},
			{0, arrive(4), "run 4 j4, end j104 done"},
			{0, arrive(5), "run 5 j5, end j105 done"},
			{0, borrow(7, Loan{Lender: 4}), ""},
			{0, borrow(8, Loan{Lender: 5}), ""},
			{startDelay, Input{}, "start 6 s5"},
			{0, hello(6), "invite j107"},
			{0, arrive(7), "run 6 j7, end j107 done"},
			{0, Input{}, ""},
			{0, answer(6, 7), "end j7 done, invite j108"},
		}),
		"after an urgent loan, only its tree grows": lent(Rules{Further: 3}, Loan{}, script{
			{0, borrow(3, Loan{Lender: 9, IsUrgent: true}), ""},
			{startDelay, Input{}, "start 3 s2"},
			{0, hello(3), "invite j103"},
			{0, arrive(3), "run 3 j3, end j103 done"},
			{0, borrow(4, Loan{Lender: 2}), ""},
			{0, borrow(5, Loan{Lender: 3}), ""},
			{startDelay, Input{}, "start 4 s3"},
			{0, hello(4), "invite j105"},
		}),
		"urgent loans keep to the limit": lent(Rules{Further: 2}, Loan{}, script{
			{0, borrow(3, Loan{Lender: 1}), ""},
			{loanHold, borrow(4, Loan{Lender: 2, IsUrgent: true}), ""},
			{0, borrow(5, Loan{Lender: 2, IsUrgent: true}), ""},
			{startDelay, Input{}, "start 3 s2"},
			{0, hello(3), "invite j104"},
		}),
		"a job leaves the queue, despite the limit of its owner": lent(Rules{Further: 8, Queue: 1, Policy: spread.Policy{Workers: 1}}, Loan{}, script{
			{0, answer(2, 2), "end j2 done"},
			{0, arrive(3), ""},
			{0, borrow(3, Loan{Lender: 1, Job: 3}), "invite j103, run 2 j3, end j103 done"},
		}),
		"a reload replaces further workers": lent(Rules{Further: 8}, Loan{}, script{
			{0, configure(Rules{Workers: 1, Further: 8}), "start 3 s0"},
			{0, hello(3), "commit"},
			{0, answer(2, 2), "end j2 done, stop 2 outdated"},
			{0, borrow(3, Loan{Lender: 1}), "invite j103"},
			{0, arrive(3), "run 3 j3, end j103 done"},
		}),
		"work that outlasts its lender keeps the seat": lent(Rules{Further: 8, Queue: 1}, Loan{}, script{
			{0, submit(3), ""},
			{0, answer(1, 1), "end j1 done"},
			{0, answer(2, 2), "end j2 done, run 1 j3"},
		}),
		"an owner at its limit gets only the seat that it lends": started(Rules{Workers: 3, Policy: spread.Policy{Workers: 1}}, script{
			{0, submit(1), "run 1 j1"},
			{0, borrow(2, Loan{Lender: 1}), "invite j102"},
			{0, borrow(3, Loan{Lender: 1}), ""},
			{0, arrive(2), "run 2 j2, end j102 done"},
			{0, Input{}, ""},
			{0, answer(2, 2), "end j2 done, invite j103"},
		}),
		"a reload ends holds, and shares no slot of a program": {
			{0, configure(Rules{Workers: 1, Further: 8, PerJob: true}), "commit"},
			{0, submit(1), "start 1 j1 s0"},
			{0, borrow(2, Loan{Lender: 1}), ""},
			{startDelay, arrive(2), "invite j102, start 2 j2 s1, end j102 done"},
			{0, borrow(3, Loan{Lender: 2}), ""},
			{startDelay, Input{}, "invite j103"},
			{0, configure(Rules{Workers: 3, PerJob: true}), "commit, end j103 returned"},
			{0, submit(4), "start 3 j4 s2"},
		},
		"a program starts with its job": {
			{0, configure(Rules{Workers: 1, Further: 8, PerJob: true}), "commit"},
			{0, submit(1), "start 1 j1 s0"},
			{0, borrow(2, Loan{Lender: 1}), ""},
			{startDelay, Input{}, "invite j102"},
			{0, arrive(2), "start 2 j2 s1, end j102 done"},
			{0, exited(2), "end j2 done"},
		},
	} {
		t.Run(name, func(t *testing.T) { s.play(t) })
	}
}

func TestMachine_roomSaysWhatIsInTheWay(t *testing.T) {
	t.Parallel()
	starting := script{{0, borrow(3, Loan{Lender: 2}), ""}, {startDelay, Input{}, "start 3 s2"}}
	for i, c := range []struct {
		further  int
		rest     script
		isFull   bool
		obstacle Obstacle
	}{
		{1, nil, true, AtLimit},
		{2, nil, true, NoObstacle},
		{8, starting, false, NoObstacle},
		{8, append(starting, script{{0, exited(3), ""}}...), true, CannotStart},
	} {
		isFull, obstacle := lent(Rules{Further: c.further}, Loan{}, c.rest).play(t).Room()
		if isFull != c.isFull || obstacle != c.obstacle {
			t.Errorf("case %d: Room() = %v, %v, want %v, %v", i, isFull, obstacle, c.isFull, c.obstacle)
		}
	}
}
