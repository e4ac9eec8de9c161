package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A script has inputs, each with the time since the one before and the orders that must follow.
type script []struct {
	after time.Duration
	in    Input
	want  string
}

func configure(r Rules) Input {
	r.Concurrency = max(1, r.Concurrency)
	return Input{Event: Configured, Rules: &r}
}

func submit(job uint64) Input { return Input{Event: Submitted, Job: job} }
func cancel(job uint64) Input { return Input{Event: Canceled, Job: job} }
func kill(job uint64) Input   { return Input{Event: Killed, Job: job} }
func hello(worker uint64) Input {
	return Input{Event: Ready, Worker: worker, Keepable: true, Pingable: true}
}
func exited(worker uint64) Input { return Input{Event: Exited, Worker: worker} }

func answer(worker, job uint64) Input {
	return Input{Event: Answered, Worker: worker, Job: job, Outcome: Success}
}

func dirty(worker, job uint64) Input {
	return Input{Event: Answered, Worker: worker, Job: job, Dirty: true}
}

// short writes orders like "start 1 s0, run 1 j7, end j7 done".
func short(orders []Order) string {
	actions := [...]string{"start", "run", "ask", "stop", "kill", "ping", "end", "invite", "commit", "rollback", "probation", "tell"}
	reasons := [...]string{"died", "done", "canceled", "refused", "overShare", "noWorker", "closed", "collateral", "returned"}
	causes := [...]string{"", "cancel", "fault", "unresponsive", "failing", "recycled", "idle", "outdated", "closing", "damaged"}
	var all []string
	for _, o := range orders {
		s := actions[o.Action]
		if o.Worker != 0 {
			s += fmt.Sprint(" ", o.Worker)
		}
		if o.Job != 0 {
			s += fmt.Sprint(" j", o.Job)
		}
		switch o.Action {
		case Start, Probation:
			s += fmt.Sprint(" s", o.Slot)
		case Stop:
			s += " " + causes[o.Cause]
		case End:
			s += " " + reasons[o.Reason]
		default:
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

func (s script) play(t *testing.T) *Machine {
	t.Helper()
	m, now := New(), time.Unix(1e9, 0)
	for i, step := range s {
		now = now.Add(step.after)
		for wake := m.Wake(); step.in.Event == Tick && step.want != "" && !wake.IsZero() && wake.Before(now); wake = m.Wake() {
			if early := short(m.Step(wake, Input{})); early != "" {
				t.Fatalf("step %d: %q comes %v too early", i+1, early, now.Sub(wake))
			}
		}
		if wake := m.Wake(); step.in.Event == Tick && step.want != "" && !wake.Equal(now) {
			t.Errorf("step %d: the machine wants its tick %v later", i+1, wake.Sub(now))
		}
		if got := short(m.Step(now, step.in)); got != step.want {
			t.Fatalf("step %d, %+v: %q, want %q", i+1, step.in, got, step.want)
		}
	}
	return m
}

// started returns a script that starts a pool with r, whose workers get the ids from 1 on, followed by rest.
func started(r Rules, rest script) script {
	var starts []string
	s := script{{0, configure(r), ""}}
	for i := range r.Workers {
		starts = append(starts, fmt.Sprintf("start %d s%d", i+1, i))
		s = append(s, script{{0, hello(uint64(i + 1)), ""}}...)
	}
	s[0].want, s[1].want = strings.Join(starts, ", "), "commit"
	return append(s, rest...)
}

func TestMachine_J13_crashLoopsSlowDown(t *testing.T) {
	m := started(Rules{Workers: 1, Queue: 1}, script{
		{0, exited(1), "start 2 s0"},
		{0, submit(1), ""},
		{time.Second, exited(2), ""},
		{100 * time.Millisecond, Input{}, "start 3 s0"},
		{time.Second, exited(3), ""},
		{200 * time.Millisecond, Input{}, "start 4 s0"},
		{time.Second, exited(4), "end j1 noWorker"}, // Three starts in a row have failed.
		{0, submit(2), "end j2 noWorker"},
	}).play(t)
	if !m.Stats().Down {
		t.Errorf("stats = %+v, want a pool that is down", m.Stats())
	}
	m.Step(m.now.Add(time.Minute), Input{})
	m.Step(m.now, hello(5))
	if got := short(m.Step(m.now, submit(3))); got != "run 5 j3" || m.Stats().Down {
		t.Errorf("after a good start: %q, %+v", got, m.Stats())
	}
}

func TestMachine_aSlotThatCannotStartDelaysNoOther(t *testing.T) {
	script{
		{0, configure(Rules{Workers: 2, Queue: 1}), "start 1 s0, start 2 s1"},
		{0, exited(1), ""},
		{0, hello(2), "commit, start 3 s0"},
		{0, exited(3), ""},
		{100 * time.Millisecond, Input{}, "start 4 s0"},
		{0, exited(4), ""},
		{0, submit(1), "run 2 j1"},
		{0, exited(2), "end j1 died, start 5 s1"},
		{0, submit(2), ""},
		{0, hello(5), "run 5 j2"},
	}.play(t)
}

// Jobs that crash their workers do not make other jobs wait.
func TestMachine_J13_jobsThatCrashDoNotSlowDownOthers(t *testing.T) {
	var s script
	for n := uint64(1); n < 20; n++ {
		s = append(s, script{
			{0, submit(n), fmt.Sprintf("run %d j%d", n, n)},
			{0, exited(n), fmt.Sprintf("end j%d died, start %d s0", n, n+1)},
			{time.Second, hello(n + 1), ""},
		}...)
	}
	started(Rules{Workers: 1, Queue: 1}, s).play(t)
}

func TestMachine_pausesEndAtHalfAMinute(t *testing.T) {
	m := started(Rules{Workers: 1}, nil).play(t)
	var pauses []time.Duration
	for id := uint64(1); id < 100; id++ {
		if now := m.now.Add(time.Millisecond); len(m.Step(now, exited(id))) == 0 {
			for len(m.Step(m.Wake(), Input{})) == 0 {
			}
			pauses = append(pauses, m.now.Sub(now))
		}
	}
	if !slices.IsSorted(pauses) || pauses[0] != firstPause || pauses[len(pauses)-1] != maxPause {
		t.Errorf("pauses = %v", pauses)
	}
}

func TestMachine_J01_aReplacementWaitsForItsSlotAndJobsWaitForIt(t *testing.T) {
	script{
		{0, configure(Rules{Workers: 1}), "start 1 s0"},
		{0, Input{Event: Ready, Worker: 1}, "commit"},
		{0, submit(1), "run 1 j1"},
		{0, submit(2), "end j2 refused"},
		{0, cancel(1), "stop 1 j1 cancel"},
		{0, submit(3), ""},
		{0, submit(4), "end j4 refused"},
		{0, answer(1, 1), ""}, // Scenario J-10.
		{0, Input{Event: Exited, Worker: 1, Survivors: true}, "end j1 canceled"},
		{0, exited(1), "start 2 s0"},
		{0, hello(2), "run 2 j3"},
	}.play(t)
}

func TestMachine_isDownWhileSurvivorsHoldEverySlot(t *testing.T) {
	m := started(Rules{Workers: 1, Variables: []string{"GPU=0"}}, script{
		{0, submit(1), "run 1 j1"},
		{0, kill(1), "kill 1, stop 1 j1 cancel"},
		{0, Input{Event: Exited, Worker: 1, Survivors: true}, "end j1 canceled"},
	}).play(t)
	if !m.Stats().Down {
		t.Error("the pool is not down, although no worker can start")
	}
	m.Step(m.now, exited(1))
	if m.Stats().Down {
		t.Error("the pool is down, although its slot is free again")
	}
}

func TestMachine_keepsAWorkerThatEndsItsJobCleanly(t *testing.T) {
	started(Rules{Workers: 1, Queue: 1, CancelTimeout: time.Second}, script{
		{0, submit(1), "run 1 j1"},
		{0, cancel(1), "ask 1 j1"},
		{0, submit(2), ""},
		{time.Second - 1, answer(1, 1), "end j1 canceled, run 1 j2"},
		{0, cancel(2), "ask 1 j2"},
		{time.Second, Input{}, "stop 1 j2 cancel"},
		{0, answer(1, 2), ""},
		{0, exited(1), "end j2 canceled, start 2 s0"},
		{0, hello(2), ""},
		{0, submit(3), "run 2 j3"},
		{0, cancel(3), "ask 2 j3"},
		{0, dirty(2, 3), "stop 2 j3 cancel"},
		{0, exited(2), "end j3 canceled, start 3 s0"},
		{0, hello(3), ""},
		{0, submit(4), "run 3 j4"},
		{0, cancel(4), "ask 3 j4"},
		{0, kill(4), "kill 3, stop 3 j4 cancel"}, // A kill does not wait for the answer.
	}).play(t)
}

func TestMachine_drainsAWorkerWhoseJobIgnoresItsCancel(t *testing.T) {
	r := Rules{Workers: 1, Concurrency: 3, Queue: 1, CancelTimeout: time.Second, DrainTimeout: time.Minute}
	overdue := script{
		{0, submit(1), "run 1 j1"},
		{0, submit(2), "run 1 j2"},
		{0, cancel(1), "ask 1 j1"},
		{time.Second, submit(3), ""},
	}
	for name, rest := range map[string]script{
		"the others end": {
			{0, answer(1, 2), "end j2 done, stop 1 j1 cancel"},
			{0, exited(1), "end j1 canceled, start 2 s0"},
			{0, hello(2), "run 2 j3"},
		},
		"the time is up": {
			{time.Minute, Input{}, "stop 1 j1 cancel"},
			{0, exited(1), "end j1 canceled, end j2 collateral, start 2 s0"},
		},
		"it ends late":   {{time.Second, answer(1, 1), "end j1 canceled, run 1 j3"}},
		"it is killed":   {{0, kill(1), "kill 1, stop 1 j1 cancel"}},
		"another cancel": {{0, cancel(2), "ask 1 j2"}, {time.Second, Input{}, "stop 1 j1 cancel"}},
	} {
		t.Run(name, func(t *testing.T) { started(r, slices.Concat(overdue, rest)).play(t) })
	}
	started(r, script{ // A kill spares the other jobs if its own ends in time.
		{0, submit(1), "run 1 j1"},
		{0, submit(2), "run 1 j2"},
		{0, kill(1), "ask 1 j1"},
		{0, answer(1, 1), "end j1 canceled"},
	}).play(t)
}

func TestMachine_prefersTheWorkerThatHasBeenIdleLongest(t *testing.T) {
	started(Rules{Workers: 2, Concurrency: 2}, script{
		{0, submit(1), "run 1 j1"},
		{0, submit(2), "run 2 j2"},
		{0, answer(2, 2), "end j2 done"},
		{0, answer(1, 1), "end j1 done"},
		{0, submit(3), "run 2 j3"},
		{0, submit(4), "run 1 j4"},
		{0, submit(5), "run 2 j5"},
	}).play(t)
}

func TestMachine_aRetiredWorkerFinishesItsJobs(t *testing.T) {
	started(Rules{Workers: 1, Concurrency: 3, Queue: 1, MaxJobs: 2}, script{
		{0, submit(1), "run 1 j1"},
		{0, Input{Event: Retired, Worker: 1}, ""},
		{0, submit(2), ""},
		{0, answer(1, 1), "end j1 done, stop 1 recycled"},
		{0, exited(1), "start 2 s0"},
		{0, hello(2), "run 2 j2"},
		{0, submit(3), "run 2 j3"},
		{0, submit(4), ""}, // It has got MaxJobs.
	}).play(t)
}

func TestMachine_replacesAWorkerThatDoesNotAnswerPings(t *testing.T) {
	started(Rules{Workers: 1, PingInterval: time.Second, PingTimeout: time.Minute}, script{
		{time.Second, Input{}, "ping 1"},
		{0, submit(1), ""},
		{0, Input{Event: Ponged, Worker: 1}, "run 1 j1"},
		{time.Hour, Input{}, ""},
		{0, answer(1, 1), "end j1 done"},
		{time.Second, Input{}, "ping 1"},
		{time.Minute, Input{}, "stop 1 unresponsive"},
		{0, exited(1), "start 2 s0"},
	}).play(t)
	started(Rules{Workers: 1, PingInterval: time.Second, PingTimeout: time.Minute, PingBusy: true}, script{
		{0, submit(1), "run 1 j1"},
		{time.Second, Input{}, "ping 1"},
		{time.Minute, Input{}, "stop 1 unresponsive"},
		{0, exited(1), "end j1 died, start 2 s0"},
	}).play(t)
}

func TestMachine_stopsIdleWorkersAndStartsThemOnDemand(t *testing.T) {
	m := started(Rules{Workers: 2, IdleTimeout: time.Minute}, script{
		{time.Minute, Input{}, "stop 1 idle, stop 2 idle"},
		{0, exited(1), ""},
		{0, exited(2), ""},
		{time.Hour, submit(1), "start 3 s0"},
		{0, hello(3), "run 3 j1"},
		{0, Input{Event: Joined, Job: 2}, "start 4 s1"},
		{0, hello(4), "invite j2"},
		{0, cancel(2), "end j2 canceled"},
		{time.Minute, Input{}, "stop 4 idle"},
	}).play(t)
	if s := m.Stats(); s.Asleep != 1 || s.Down {
		t.Errorf("stats = %+v", s)
	}
}

func TestMachine_reloads(t *testing.T) {
	plain, gpus := Rules{Workers: 1, Queue: 2}, Rules{Workers: 2, Queue: 2, Variables: []string{"a", "b"}}
	for name, s := range map[string]script{
		"beside the old worker": started(plain, script{
			{0, submit(1), "run 1 j1"},
			{0, submit(2), ""},
			{0, submit(3), ""},
			{0, configure(Rules{Workers: 1}), "start 2 s0"},
			{0, hello(2), "commit, run 2 j2"}, // Job 3 stays, although the new rules let none wait.
			{0, submit(4), "end j4 refused"},
			{0, answer(1, 1), "end j1 done, stop 1 outdated"},
			{0, answer(2, 2), "end j2 done, run 2 j3"},
		}),
		"in the slot of an old worker": started(gpus, script{
			{0, submit(1), "run 1 j1"},
			{0, configure(gpus), "stop 2 outdated"},
			{0, exited(2), "start 3 s1"},
			{0, submit(2), ""},
			{0, hello(3), "commit, run 3 j2"},
			{0, answer(1, 1), "end j1 done, stop 1 outdated"},
			{0, exited(1), "start 4 s0"},
		}),
		"the new program fails": started(gpus, script{
			{0, configure(gpus), "stop 1 outdated"},
			{0, exited(1), "start 3 s0"},
			{0, submit(1), "run 2 j1"},
			{0, exited(3), "rollback, start 4 s0"},
		}),
		"programs lose their variables": {
			{0, configure(Rules{Workers: 2, PerJob: true, Variables: gpus.Variables}), "commit"},
			{0, submit(1), "start 1 j1 s0"},
			{0, configure(Rules{Workers: 3, PerJob: true}), "commit"},
			{0, submit(2), "start 2 j2 s2"},
		},
		"it is aborted": started(gpus, script{
			{0, submit(1), "run 1 j1"},
			{0, submit(2), "run 2 j2"},
			{0, configure(gpus), ""},
			{0, Input{Event: Aborted}, "rollback"},
			{0, submit(3), ""},
			{0, answer(1, 1), "end j1 done, run 1 j3"},
		}),
	} {
		t.Run(name, func(t *testing.T) { s.play(t) })
	}
}

func TestMachine_runsAProgramForEachJob(t *testing.T) {
	script{
		{0, configure(Rules{Workers: 1, Queue: 1, PerJob: true}), "commit"},
		{0, submit(1), "start 1 j1 s0"},
		{0, submit(2), ""},
		{0, submit(3), "end j3 refused"},
		{0, exited(1), "end j1 done, start 2 j2 s0"},
		{0, cancel(2), "stop 2 j2 cancel"},
		{0, Input{Event: Closed}, ""},
		{0, exited(2), "end j2 canceled"},
	}.play(t)
}

func TestMachine_aFailedStartIsARefusal(t *testing.T) {
	script{
		{0, configure(Rules{Workers: 1, Queue: 1, PerJob: true}), "commit"},
		{0, submit(1), "start 1 j1 s0"},
		{0, Input{Event: Unstarted, Worker: 1}, "end j1 noWorker"},
		{0, submit(2), "start 2 j2 s0"},
		{0, Input{Event: Unstarted, Worker: 2}, "end j2 noWorker"},
		{0, submit(3), "start 3 j3 s0"},
		{0, submit(4), ""},
		{0, Input{Event: Unstarted, Worker: 3}, "end j4 noWorker, end j3 noWorker"},
		{retryPause - 1, submit(5), "end j5 noWorker"},
		{1, Input{}, ""},
		{0, submit(6), "start 4 j6 s0"},
		{0, exited(4), "end j6 done"}, // The program is back.
		{0, submit(7), "start 5 j7 s0"},
		{0, Input{Event: Unstarted, Worker: 5}, "end j7 noWorker"},
		{0, submit(8), "start 6 j8 s0"},
	}.play(t)
}

// Where none may wait, a job still waits while the only worker is held for a caller that may not need it. If that
// caller leaves, the job gets the worker; if not, the job is refused.
func TestMachine_aHeldWorkerIsNotBusy(t *testing.T) {
	second := spread.Caller{ID: identity.UUID{2}}
	script{
		{0, configure(Rules{Workers: 1, PerJob: true}), "commit"},
		{0, Input{Event: Joined, Job: 1}, "invite j1"},
		{0, Input{Event: Joined, Job: 2, Caller: second}, ""},
		{0, cancel(1), "end j1 canceled, invite j2"},
		{0, Input{Event: Confirmed, Job: 2}, ""},
		{0, Input{Event: Joined, Job: 3, Caller: spread.Caller{ID: identity.UUID{3}}}, ""},
		{0, Input{Event: Submitted, Job: 4, Caller: second}, "end j2 done, start 1 j4 s0, end j3 refused"},
		{0, Input{Event: Joined, Job: 5}, "end j5 refused"},
	}.play(t)
}
