package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A workload runs jobs on four workers in virtual time. Jobs that fail do so at once.
type workload struct {
	jobs, clients int
	concurrency   int
	duration      time.Duration // Of a job that succeeds, on average.
	dies, perJob  bool
	fails         func(job, worker uint64, slot int) bool
}

// A tally is what has happened in a workload.
type tally struct {
	failed, replaced int
	took             time.Duration
	Stats
}

func (l workload) run(seed uint64) (result tally) {
	type event struct {
		at time.Time
		in Input
	}
	random := rand.New(rand.NewPCG(seed, 0))
	m := New()
	begin := time.Unix(1e9, 0)
	now := begin
	slots := map[uint64]int{}
	submitted := uint64(0)
	var events []event
	after := func(d time.Duration, in Input) {
		i, _ := slices.BinarySearchFunc(events, now.Add(d+1), func(e event, at time.Time) int { return e.at.Compare(at) })
		events = slices.Insert(events, i, event{now.Add(d), in})
	}
	submitAfter := func(d time.Duration) {
		if submitted < uint64(l.jobs) {
			submitted++
			after(d, submit(submitted))
		}
	}
	r := Rules{Workers: 4, Concurrency: l.concurrency, Queue: l.jobs, PerJob: l.perJob, Variables: []string{"a", "b", "c", "d"}}
	after(0, configure(r))
	for range l.clients {
		submitAfter(10 * time.Second)
	}
	for ended := 0; ended < l.jobs; {
		var in Input
		if wake := m.Wake(); len(events) == 0 || !wake.IsZero() && wake.Before(events[0].at) {
			now = wake
		} else {
			now = events[0].at
			in = events[0].in
			events = events[1:]
		}
		for _, o := range m.Step(now, in) {
			if o.Action == Start {
				slots[o.Worker] = o.Slot
			}
			switch {
			case o.Action == Start && o.Job == 0:
				after(8*time.Second, hello(o.Worker))
			case o.Action == Run || o.Action == Start:
				in, took := answer(o.Worker, o.Job), l.duration/2+time.Duration(random.Int64N(int64(l.duration)))
				if l.fails(o.Job, o.Worker, slots[o.Worker]) {
					result.failed++
					in.Outcome, took = Failure, time.Microsecond
				}
				if l.perJob || l.dies && in.Outcome == Failure {
					in.Event = Exited
				}
				after(took, in)
			case o.Action == Stop:
				result.replaced++
				after(time.Millisecond, exited(o.Worker))
			case o.Action == End:
				ended++
				submitAfter(time.Millisecond)
			}
		}
	}
	result.took, result.Stats = now.Sub(begin), m.Stats()
	return result
}

// eachLoad calls f with workloads of short and long jobs, from few and many clients.
func eachLoad(t *testing.T, f func(t *testing.T, l workload)) {
	t.Helper()
	for _, duration := range []time.Duration{time.Millisecond, 100 * time.Millisecond, time.Second} {
		for _, clients := range []int{1, 4, 200} {
			t.Run(fmt.Sprintf("%v from %d clients", duration, clients), func(t *testing.T) {
				f(t, workload{jobs: 200, clients: clients, duration: duration})
			})
		}
	}
}

func TestHealth_oneBrokenWorkerOfFourFailsFewJobs(t *testing.T) {
	eachLoad(t, func(t *testing.T, l workload) {
		l.fails = func(_, worker uint64, _ int) bool { return worker == 2 }
		if got := l.run(1); got.failed > 3 || got.replaced != 1 || l.duration == time.Second && got.Suspect != 0 {
			t.Errorf("a broken process: %+v, want it replaced after 3 failures, and the slot cleared", got)
		}
		l.fails = func(_, _ uint64, slot int) bool { return slot == 1 }
		for _, how := range [][2]bool{{false, false}, {true, false}, {false, true}} {
			l.dies, l.perJob = how[0], how[1]
			if got := l.run(1); got.failed > 5 || got.replaced > 2 {
				t.Errorf("a broken device (dies: %v, per job: %v): %+v, want at most 5 failures", l.dies, l.perJob, got)
			}
		}
	})
}

func TestHealth_twoBrokenWorkersDoNotExcuseEachOther(t *testing.T) {
	eachLoad(t, func(t *testing.T, l workload) {
		l.jobs, l.fails = 400, func(_, _ uint64, slot int) bool { return slot < 2 }
		if got := l.run(1); got.failed > 24 || got.replaced == 0 {
			t.Errorf("%+v, want few failures, and replacements", got)
		}
	})
}

func TestHealth_aRepairedDeviceIsUsedAgain(t *testing.T) {
	l := workload{jobs: 5000, clients: 8, duration: 100 * time.Millisecond}
	l.fails = func(job, _ uint64, slot int) bool { return slot == 1 && job < 1000 }
	if got := l.run(1); got.Suspect != 0 || got.failed > 6 {
		t.Errorf("%+v, want no suspect slot", got)
	}
}

func TestHealth_badJobsSlowOnlyTheirOwner(t *testing.T) {
	t.Parallel()
	bob := func(event Event, job uint64) Input {
		return Input{Event: event, Job: job, Caller: spread.Caller{Owner: "bob"}}
	}
	fails := func(job uint64) Input { return Input{Event: Answered, Worker: 2, Job: job, Outcome: Failure} }
	suspect := started(Rules{Workers: 2, Queue: 9}, script{
		{0, submit(1), "run 1 j1"},
		{0, submit(2), "run 2 j2"},
		{0, fails(2), "end j2 done"},
		{0, submit(3), "run 2 j3"},
		{0, fails(3), "end j3 done, probation s1"},
		{0, submit(4), ""},
	})
	for name, rest := range map[string]script{
		"a job":           {{0, bob(Submitted, 5), "run 2 j5"}, {0, answer(2, 5), "end j5 done, run 2 j4"}},
		"a caller":        {{0, bob(Joined, 5), "invite j5"}, {0, bob(Confirmed, 5), ""}, {0, bob(Joined, 6), ""}, {0, bob(Submitted, 7), "end j5 done, run 2 j7"}},
		"a broken worker": {{0, bob(Submitted, 5), "run 2 j5"}, {0, fails(5), "end j5 done"}, {0, bob(Submitted, 6), ""}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			slices.Concat(suspect, rest).play(t)
		})
	}
}

func TestHealth_badJobsReloadNothing(t *testing.T) {
	tryBadJobs(t, 2)
}

func TestLongHealth_badJobsReloadNothing(t *testing.T) {
	tryBadJobs(t, 8*testkit.Long(t))
}

func tryBadJobs(t *testing.T, seeds int) {
	eachLoad(t, func(t *testing.T, l workload) {
		for seed := range uint64(seeds) {
			random := rand.New(rand.NewPCG(seed, 1))
			l.concurrency = 1 + int(seed%2)*7
			l.fails = func(uint64, uint64, int) bool { return false }
			healthy := l.run(seed)
			for name, isBad := range map[string]func(job uint64) bool{
				"all":         func(uint64) bool { return true },
				"a burst":     func(job uint64) bool { return job > 100 && job <= 103+seed%8*10 },
				"every other": func(job uint64) bool { return job%2 == 0 },
				"every 4th":   func(job uint64) bool { return job%4 == 0 },
				"a tenth":     func(uint64) bool { return random.IntN(10) == 0 },
				"half":        func(uint64) bool { return random.IntN(2) == 0 },
				"most":        func(uint64) bool { return random.IntN(10) > 0 },
			} {
				l.fails = func(job, _ uint64, _ int) bool { return isBad(job) }
				if got := l.run(seed); got.replaced != 0 || got.took > healthy.took*5/4 {
					t.Errorf("%s, seed %d: %+v, want no replacement, and about %v", name, seed, got, healthy.took)
				}
			}
		}
	})
}
