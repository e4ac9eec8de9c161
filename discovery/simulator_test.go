package discovery

import (
	"bufio"
	"flag"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var (
	simSeed = flag.Uint64("seed", 0, "run this seed of the simulator only, and log what happens")
	simFrom = flag.Uint64("from", 0, "run the seeds of the simulator above this one")
)

// simCorpus lists seeds that always run, because they have found a bug or are rare in catching a mutant.
const simCorpus = "testdata/seeds.txt"

// The numbers of seeds. A seed takes about 10 ms of processor time.
const (
	simQuick    = 20     // in the ordinary test
	simLong     = 500    // in the long trial
	simProgress = 10_000 // between two lines in the log
)

// TestSimulator_invariantsHold_I1_I12 runs the cores against all faults of planFaults. -seed replays one
// simulation. After a change of the core, run many more: make test-long TIMES=40.
func TestSimulator_invariantsHold_I1_I12(t *testing.T) {
	if *simSeed != 0 {
		w := newSimVerbose(*simSeed, t.Logf)
		if failure := w.run(); failure != "" {
			t.Errorf("seed %d: %s", *simSeed, failure)
		}
		return
	}
	simulate(t, corpus(t), *simFrom, simQuick)
}

func TestLongSimulator_invariantsHold(t *testing.T) {
	simulate(t, corpus(t), *simFrom, simLong*testkit.Long(t))
}

// simulate runs the known seeds, and count others above from.
func simulate(t *testing.T, known []uint64, from uint64, count int) {
	const replay = "-run TestSimulator_invariantsHold -seed"
	for _, seed := range known {
		if failure := newSim(seed).run(); failure != "" {
			t.Errorf("seed %d of the corpus: %s (%s %d)", seed, failure, replay, seed)
		}
	}
	last := from + uint64(count)
	start := time.Now()
	var seed atomic.Uint64
	seed.Store(from)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !t.Failed() {
				s := seed.Add(1)
				if s > last {
					return
				}
				if s%simProgress == 0 {
					t.Logf("%d seeds, %v", s, time.Since(start).Round(time.Second))
				}
				if failure := newSim(s).run(); failure != "" {
					t.Errorf("seed %d: %s (%s %d)", s, failure, replay, s)
				}
			}
		})
	}
	wg.Wait()
	ran := seed.Load() - from - uint64(runtime.GOMAXPROCS(0))
	t.Logf("%d seeds in %v, %.0f a second", ran, time.Since(start).Round(time.Millisecond), float64(ran)/time.Since(start).Seconds())
}

func corpus(t *testing.T) []uint64 {
	t.Helper()
	f, err := os.Open(simCorpus)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var seeds []uint64
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		number, _, _ := strings.Cut(lines.Text(), " ")
		seed, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", simCorpus, err)
		}
		seeds = append(seeds, seed)
	}
	return seeds
}

func newSimVerbose(seed uint64, log func(string, ...any)) *simWorld {
	w := newSim(seed)
	w.verbose = log
	return w
}

func TestSimulator_sameSeedSameRun(t *testing.T) { runTwice(t, 2) }

func TestLongSimulator_sameSeedSameRun(t *testing.T) { runTwice(t, 20*testkit.Long(t)) }

// runTwice checks that a second simulation of each seed does the same as the first.
func runTwice(t *testing.T, seeds int) {
	for seed := range uint64(seeds) {
		seed += seed % 2 * simPaced
		a, b := newSim(seed), newSim(seed)
		if x, y := a.run(), b.run(); x != y || a.trace != b.trace || a.steps != b.steps {
			t.Errorf("seed %d: %d steps, trace %x, %q; again %d, %x, %q", seed, a.steps, a.trace, x, b.steps, b.trace, y)
		}
	}
}
