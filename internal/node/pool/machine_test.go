package pool

import (
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/spread"
)

// The machine is pure: it has no clock, no lock and no I/O.
func TestMachine_isPure(t *testing.T) {
	f, err := parser.ParseFile(token.NewFileSet(), "machine.go", nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range f.Imports {
		if path, _ := strconv.Unquote(i.Path.Value); path != "slices" && path != "time" && !strings.HasSuffix(path, "/spread") {
			t.Errorf("machine.go imports %s", path)
		}
	}
}

// A simulation is a minimal pool that a machine drives. It checks what must always hold.
type simulation struct {
	m       *machine
	now     time.Time
	jobs    uint64
	open    map[uint64]bool       // jobs that have not ended
	gaveUp  map[uint64]bool       // of these, canceled ones
	called  map[uint64]bool       // of these, callers in line; whether they were called
	workers map[uint64]*simulated // not gone
	ended   map[uint64]reason
	log     []string
}

// A simulated is a worker of a simulation.
type simulated struct {
	ready, stopping bool
	job             uint64 // that it was given; 0: none
	jobs            int    // so many so far
}

func newSimulation(r rules) *simulation {
	p := &simulation{m: &machine{rules: r}, now: time.Unix(1e9, 0), open: map[uint64]bool{}, gaveUp: map[uint64]bool{}, called: map[uint64]bool{}, workers: map[uint64]*simulated{}, ended: map[uint64]reason{}}
	return p
}

// do gives the machine an input and checks its orders.
func (p *simulation) do(in input) error {
	p.log = append(p.log, fmt.Sprintf("%+v", in))
	for _, o := range p.m.step(p.now, in) {
		p.log = append(p.log, fmt.Sprintf("    %+v", o))
		if err := p.execute(o); err != nil {
			return fmt.Errorf("%w\n%s", err, p.story())
		}
	}
	useful, running := 0, make(map[string]int)
	for _, w := range p.workers {
		if !w.stopping {
			useful++
		}
		if p.open[w.job] {
			running[ownerOfJob(w.job)]++
		}
	}
	switch r, limit := p.m.rules, p.m.queue.Policy.Workers; {
	case limit > 0 && max(running["0"], running["1"]) > limit:
		return fmt.Errorf("owners run %v jobs, more than %d\n%s", running, limit, p.story())
	case useful > r.workers || len(p.workers) > r.workers+r.dying:
		return fmt.Errorf("%d workers, %d of use; the rules are %+v\n%s", len(p.workers), useful, r, p.story())
	case p.m.queue.Waiting() > r.queue+p.m.free(): // A worker that is free while jobs wait is held.
		return fmt.Errorf("%d jobs wait, more than %d, and %d workers are held\n%s", p.m.queue.Waiting(), r.queue, p.m.free(), p.story())
	}
	return nil
}

func (p *simulation) story() string {
	s := ""
	for _, l := range p.log {
		s += l + "\n"
	}
	return s
}

func (p *simulation) execute(o order) error {
	w := p.workers[o.worker]
	called, isLine := p.called[o.job]
	if isLine && (o.act != call || called) && o.act != end {
		return fmt.Errorf("%+v: of a caller in line", o)
	}
	switch o.act {
	case call:
		if !isLine {
			return fmt.Errorf("%+v: it is not in line", o)
		}
		p.called[o.job] = true
	case start:
		if w != nil || p.m.closed {
			return fmt.Errorf("%+v: it exists, or the pool is closed", o)
		}
		w = &simulated{job: o.job, ready: o.job != 0}
		p.workers[o.worker] = w
		if (o.job != 0) != p.m.rules.once || o.job != 0 && !p.open[o.job] {
			return fmt.Errorf("%+v: wrong job", o)
		}
	case run:
		if w == nil || !w.ready || w.stopping || w.job != 0 || !p.open[o.job] || p.gaveUp[o.job] {
			return fmt.Errorf("%+v: worker %+v must not get it", o, w)
		}
		w.job = o.job
		w.jobs++
	case kill:
		if w == nil || !w.stopping && !p.gaveUp[w.job] {
			return fmt.Errorf("%+v: worker %+v has no canceled job", o, w)
		}
	case ask, stop:
		if w == nil || w.stopping || o.job != 0 && o.job != w.job {
			return fmt.Errorf("%+v: worker %+v", o, w)
		}
		w.stopping = o.act == stop
	case end:
		if !p.open[o.job] {
			return fmt.Errorf("%+v: it has ended, or never was", o)
		}
		if p.gaveUp[o.job] && o.why == done || isLine && o.why == done && !called {
			return fmt.Errorf("%+v, though it is canceled", o)
		}
		delete(p.open, o.job)
		delete(p.gaveUp, o.job)
		delete(p.called, o.job)
		p.ended[o.job] = o.why
	}
	return nil
}

func ownerOfJob(job uint64) string { return strconv.FormatUint(job%2, 10) }

// inputs returns every event that is possible now.
func (p *simulation) inputs(maxJobs uint64) []input {
	in := []input{{event: tick}}
	if p.jobs < maxJobs {
		caller := spread.Caller{ID: identity.UUID{1 + byte(p.jobs%2)}, Owner: ownerOfJob(p.jobs + 1)}
		in = append(in, input{event: submitted, job: p.jobs + 1, caller: caller}, input{event: joined, job: p.jobs + 1, caller: caller, ask: spread.Ask{Lines: 1}})
	}
	for _, line := range slices.Sorted(maps.Keys(p.called)) {
		if p.called[line] {
			in = append(in, input{event: confirmed, job: line})
		}
	}
	for _, job := range slices.Sorted(maps.Keys(p.open)) {
		if !p.gaveUp[job] {
			in = append(in, input{event: canceled, job: job})
		}
		if _, isLine := p.called[job]; !isLine {
			in = append(in, input{event: killed, job: job})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.workers)) {
		w := p.workers[id]
		in = append(in, input{event: gone, worker: id})
		if p.m.rules.once {
			in = append(in, input{event: unstarted, worker: id})
		}
		if !w.ready {
			in = append(in, input{event: ready, worker: id})
		}
		if w.job != 0 && !p.m.rules.once { // Also when it was told to stop: J-10.
			in = append(in, input{event: answered, worker: id, job: w.job})
		}
		if !w.stopping {
			in = append(in, input{event: broken, worker: id})
		}
	}
	if !p.m.closed {
		in = append(in, input{event: closing})
	}
	return in
}

// happen applies in to the simulation, then gives it to the machine.
func (p *simulation) happen(in input) error {
	switch in.event {
	case broken, closing, confirmed: // They change nothing but the machine.
	case tick:
		if at := p.m.wake(); !at.IsZero() {
			p.now = at
		}
	case submitted, joined:
		p.jobs++
		p.open[in.job] = true
		if in.event == joined {
			p.called[in.job] = false
		}
	case canceled, killed:
		p.gaveUp[in.job] = true
	case ready:
		p.workers[in.worker].ready = true
	case answered:
		p.workers[in.worker].job = 0
	case gone, unstarted:
		delete(p.workers, in.worker)
	}
	return p.do(in)
}

// settle lets all jobs and workers end, and checks that they do.
func (p *simulation) settle() error {
	if err := p.happen(input{event: closing}); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(p.workers)) {
		if !p.workers[id].stopping {
			return fmt.Errorf("worker %d lives on in a closed pool\n%s", id, p.story())
		}
		if err := p.happen(input{event: gone, worker: id}); err != nil {
			return err
		}
	}
	if len(p.open)+len(p.workers)+len(p.m.members)+p.m.queue.Waiting() > 0 {
		return fmt.Errorf("left: jobs %v, workers %v\n%s", p.open, p.workers, p.story())
	}
	return nil
}

func rulesFor(n int) rules {
	r := rules{workers: 1 + n%3, dying: 1 + n/3%2, queue: n / 6 % 3}
	switch n / 18 {
	case 1:
		r.keep = time.Second
	case 2:
		r.jobs = 2
	case 3:
		r.once = true
	}
	return r
}

// Scenarios J-10, J-13, J-21 in random order: each job ends once, and no stopped worker
// gets a job.
func TestMachine_J10_J13_J21_randomInterleavings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newSimulation(rulesFor(rapid.IntRange(0, 71).Draw(t, "rules")))
		if rapid.Bool().Draw(t, "has a policy") {
			p.m.queue.Policy = spread.Policy{Fair: rapid.Bool().Draw(t, "fair"), Workers: rapid.IntRange(0, 2).Draw(t, "workers"), Queue: rapid.IntRange(-1, 2).Draw(t, "queue")}
		}
		if err := p.happen(input{event: tick}); err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			all := p.inputs(1000)
			if len(all) > 1 && all[len(all)-1].event == closing && rapid.IntRange(0, 50).Draw(t, "close") > 0 {
				all = all[:len(all)-1]
			}
			if err := p.happen(rapid.SampledFrom(all).Draw(t, "input")); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.settle(); err != nil {
			t.Fatal(err)
		}
	})
}

// clone returns an independent copy.
func (p *simulation) clone() *simulation {
	c, m := *p, *p.m
	c.m = &m
	m.members, m.queue, m.orders = nil, m.queue.Clone(), nil
	for _, w := range p.m.members {
		w := *w
		m.members = append(m.members, &w)
	}
	c.open, c.gaveUp, c.called, c.ended = maps.Clone(p.open), maps.Clone(p.gaveUp), maps.Clone(p.called), maps.Clone(p.ended)
	c.workers = map[uint64]*simulated{}
	for id, w := range p.workers {
		w := *w
		c.workers[id] = &w
	}
	c.log = slices.Clone(p.log)
	return &c
}

// key is equal for states with the same future.
func (p *simulation) key() string {
	m := *p.m
	members := make([]member, 0, len(m.members))
	for _, w := range m.members {
		members = append(members, *w)
	}
	m.members, m.orders = nil, nil
	return fmt.Sprint(m, members, p.open, p.gaveUp, p.called, slices.Sorted(maps.Keys(p.workers)), p.jobs)
}

// The same for three jobs, in every possible order of events.
func TestMachine_J10_J13_J21_allInterleavings(t *testing.T) {
	for n := range 4 {
		r := rulesFor(n*18 + 6 + 1) // Two workers, one dying, one waiting.
		t.Run(fmt.Sprintf("%+v", r), func(t *testing.T) {
			first := newSimulation(r)
			if err := first.happen(input{event: tick}); err != nil {
				t.Fatal(err)
			}
			seen := map[string]bool{}
			states := []*simulation{first}
			for range 6 {
				var next []*simulation
				for _, p := range states {
					for _, in := range p.inputs(3) {
						c := p.clone()
						if err := c.happen(in); err != nil {
							t.Fatal(err)
						}
						if k := c.key(); !seen[k] {
							seen[k] = true
							next = append(next, c)
							if err := c.clone().settle(); err != nil {
								t.Fatal(err)
							}
						}
					}
				}
				states = next
			}
			t.Logf("%d states", len(seen))
		})
	}
}
