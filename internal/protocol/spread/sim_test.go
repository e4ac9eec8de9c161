package spread_test

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func even(r *rand.Rand) float64 { return r.ExpFloat64() }

// uneven follows a Pareto distribution from 0.26 to 264, with a mean of 1.
func uneven(r *rand.Rand) float64 {
	return 0.26 * math.Pow(1-r.Float64()*(1-math.Pow(1e-3, 1.3)), -1/1.3)
}

// stream lets n jobs arrive at random nodes, with that mean gap, in bursts.
func (w *world) stream(n, burst int, gap time.Duration, length func() time.Duration) {
	for range burst {
		w.submit(w.nodes[w.r.IntN(len(w.nodes))], "", length())
	}
	next := gap * time.Duration(burst)
	if burst == 1 {
		next = time.Duration(float64(gap) * w.r.ExpFloat64())
	}
	if n > burst {
		w.after(next, func() { w.stream(n-burst, burst, gap, length) })
	}
}

// central returns how long each job waits if there is one queue for all workers.
func central(jobs []*simJob, workers int) (waits []time.Duration) {
	free := make([]time.Time, workers)
	for _, j := range jobs {
		i := 0
		for k := range free {
			if free[k].Before(free[i]) {
				i = k
			}
		}
		start := j.Since
		if free[i].After(start) {
			start = free[i]
		}
		free[i] = start.Add(j.length)
		waits = append(waits, start.Sub(j.Since))
	}
	return waits
}

func summary(waits []time.Duration) (mean, p99 time.Duration) {
	slices.Sort(waits)
	var sum time.Duration
	for _, d := range waits {
		sum += d
	}
	return sum / time.Duration(len(waits)), waits[len(waits)*99/100]
}

// waits returns how long the jobs have waited, all of which must have run.
func (w *world) waits() (all []time.Duration) {
	w.Helper()
	for _, j := range w.jobs {
		if j.runs != 1 {
			w.Fatalf("a job has not run: %v", j.err)
		}
		all = append(all, j.began.Sub(j.Since))
	}
	return all
}

func (w *world) messagesForAJob() float64 { return float64(w.sent) / float64(len(w.jobs)) }

// Jobs of every kind wait hardly longer than they would in one queue for all workers, and no worker
// is idle while one waits.
func TestLongSpread_isLikeOneQueue(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, s := range []struct {
		name           string
		pools, callers int
		load           float64
		length         func(r *rand.Rand) float64
		unit           time.Duration
		burst          int
		dies           bool
		more           time.Duration // How much longer than in one queue the longest waits may be, besides half as long.
	}{
		{"even", 3, 3, .8, even, time.Second, 1, false, 2 * time.Millisecond},
		{"uneven", 5, 5, .8, uneven, time.Second, 1, false, 2 * time.Millisecond},
		{"uneven, pools die", 5, 5, .8, uneven, time.Second, 1, true, time.Second},
		{"many pools", 24, 8, .9, even, time.Second, 1, false, 50 * time.Millisecond},
		{"one caller", 10, 1, .9, even, time.Second, 1, false, 2 * time.Millisecond},
		{"twelve at once", 3, 3, .3, func(*rand.Rand) float64 { return 1 }, time.Second, 12, false, 2 * time.Millisecond},
		{"short", 10, 5, .9, even, 5 * time.Millisecond, 1, false, 10 * time.Millisecond},
	} {
		t.Run(s.name, func(t *testing.T) {
			if testing.Short() && s.name != "even" {
				t.Skip("it takes long")
			}
			const jobs = 6000
			w, rules := newWorld(t, 7), scheduler.Rules{Workers: 4, Queue: 64}
			w.addPools(s.pools, withQueue, rules)
			w.addNodes(s.callers)
			gap := time.Duration(float64(s.unit) / (s.load * float64(4*s.pools)))
			w.stream(jobs, s.burst, gap, func() time.Duration { return time.Duration(s.length(w.r) * float64(s.unit)) })
			for i := 0; s.dies && i < jobs; i += 1000 {
				w.after(time.Duration(i)*gap, func() { w.kill(w.up[w.r.IntN(len(w.up))]) })
				w.after(time.Duration(i)*gap+10*time.Second, func() { w.addPools(1, withQueue, rules) })
			}
			w.finish()
			mean, p99 := summary(w.waits())
			bestMean, best := summary(central(w.jobs, 4*s.pools))
			report := fmt.Sprintf("waits: mean %v, p99 %v; in one queue %v, %v; %.1f messages a job; idle for %v", mean, p99, bestMean, best, w.messagesForAJob(), w.idle)
			t.Log(report)
			if p99 > best*3/2+s.more || w.idle > 5*time.Millisecond && s.pools <= spread.Fanout && s.unit == time.Second && !s.dies {
				t.Error(report)
			}
		})
	}
}

func TestSpread_leavesNoWorkerIdle(t *testing.T) {
	t.Parallel()
	leaveNoWorkerIdle(t, []demand{{1, 6}, {3, 6}})
}

func TestLongSpread_leavesNoWorkerIdle(t *testing.T) {
	t.Parallel()
	demands := []demand{{1, 2000}, {20, 20}, {20, 400}}
	if testkit.Long(t) > 1 {
		demands = append(demands, demand{300, 300})
	}
	leaveNoWorkerIdle(t, demands)
}

// A demand is a number of waiting jobs, and how many callers they have.
type demand struct {
	callers, waiting int
}

// leaveNoWorkerIdle checks that with 200 pools, a worker that becomes free gets a waiting job within a second, whoever
// had it before. So does a new one.
func leaveNoWorkerIdle(t *testing.T, demands []demand) {
	for _, s := range demands {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			const pools = 200
			w, rules := newWorld(t, 1), scheduler.Rules{Workers: 1, Queue: 64}
			w.addPools(pools, withQueue, rules)
			w.addNodes(1 + s.callers)
			length := func() time.Duration { return 20*time.Second + time.Duration(w.r.Int64N(int64(time.Minute))) }
			for range pools { // One after the other, as from a caller that does not know the jobs of others.
				w.submit(w.nodes[w.r.IntN(2)], "", length())
				w.run(10 * time.Millisecond)
			}
			for i := range s.waiting {
				w.submit(w.nodes[1+i%s.callers], "", length()/20)
			}
			w.run(3 * time.Second)
			w.addPools(3, withQueue, rules)
			w.run(100 * time.Millisecond)
			for _, p := range w.up {
				if p.free > 0 {
					t.Fatal("a pool has no work")
				}
			}
			for _, j := range w.jobs[pools:] { // From now on, each job needs a worker that another caller frees.
				j.length += 30 * time.Second
			}
			w.finish()
			w.waits()
			t.Logf("idle for %v; %.1f messages a job; %d subscriptions at most", w.idle, w.messagesForAJob(), w.mostSubs)
			if most := max(30*pools, 25*s.callers); w.idle >= time.Second || w.mostSubs > most {
				t.Errorf("a worker was idle for %v; %d subscriptions were open, want %d at most", w.idle, w.mostSubs, most)
			}
		})
	}
}

// Pools prefetch jobs while theirs are short. Such a job does not stay behind one that turns out to be long.
func TestSpread_revokesJobsThatWaitBehindLongOnes(t *testing.T) {
	t.Parallel()
	for _, callers := range []int{1, 3} {
		w := newWorld(t, 1)
		w.addPools(20, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
		w.addNodes(callers)
		w.stream(3000, 1, 200*time.Microsecond, func() time.Duration {
			if w.r.IntN(300) == 0 {
				return time.Minute
			}
			return time.Millisecond
		})
		w.finish()
		if longest := slices.Max(w.waits()); longest >= time.Second {
			t.Errorf("%d callers: a job has waited for %v", callers, longest)
		}
	}
}

// Runs in a queue look for a worker one at a time. They still use many workers that become free at once.
func TestSpread_findsWorkersForOneJobAfterTheOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.addPools(200, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
	w.addNodes(2)
	for i := range 200 {
		w.submit(w.nodes[0], "", 10*time.Second+time.Duration(min(1, i%10))*time.Hour)
	}
	w.run(time.Second)
	for range 20 {
		for j := w.submit(w.nodes[1], "", time.Hour); j.runs == 0; {
			w.run(time.Millisecond)
		}
	}
	if took := w.now.Sub(w.jobs[0].Since) - 10*time.Second; took > 100*time.Millisecond {
		t.Errorf("20 free workers had jobs after %v", took)
	}
}

// cost runs a scenario in two sizes, and checks that the larger needs no more messages and comparisons for a job.
func cost(t *testing.T, small, big int, scenario func(w *world, size int)) {
	t.Helper()
	var messages, looked [2]float64
	for i, size := range []int{small, big} {
		w := newWorld(t, 1)
		scenario(w, size)
		w.finish()
		mean, _ := summary(w.waits())
		for _, n := range w.nodes {
			looked[i] += float64(n.machine.Looked()) / float64(len(w.jobs))
		}
		messages[i] = w.messagesForAJob()
		t.Logf("%6d: %.1f messages and %.0f actors looked at for a job; mean wait %v; idle for %v", size, messages[i], looked[i], mean, w.idle)
	}
	if messages[1] > 1.1*messages[0] || looked[1] > 1.5*looked[0]+16 {
		t.Errorf("the cost of a job grows: messages %.1f, actors looked at %.0f", messages, looked)
	}
}

func TestLongSpread_costOfAJobDoesNotGrowWithThePools(t *testing.T) {
	t.Parallel()
	times := testkit.Long(t)
	small, big := min(300*times, 1000), 900*times
	for _, s := range []struct {
		name    string
		callers int
		load    float64 // Above 1, jobs pile up.
		// unit is the mean length of jobs. If it is 0, that grows with the cluster, so that callers keep their rate.
		// Jobs that follow each other within a round trip share a subscription, which takes up to three more messages.
		unit time.Duration
	}{
		{"half idle", 5, .5, 0},
		{"busy", 5, .9, time.Second},
		{"overloaded, one caller", 1, 1.5, time.Second},
		{"overloaded", 5, 1.5, time.Second},
		{"overloaded, long jobs", 5, 1.5, 20 * time.Second},
	} {
		t.Run(s.name, func(t *testing.T) {
			if s.unit > time.Second && times == 1 {
				t.Skip("it takes longer than the others: make test-long TIMES=2 runs it")
			}
			cost(t, small, big, func(w *world, pools int) {
				w.addPools(pools, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
				w.addNodes(s.callers)
				unit := float64(cmp.Or(s.unit, time.Duration(pools)*time.Millisecond))
				w.stream(5*pools, 1, time.Duration(unit/(s.load*float64(pools))), func() time.Duration { return time.Duration(even(w.r) * unit) })
			})
		})
	}
	t.Run("a lone job that waits for a second", func(t *testing.T) {
		var sent []int
		for _, pools := range []int{big, 2 * big} {
			w := newWorld(t, 1)
			w.addPools(pools, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
			w.addNodes(2)
			for range pools {
				w.submit(w.nodes[0], "", time.Hour)
			}
			w.run(2 * time.Second)
			w.sent = 0
			w.submit(w.nodes[1], "", time.Second)
			w.run(time.Second)
			sent = append(sent, w.sent)
		}
		t.Logf("%d and %d pools: %v messages", big, 2*big, sent)
		if sent[1] > sent[0] {
			t.Error("the cost grows")
		}
	})
}

func TestLongSpread_costOfAJobDoesNotGrowWithTheBacklog(t *testing.T) {
	t.Parallel()
	small := 500 * testkit.Long(t)
	for _, policy := range []spread.Policy{{}, {Fair: true}} {
		t.Run(fmt.Sprintf("%+v", policy), func(t *testing.T) {
			cost(t, small, 10*small, func(w *world, jobs int) {
				w.addPools(4, withQueue, scheduler.Rules{Workers: 2, Queue: jobs, Policy: policy})
				w.addNodes(2)
				for i := range jobs {
					w.after(time.Duration(i)*time.Millisecond, func() { w.submit(w.nodes[i%2], fmt.Sprint(i%3), 100*time.Millisecond) })
				}
			})
		})
	}
}

// Short jobs cost their call and their result, and hardly more, whether they wait or not.
func TestSpread_streamsOfShortJobsDoNotAsk(t *testing.T) {
	t.Parallel()
	for _, s := range []struct{ pools, clients int }{{1, 1}, {1, 4}, {1, 8}, {1, 64}, {3, 1}, {3, 64}} {
		w, left := newWorld(t, 1), 3000
		w.addPools(s.pools, withQueue, scheduler.Rules{Workers: 2, Queue: 64})
		w.addNodes(1)
		clients := make([]*simJob, s.clients)
		for ; left > 0; w.run(50 * time.Microsecond) {
			for i, j := range clients {
				if j == nil || j.isOver {
					clients[i], left = w.submit(w.nodes[0], "", 100*time.Microsecond), left-1
				}
			}
		}
		w.finish()
		w.waits()
		if w.messagesForAJob() > 2.3 {
			t.Errorf("%+v: %.2f messages for a job", s, w.messagesForAJob())
		}
	}
}

// Workers on all nodes take the jobs of all callers in the order of their arrival.
func TestSpread_servesTheLongestWaitFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.addPools(8, withQueue, scheduler.Rules{Workers: 1, Queue: 64})
	w.addNodes(3)
	for i := range 200 {
		length := 8 * time.Second
		if i < 8 { // Workers become free a second apart.
			length = time.Duration(10+i) * time.Second
		}
		w.submit(w.nodes[w.r.IntN(3)], "", length)
		w.run(10 * time.Millisecond)
	}
	w.finish()
	if !slices.IsSortedFunc(w.jobs, func(a, b *simJob) int { return a.began.Compare(b.began) }) {
		t.Errorf("a job has overtaken another: %v", w.waits())
	}
}

// All pools together let as many jobs wait as the sum of their limits. The newest are refused.
func TestSpread_boundsTheWaitingJobs(t *testing.T) {
	t.Parallel()
	for _, s := range []struct {
		pools, callers, queue int
		policy                spread.Policy
		gap                   time.Duration
	}{
		{1, 1, 5, spread.Policy{}, 0},
		{3, 1, 0, spread.Policy{}, 0},
		{3, 1, 5, spread.Policy{}, 0},
		{3, 3, 5, spread.Policy{}, 10 * time.Millisecond},
		{40, 1, 5, spread.Policy{}, 0},
		{40, 2, 2, spread.Policy{}, 100 * time.Millisecond},
		{3, 2, 5, spread.Policy{Fair: true}, 10 * time.Millisecond},
		{3, 2, 64, spread.Policy{Queue: 2}, 10 * time.Millisecond},
	} {
		w := newWorld(t, 1)
		w.addPools(s.pools, withQueue, scheduler.Rules{Workers: 2, Queue: s.queue, Policy: s.policy})
		w.addNodes(s.callers)
		room := s.pools * (2 + s.queue)
		if s.policy.Queue > 0 {
			room = s.pools * (2 + s.policy.Queue)
		}
		for i := range room + 10 {
			w.submit(w.nodes[i%s.callers], "", 30*time.Second)
			if s.gap > 0 {
				w.run(s.gap)
			}
		}
		w.run(time.Second)
		if s.queue > 0 && s.pools > 1 { // Jobs that were accepted go on waiting if their pool dies.
			w.kill(w.up[0])
		}
		w.finish()
		for i, j := range w.jobs {
			if errors.Is(j.err, errFull) != (i >= room) || (j.runs == 1) != (i < room) {
				t.Fatalf("%+v: job %d of %d that fit has run %d times: %v", s, i, room, j.runs, j.err)
			}
		}
	}
}

func TestSpread_survivesRandomEvents(t *testing.T) { surviveRandomEvents(t, 6) }

func TestLongSpread_survivesRandomEvents(t *testing.T) { surviveRandomEvents(t, 30*testkit.Long(t)) }

// surviveRandomEvents lets pools and plain actors come and go, and cancels jobs of several owners. Each job ends once,
// and nothing stays.
func surviveRandomEvents(t *testing.T, seeds int) {
	for seed := range uint64(seeds) {
		w := newWorld(t, seed)
		addPool := func() {
			rules := scheduler.Rules{Workers: 1 + w.r.IntN(3), Queue: w.r.IntN(6)}
			if w.r.IntN(3) == 0 {
				rules.Policy = spread.Policy{Fair: w.r.IntN(2) == 0, Workers: w.r.IntN(3), Queue: w.r.IntN(4) - 1}
			}
			w.addPools(1, kind(max(0, w.r.IntN(8)-6)), rules)
		}
		for range 1 + w.r.IntN(24) {
			addPool()
		}
		w.addNodes(1 + w.r.IntN(3))
		unit := []time.Duration{time.Millisecond, 20 * time.Millisecond, time.Second}[seed%3]
		for range 400 {
			switch n := w.r.IntN(100); {
			case n == 0:
				addPool()
			case n == 1 && len(w.up) > 0:
				w.kill(w.up[w.r.IntN(len(w.up))])
			case n < 12 && len(w.jobs) > 0:
				if j := w.jobs[max(0, len(w.jobs)-1-w.r.IntN(10))]; j.Waits() {
					j.isOver = true
					w.obey(j.from, j.from.machine.Remove(w.now, &j.Job))
				}
			case n < 40:
				w.run(1 + time.Duration(even(w.r)*float64(unit)/8))
			default:
				w.submit(w.nodes[w.r.IntN(len(w.nodes))], fmt.Sprint(w.r.IntN(2)), time.Duration(even(w.r)*float64(unit)))
			}
			for _, n := range w.nodes {
				if err := n.machine.Check(); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		}
		w.finish()
	}
}
