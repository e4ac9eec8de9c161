// Command embeddedgo measures a program that queues its own jobs and does them, for ../embedded.py.
//
//	embeddedgo URL PID RUNS PHASE...
//
// URL is an empty database, and PID the main process of its PostgreSQL. Each line of the output is a figure, a tab and a
// value. This file is compiled with either tandem.go or river.go, so that both systems are measured by the same code.
// $PROFILE begins the names of the files that get profiles of the phases.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	atOnce  = 100 // jobs that work
	callers = 64  // goroutines that queue
)

type echo struct {
	Arg int `json:"arg"`
}

// A bench has the state that the phases share.
type bench struct {
	*system
	runs        int
	database    string       // the id of its main process
	held        sync.RWMutex // Handlers wait while it is locked.
	queued, ran atomic.Int64
	begun       chan time.Time
	usedToQueue time.Duration
}

func main() {
	ctx := context.Background()
	b := &bench{database: os.Args[2], runs: must(strconv.Atoi(os.Args[3])), begun: make(chan time.Time, 1)}
	b.system = start(ctx, os.Args[1], b.handle)
	phases := map[string]func(context.Context){"begin": b.begin, "queue": b.fill, "drain": b.drain, "wait": b.wait, "bulk": b.bulk}
	for _, phase := range os.Args[4:] {
		phases[phase](ctx)
	}
}

// handle is the job. A negative argument asks for the time at which it begins.
func (b *bench) handle(e echo) int {
	if e.Arg < 0 {
		b.begun <- time.Now()
		return e.Arg
	}
	b.held.RLock()
	defer b.held.RUnlock()
	b.ran.Add(1)
	return e.Arg
}

// begin queues one job at a time on an idle system.
func (b *bench) begin(ctx context.Context) {
	var times []time.Duration
	for range min(100, b.runs) {
		began := time.Now()
		b.queue(ctx, echo{-1})
		times = append(times, (<-b.begun).Sub(began))
		time.Sleep(17 * time.Millisecond) // It is no multiple of an interval at which a system polls.
	}
	slices.Sort(times)
	note("ms until the handler begins", times[len(times)/2].Seconds()*1e3)
}

// fill builds a backlog, and holds the handlers back until drain.
func (b *bench) fill(ctx context.Context) {
	b.held.Lock()
	var took time.Duration
	took, b.usedToQueue = b.measure("queuing", func() {
		inParallel(func() bool {
			n := int(b.queued.Add(1))
			if n <= b.runs {
				b.queue(ctx, echo{n})
			}
			return n < b.runs
		})
	})
	note("queued from 64 goroutines/s", float64(b.runs)/took.Seconds())
}

// drain lets the handlers go, and waits until the ends of the backlog are stored.
func (b *bench) drain(ctx context.Context) {
	note("MB of live heap with the backlog", liveHeap())
	took, used := b.measure("ending", func() {
		b.held.Unlock()
		for b.ran.Load() < int64(b.runs) {
			time.Sleep(2 * time.Millisecond)
		}
		b.storeEnds(ctx)
	})
	note("ended from a backlog/s", float64(b.runs)/took.Seconds())
	note("processor ms for a run", (b.usedToQueue+used).Seconds()*1e3/float64(b.runs))
	note("MB of live heap after it", liveHeap())
	note("MB of memory at the peak", float64(usage().Maxrss)/1e3)
}

// wait has all callers queue a job and wait for its result, again and again.
func (b *bench) wait(ctx context.Context) {
	var n atomic.Int64
	began := time.Now()
	inParallel(func() bool {
		b.call(ctx, echo{int(n.Add(1))})
		return time.Since(began) < 3*time.Second && n.Load() < int64(b.runs)
	})
	note("queued and waited for/s", float64(n.Load())/time.Since(began).Seconds())
}

// bulk builds a backlog with one call. It must be the last phase.
func (b *bench) bulk(ctx context.Context) {
	b.held.TryLock() // It is still held if no drain has followed queue.
	jobs := make([]echo, b.runs)
	for i := range jobs {
		jobs[i].Arg = i
	}
	took, _ := b.measure("bulk", func() { b.system.queueAll(ctx, jobs) })
	note("queued in bulk/s", float64(b.runs)/took.Seconds())
}

// inParallel has each caller repeat step until that returns false.
func inParallel(step func() bool) {
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for step() {
			}
		})
	}
	wg.Wait()
}

// measure returns how long work takes, and its processor time with that of the database. It notes its costs for each run.
func (b *bench) measure(phase string, work func()) (took, used time.Duration) {
	defer profile(phase)()
	before, counted := b.processorTime(), counters()
	began := time.Now()
	work()
	took = time.Since(began)
	for i, count := range counters() {
		note(phase+": "+counterNames[i]+" for a run", (count-counted[i])/float64(b.runs))
	}
	return took, b.processorTime() - before
}

var counterNames = [...]string{"allocations", "bytes allocated", "goroutines", "writes"}

// counters returns what this process has done so far. Unlike times, these figures hardly depend on the load.
func counters() [len(counterNames)]float64 {
	m := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(m)
	var other, writes float64
	must(fmt.Sscanf(string(must(os.ReadFile("/proc/self/io"))), "rchar: %f\nwchar: %f\nsyscr: %f\nsyscw: %f", &other, &other, &other, &writes))
	return [...]float64{float64(m[0].Value.Uint64()), float64(m[1].Value.Uint64()), float64(m[2].Value.Uint64()), writes}
}

// profile records a phase until stop is called, if $PROFILE is set. The allocations are those since the start.
func profile(phase string) (stop func()) {
	prefix := os.Getenv("PROFILE")
	if prefix == "" {
		return func() {}
	}
	must(0, pprof.StartCPUProfile(must(os.Create(prefix+phase+".cpu"))))
	return func() {
		pprof.StopCPUProfile()
		runtime.GC()
		must(0, pprof.Lookup("allocs").WriteTo(must(os.Create(prefix+phase+".allocs")), 0))
	}
}

func (b *bench) processorTime() time.Duration {
	u := usage()
	used := time.Duration(u.Utime.Nano() + u.Stime.Nano())
	for _, path := range must(filepath.Glob("/proc/[0-9]*/stat")) {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // The process has ended.
		}
		fields := strings.Fields(string(text[strings.LastIndex(string(text), ")")+1:]))
		if fields[1] == b.database || path == "/proc/"+b.database+"/stat" {
			for _, ticks := range fields[11:15] { // They include the children that have ended.
				used += time.Duration(must(strconv.Atoi(ticks))) * 10 * time.Millisecond
			}
		}
	}
	return used
}

func usage() (u syscall.Rusage) {
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return u
}

func liveHeap() (megabytes float64) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

func note(figure string, value float64) { fmt.Printf("%s\t%g\n", figure, value) }

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
