package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// Each word of a story is a job: the name of its endpoint, and how it ends. It succeeds (+), fails (-), is a bad
// request (?), is canceled at a safe point (.) or an unsafe one (!), or times out (t). It may also fail with a
// KeyError (k) or a ValueError (v).
func TestMachine_replacesItsOnlyWorkerIfItFailsAfterACancel(t *testing.T) {
	t.Parallel()
	ends := map[byte]Input{
		'+': {Outcome: Success}, '-': {Outcome: Failure}, '?': {},
		'k': {Outcome: Failure, ErrorType: "KeyError"}, 'v': {Outcome: Failure, ErrorType: "ValueError"},
		'.': {}, '!': {Interrupted: true}, 't': {Interrupted: true, TimedOut: true},
	}
	excused := strings.Repeat("a! av ", maxExcused)
	for story, isReplaced := range map[string]bool{
		"a- a- a- a-":                false,
		"a! a-":                      true,
		"a! a? a? a? a! a! a!":       false,
		"a! a. a-":                   true,
		"a! a+ a- a- a-":             false,
		"a! a? a-":                   false,
		"a! a+ b-":                   false,
		"a! a+ b- b- b-":             true,
		"a! a+ a! a-":                true,
		"a! a+ a. a-":                false,
		"a- a! a-":                   true,
		"a! av":                      true,
		"av a! ak":                   true,
		"bv a! av":                   true,
		"a. av av av":                true,
		"a! a+ av a! av":             false,
		"av " + excused + "a+ a! av": false,
		"av " + excused + "a! av":    true,
		"a. a- a- a+ a. a- a. a-":    false,
		"a. a- b+ a- b+ a-":          true,
		"a- a- a. a-":                false,
		"a. a+ a- a- a-":             false,
		"a+ a! at at at":             true,
		"a+ a! at at a+ at":          false,
		"at at at at at":             false,
	} {
		m, orders := started(Rules{Workers: 1, CancelTimeout: time.Second}, nil).play(t), ""
		for i, word := range strings.Fields(story) {
			if strings.Contains(orders, "stop") {
				t.Fatalf("%s: the worker is stopped before job %d", story, i+1)
			}
			in := ends[word[1]]
			in.Event = Answered
			in.Worker = 1
			in.Job = uint64(i + 1)
			in.Endpoint = word[:1]
			m.Step(m.now, submit(in.Job))
			if strings.ContainsAny(word[1:], ".!t") {
				m.Step(m.now, cancel(in.Job))
			}
			orders = short(m.Step(m.now, in))
		}
		if strings.HasSuffix(orders, "stop 1 damaged") != isReplaced {
			t.Errorf("%s: the last orders are %q, want replaced: %v", story, orders, isReplaced)
		}
	}
}

func TestMachine_aWorkerThatMayBeDamagedServesUntilItIsIdleOrFailsAgain(t *testing.T) {
	t.Parallel()
	r := Rules{Workers: 1, Concurrency: 4, Queue: 1, CancelTimeout: time.Second, DrainTimeout: 30 * time.Second}
	ends := func(job uint64, o Outcome) Input { return Input{Event: Answered, Worker: 1, Job: job, Outcome: o} }
	canceled := script{{0, submit(1), "run 1 j1"}, {0, submit(2), "run 1 j2"}, {0, cancel(2), "ask 1 j2"}}
	interrupted := script{{0, Input{Event: Answered, Worker: 1, Job: 2, Interrupted: true}, "end j2 canceled"}}
	suspect := slices.Concat(interrupted, script{{0, submit(3), "run 1 j3"}, {0, ends(3, Failure), "end j3 done"}})
	retired := script{
		{0, submit(5), ""},
		{r.DrainTimeout - 1, Input{}, ""},
		{1, Input{}, "stop 1 damaged"},
		{0, exited(1), "end j1 collateral, start 2 s0"},
	}
	for name, rest := range map[string]script{
		"it is sound": slices.Concat(suspect, script{
			{0, submit(4), "run 1 j4"},
			{time.Hour, ends(4, Success), "end j4 done"},
			{0, submit(5), "run 1 j5"},
			{0, ends(5, Failure), "end j5 done"},
			{time.Hour, submit(6), "run 1 j6"},
			{0, ends(6, Success), "end j6 done"},
			{0, ends(1, Success), "end j1 done, stop 1 damaged"},
		}),
		"it fails again":       slices.Concat(suspect, script{{0, submit(4), "run 1 j4"}, {0, ends(4, Failure), "end j4 done"}}, retired),
		"it reports the harm":  slices.Concat(script{{0, Input{Event: Retired, Worker: 1, Job: 2}, ""}}, interrupted, retired),
		"a handler retires it": slices.Concat(script{{0, Input{Event: Retired, Worker: 1}, ""}}, interrupted, script{{time.Hour, Input{}, ""}}),
	} {
		t.Run(name, func(t *testing.T) { started(r, slices.Concat(canceled, rest)).play(t) })
	}
	r.Workers = 2
	started(r, script{ // Other workers come first.
		{0, submit(1), "run 1 j1"},
		{0, submit(9), "run 2 j9"},
		{0, submit(2), "run 1 j2"},
		{0, cancel(2), "ask 1 j2"},
		interrupted[0],
		{0, submit(8), "run 2 j8"},
		{0, submit(3), "run 1 j3"},
		{0, ends(3, Failure), "end j3 done"},
		{0, submit(4), "run 2 j4"},
		{0, submit(5), "run 2 j5"},
		{0, submit(6), "run 1 j6"},
	}).play(t)
}

func TestMachine_aWorkerInDoubtTakesNoJobsAndStaysIfItBecomesClean(t *testing.T) {
	t.Parallel()
	r := Rules{Workers: 1, Concurrency: 4, Queue: 1, CancelTimeout: time.Second, DrainTimeout: 30 * time.Second}
	settling := Input{Event: Answered, Worker: 1, Job: 1, Dirty: true, Settling: true}
	alone := script{{0, submit(1), "run 1 j1"}, {0, cancel(1), "ask 1 j1"}, {0, submit(3), ""}, {0, settling, ""}}
	shared := script{
		{0, submit(1), "run 1 j1"}, {0, submit(2), "run 1 j2"}, {0, cancel(1), "ask 1 j1"}, {0, settling, ""}, {0, submit(3), ""},
	}
	for name, s := range map[string]script{
		"alone, in time":  slices.Concat(alone, script{{2*time.Second - 1, Input{}, ""}, {0, answer(1, 1), "end j1 canceled, run 1 j3"}}),
		"alone, too late": slices.Concat(alone, script{{2 * time.Second, Input{}, "stop 1 j1 cancel"}}),
		"a process stays": slices.Concat(alone, script{{0, dirty(1, 1), "stop 1 j1 cancel"}}),
		"it is killed":    slices.Concat(shared, script{{5 * time.Second, kill(1), "kill 1, stop 1 j1 cancel"}}),
		"clean at last":   slices.Concat(shared, script{{30 * time.Second, answer(1, 1), "end j1 canceled, run 1 j3"}}),
		"never clean":     slices.Concat(shared, script{{31 * time.Second, Input{}, "stop 1 j1 cancel"}}),
	} {
		t.Run(name, func(t *testing.T) { started(r, s).play(t) })
	}
	r.Queue = 0 // The job is not refused, because a worker is on its way.
	started(r, alone).play(t)
}
