package spread

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A world has pools with a Queue each, and nodes whose jobs look for them, in virtual time. Only the
// decisions are real.
type world struct {
	*testing.T
	now     time.Time
	events  events
	r       *rand.Rand
	pools   []*simPool
	callers []*simCaller
	jobs    []*simJob
	oldest  int // Of the jobs that wait.
	lastID  uint64
	sent    int // Messages.
	wasted  int // How often a worker was idle when one looked, though a job waited.
	looks   int
}

type simPool struct {
	id    identity.UUID
	queue Queue
	free  int
	up    bool
	life  int
	lines map[uint64]*simLine
	jobs  map[uint64]*simJob
}

type simCaller struct {
	id   identity.UUID
	load Load
}

type simJob struct {
	from   *simCaller
	caller identity.UUID // That of from, or an id for this job alone.
	at     time.Time
	length time.Duration
	seeker Seeker
	lines  map[identity.UUID]*simLine
	first  identity.UUID // For which the load counts it before it is used.
	used   *simPool
	waited time.Duration
	runs   int
	lost   bool
}

// A simLine is a place in the line of one pool.
type simLine struct {
	id   uint64
	job  *simJob
	pool *simPool
	last time.Time // When the last message of the context arrives, or has arrived.
}

type event struct {
	at time.Time
	n  uint64
	do func()
}

type events []event

func (h events) Len() int { return len(h) }
func (h events) Less(i, j int) bool {
	return h[i].at.Before(h[j].at) || h[i].at.Equal(h[j].at) && h[i].n < h[j].n
}
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)   { *h = append(*h, x.(event)) }
func (h *events) Pop() any     { o := *h; e := o[len(o)-1]; *h = o[:len(o)-1]; return e }

func (w *world) after(d time.Duration, do func()) {
	w.lastID++
	heap.Push(&w.events, event{w.now.Add(d), w.lastID, do})
}

// send delivers a message to another node.
func (w *world) send(do func()) {
	w.sent++
	w.after(w.delay(), do)
}

// sendOn is send for the messages of a context, which keep their order.
func (w *world) sendOn(l *simLine, do func()) {
	w.sent++
	l.last = l.last.Add(1)
	if at := w.now.Add(w.delay()); at.After(l.last) {
		l.last = at
	}
	w.after(l.last.Sub(w.now), do)
}

func (w *world) newID() (id identity.UUID) {
	binary.BigEndian.PutUint64(id[:], w.r.Uint64())
	return id
}

func (w *world) delay() time.Duration { return time.Duration(150+w.r.IntN(200)) * time.Microsecond }

// known returns the pools that are up, in random order.
func (w *world) known() (ids []identity.UUID) {
	for _, i := range w.r.Perm(len(w.pools)) {
		if w.pools[i].up {
			ids = append(ids, w.pools[i].id)
		}
	}
	return ids
}

func (w *world) pool(id identity.UUID) *simPool {
	return w.pools[slices.IndexFunc(w.pools, func(p *simPool) bool { return p.id == id })]
}

// arrive lets a job look for a pool.
func (w *world) arrive(j *simJob) {
	w.jobs = append(w.jobs, j)
	if j.caller = j.from.id; len(w.jobs)%2 == 0 {
		j.caller = w.newID()
	}
	ids := w.known()
	actors := make([]identity.ActorID, len(ids))
	for i, id := range ids {
		actors[i].UUID = id
	}
	i := j.from.load.Pick(w.now, actors, func(identity.ActorID) bool { return false })
	ids[0], ids[i] = ids[i], ids[0]
	j.first = ids[0]
	j.from.load.Begin(w.now, j.first)
	w.obey(j, j.seeker.SetActors(ids))
}

func (w *world) obey(j *simJob, orders []Order) {
	for _, o := range slices.Clone(orders) {
		switch o.Act {
		case Join:
			w.lastID++
			l := &simLine{id: w.lastID, job: j, pool: w.pool(o.Actor)}
			j.lines[o.Actor] = l
			a := Ask{Lines: j.seeker.Lines(), Waited: w.now.Sub(j.at), Single: j.caller != j.from.id}
			w.sendOn(l, func() { w.stand(l, a) })
		case Leave:
			w.leave(j.lines[o.Actor])
		case Use:
			for _, p := range w.pools {
				if l := j.lines[p.id]; l != nil && p.id != o.Actor {
					w.leave(l)
				}
			}
			if j.first != o.Actor {
				j.from.load.End(w.now, j.first, minJobTime)
				j.from.load.Begin(w.now, o.Actor)
				j.first = o.Actor
			}
			p := w.pool(o.Actor)
			j.used = p
			life := p.life
			if l := j.lines[o.Actor]; l != nil && j.caller == j.from.id {
				w.sendOn(l, func() {
					if p.queue.Confirm(l.id) {
						w.dispatch(p)
					}
				})
			}
			w.send(func() { w.submit(p, j, life) })
		case Fail:
			j.lost = true
		}
	}
}

func (w *world) leave(l *simLine) {
	delete(l.job.lines, l.pool.id)
	w.sendOn(l, func() {
		l.pool.queue.Remove(l.id)
		delete(l.pool.lines, l.id)
		w.dispatch(l.pool)
	})
}

// tell tells a job what a pool says, unless it has left the line.
func (w *world) tell(l *simLine, a Answer) {
	w.send(func() {
		if l.job.lines[l.pool.id] == l && l.job.used == nil {
			if a == Full || a == Gone {
				delete(l.job.lines, l.pool.id)
			}
			w.obey(l.job, l.job.seeker.Receive(l.pool.id, a))
		}
	})
}

func (w *world) stand(l *simLine, a Ask) {
	if !l.pool.up {
		w.tell(l, Gone)
		return
	}
	l.pool.lines[l.id] = l
	l.pool.queue.Join(w.now, l.id, Caller{ID: l.job.caller}, a)
	calls := w.dispatch(l.pool)
	switch {
	case l.pool.queue.Refuse(l.id, 64):
		delete(l.pool.lines, l.id)
		w.tell(l, Full)
	case !slices.Contains(calls, l.id):
		w.tell(l, Waits)
	}
}

func (w *world) submit(p *simPool, j *simJob, life int) {
	if !p.up || p.life != life {
		w.send(func() { // Nobody listens, nothing has run.
			j.used = nil
			delete(j.lines, p.id)
			w.obey(j, j.seeker.Receive(p.id, Gone))
		})
		return
	}
	w.lastID++
	id := w.lastID
	p.jobs[id] = j
	p.queue.Add(w.now, id, Caller{ID: j.caller})
	w.dispatch(p)
}

// dispatch does what the queue says.
func (w *world) dispatch(p *simPool) (called []uint64) {
	for {
		id, call, ok := p.queue.Next(w.now, p.free, 4)
		if !ok {
			return called
		}
		if call {
			called = append(called, id)
			w.tell(p.lines[id], Called)
			continue
		}
		j, life := p.jobs[id], p.life
		p.free--
		j.runs++
		j.waited = w.now.Sub(j.at)
		w.after(j.length, func() {
			if p.life != life {
				return
			}
			p.free++
			p.queue.Took(j.length)
			w.dispatch(p)
			w.send(func() { j.from.load.End(w.now, p.id, j.length) })
		})
	}
}

// look counts the moments in which a worker is idle while a job has waited for a while.
func (w *world) look() {
	for w.oldest < len(w.jobs) && (w.jobs[w.oldest].runs > 0 || w.jobs[w.oldest].lost) {
		w.oldest++
	}
	w.looks++
	for _, j := range w.jobs[w.oldest:] {
		if j.runs == 0 && !j.lost && w.now.Sub(j.at) > 5*time.Millisecond {
			if slices.ContainsFunc(w.pools, func(p *simPool) bool { return p.up && p.free > 0 && p.queue.held() < p.free }) {
				w.wasted++
			}
			return
		}
	}
}

// held counts the callers that were called and have not answered.
func (q *Queue) held() (n int) {
	for _, p := range q.places {
		if !p.called.IsZero() {
			n++
		}
	}
	return n
}

// die ends a pool, and starts another one on the same node some time later.
func (w *world) die(p *simPool) {
	p.up, p.life = false, p.life+1
	for _, id := range slices.Sorted(maps.Keys(p.lines)) {
		l := p.lines[id]
		w.after(500*time.Millisecond, func() { w.tell(l, Gone) })
	}
	p.lines, p.jobs = make(map[uint64]*simLine), make(map[uint64]*simJob)
	w.after(10*time.Second, func() {
		p.up, p.free, p.queue, p.id = true, 4, Queue{}, w.newID()
		for _, j := range w.jobs[w.oldest:] { // All that wait are told.
			if j.runs == 0 && !j.lost && j.used == nil {
				w.obey(j, j.seeker.SetActors(w.known()))
			}
		}
	})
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
		start := j.at
		if free[i].After(start) {
			start = free[i]
		}
		free[i] = start.Add(j.length)
		waits = append(waits, start.Sub(j.at))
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

// Jobs of every kind wait hardly longer than they would in one queue for all workers, and no worker
// is idle while one waits.
func TestSpread_isLikeOneQueue(t *testing.T) {
	even := func(r *rand.Rand) float64 { return r.ExpFloat64() }
	uneven := func(r *rand.Rand) float64 { // Pareto, from 0.26 to 264, with a mean of 1.
		u := r.Float64() * (1 - math.Pow(1e-3, 1.3))
		return 0.26 * math.Pow(1-u, -1/1.3)
	}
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
			w := &world{T: t, now: time.Unix(1e9, 0), r: rand.New(rand.NewPCG(7, 11))}
			for range s.pools {
				w.pools = append(w.pools, &simPool{id: w.newID(), free: 4, up: true, lines: make(map[uint64]*simLine), jobs: make(map[uint64]*simJob)})
			}
			for range s.callers {
				w.callers = append(w.callers, &simCaller{id: w.newID()})
			}
			gap := float64(s.unit) * float64(s.burst) / (s.load * float64(4*s.pools))
			left := 6000
			var arrive func()
			arrive = func() {
				for range s.burst {
					w.arrive(&simJob{from: w.callers[w.r.IntN(s.callers)], at: w.now, length: time.Duration(s.length(w.r) * float64(s.unit)), lines: make(map[identity.UUID]*simLine)})
				}
				w.look()
				if s.dies && left%1000 == 0 {
					w.die(w.pools[w.r.IntN(s.pools)])
				}
				if left -= s.burst; left > 0 {
					d := gap
					if s.burst == 1 {
						d *= w.r.ExpFloat64()
					}
					w.after(time.Duration(d), arrive)
				}
			}
			arrive()
			for len(w.events) > 0 {
				e := heap.Pop(&w.events).(event)
				w.now = e.at
				e.do()
			}
			var waits []time.Duration
			for _, j := range w.jobs {
				if j.runs != 1 {
					t.Fatalf("a job has run %d times; it was refused: %v", j.runs, j.lost)
				}
				waits = append(waits, j.waited)
			}
			mean, p99 := summary(waits)
			bestMean, best := summary(central(w.jobs, 4*s.pools))
			told := fmt.Sprintf("waits: mean %v, p99 %v; in one queue %v, %v; %.1f messages a job; idle in %d of %d looks",
				mean, p99, bestMean, best, float64(w.sent)/float64(len(w.jobs)), w.wasted, w.looks)
			t.Log(told)
			if p99 > best*3/2+s.more || w.wasted > w.looks/200 && s.pools <= MaxLines && s.unit > shortJob {
				t.Error(told)
			}
		})
	}
}
