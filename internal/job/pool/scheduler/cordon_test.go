package scheduler

import (
	"testing"
)

func TestMachine_cordon(t *testing.T) {
	t.Parallel()
	on, off := Input{Event: Cordoned}, Input{Event: Uncordoned}
	waiter := Input{Event: Joined, Job: 9, Caller: arrive(2).Caller}
	for name, s := range map[string]script{
		"accepted jobs finish, and new ones are refused": {
			{0, submit(1), "run 1 j1"},
			{0, submit(2), ""},
			{0, on, ""},
			{0, submit(3), "end j3 refused"},
			{0, answer(1, 1), "end j1 done, run 1 j2"},
		},
		"a caller waits for its end": {{0, on, ""}, {0, waiter, ""}, {0, off, "invite j9"}},
		"an invited job runs":        {{0, waiter, "invite j9"}, {0, Input{Event: Confirmed, Job: 9}, ""}, {0, on, ""}, {0, arrive(2), "end j9 done, run 1 j2"}},
		"a job gets the work that it waits for": {
			{0, submit(1), "run 1 j1"},
			{0, on, ""},
			{0, borrow(2, Loan{Lender: 1}), ""},
			{startDelay, Input{}, "start 2 s1"},
			{0, hello(2), "invite j102"},
			{0, arrive(2), "run 2 j2, end j102 done"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			started(Rules{Workers: 1, Queue: 8, Further: 8}, s).play(t)
		})
	}
}
