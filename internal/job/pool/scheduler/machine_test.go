package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A simulation is a minimal pool that a machine drives. It checks the invariants.
type simulation struct {
	m       *Machine
	now     time.Time
	rules   *Rules // The committed ones.
	trial   *Rules
	reloads []Rules // The rules that a reload may bring.
	closed  bool

	jobs     uint64
	open     map[uint64]bool // The jobs that have not ended.
	canceled map[uint64]bool // Those of them that were canceled.
	invited  map[uint64]bool // Those that are waiting callers, and whether they were invited.
	ran      map[uint64]bool // The jobs that have had a worker.
	workers  map[uint64]*process
	lends    bool // Jobs lend their seats.
	log      []any
}

// A process is a worker of a simulation.
type process struct {
	rules                     *Rules
	slot                      int
	ready, stopping, lingers  bool
	retired                   bool
	jobs, unanswered, cleaned []uint64
}

func (w *process) isExtra() bool { return w.slot >= w.rules.Workers }

func newSimulation(r Rules, reloads ...Rules) (*simulation, error) {
	s := &simulation{
		m: New(), now: time.Unix(1e9, 0), rules: &Rules{}, reloads: reloads, workers: map[uint64]*process{},
		open: map[uint64]bool{}, canceled: map[uint64]bool{}, invited: map[uint64]bool{}, ran: map[uint64]bool{},
	}
	err := s.happen(Input{Event: Configured, Rules: &r})
	if err == nil && !r.PerJob {
		err = s.happen(Input{Event: Ready, Worker: 1, Keepable: r.CancelTimeout > 0, Pingable: true})
	}
	return s, err
}

func ownerOf(job uint64) string { return strconv.FormatUint(job%2, 10) }

// inputs returns every event that is possible now. Closed comes last.
func (s *simulation) inputs(maxJobs uint64) []Input {
	in := []Input{{Event: Tick}}
	if s.jobs < maxJobs {
		caller := spread.Caller{ID: identity.UUID{1 + byte(s.jobs%2)}, Owner: ownerOf(s.jobs + 1)}
		in = append(in, Input{Event: Submitted, Job: s.jobs + 1, Caller: caller}, Input{Event: Joined, Job: s.jobs + 1, Caller: caller})
		in = append(in, s.loans(caller)...)
	}
	for _, job := range slices.Sorted(maps.Keys(s.open)) {
		invited, isCaller := s.invited[job]
		if invited {
			in = append(in, Input{Event: Confirmed, Job: job})
		}
		if !s.canceled[job] {
			in = append(in, Input{Event: Canceled, Job: job})
		}
		if !isCaller {
			in = append(in, Input{Event: Killed, Job: job})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.workers)) {
		in = append(in, s.workers[id].inputs(id, s.canceled)...)
	}
	if s.trial != nil {
		in = append(in, Input{Event: Aborted})
	} else {
		for _, r := range s.reloads {
			in = append(in, Input{Event: Configured, Rules: &r})
		}
	}
	if !s.closed {
		in = append(in, Input{Event: Closed})
	}
	return in
}

// loans returns a loan to caller for each job that runs.
func (s *simulation) loans(caller spread.Caller) (in []Input) {
	for _, job := range slices.Sorted(maps.Keys(s.open)) {
		if s.lends && s.ran[job] {
			l := &Loan{Lender: job, Job: s.jobs, IsUrgent: len(s.log)%2 == 0, IsStream: len(s.log)%3 == 0}
			if _, isCaller := s.invited[l.Job]; isCaller {
				l.Job = 0
			}
			in = append(in, Input{Event: Borrowed, Job: s.jobs + 1, Caller: caller, Loan: l})
		}
	}
	return in
}

func (w *process) inputs(id uint64, canceled map[uint64]bool) []Input {
	in := []Input{{Event: Exited, Worker: id, Outcome: Failure}}
	switch {
	case w.lingers:
		return in
	case w.stopping:
		in = append(in, Input{Event: Exited, Worker: id, Survivors: true})
	case !w.rules.PerJob:
		in = append(in, Input{Event: Broken, Worker: id})
	}
	switch {
	case w.rules.PerJob:
		return append(in, Input{Event: Unstarted, Worker: id}, Input{Event: Unstored, Worker: id, IsFull: true}, Input{Event: Exited, Worker: id, Outcome: Success})
	case !w.ready:
		return append(in, Input{Event: Ready, Worker: id, Keepable: w.rules.CancelTimeout > 0, Pingable: true})
	case !w.retired:
		in = append(in, Input{Event: Retired, Worker: id})
	}
	if w.rules.PingInterval > 0 {
		in = append(in, Input{Event: Ponged, Worker: id})
	}
	for _, job := range w.unanswered { // Also if it was told to stop: scenario J-10.
		other := Input{Event: Answered, Worker: id, Job: job, Outcome: Failure, Dirty: canceled[job]}
		in = append(in, Input{Event: Answered, Worker: id, Job: job, Outcome: Success}, other)
		if canceled[job] && w.rules.Concurrency > 1 {
			other.Settling = true
			in = append(in, other, Input{Event: Answered, Worker: id, Job: job, Interrupted: true}, Input{Event: Retired, Worker: id, Job: job})
		}
	}
	return in
}

// happen applies in to the simulation, gives it to the machine, and checks the orders.
func (s *simulation) happen(in Input) error {
	w := s.workers[in.Worker]
	switch in.Event {
	case Tick:
		if at := s.m.Wake(); !at.IsZero() {
			s.now = at
		}
	case Submitted, Joined, Borrowed:
		s.jobs++
		s.open[in.Job] = true
		if in.Event != Submitted {
			s.invited[in.Job] = false
		}
	case Canceled, Killed:
		s.canceled[in.Job] = true
	case Ready:
		w.ready = true
	case Retired:
		w.retired = true
	case Answered:
		if !in.Dirty {
			w.unanswered = slices.DeleteFunc(w.unanswered, func(id uint64) bool { return id == in.Job })
			if !w.stopping {
				w.cleaned = append(w.cleaned, in.Job)
			}
		}
	case Exited, Unstarted, Unstored:
		w.lingers = true
		if !in.Survivors {
			delete(s.workers, in.Worker)
		}
	case Configured:
		s.trial = in.Rules
	case Closed:
		s.closed = true
	default:
	}
	s.log = append(s.log, in)
	for _, o := range s.m.Step(s.now, in) {
		s.log = append(s.log, o)
		if wrong := s.execute(o, in); wrong != "" {
			return s.errorf("%s", wrong)
		}
	}
	return s.check()
}

func (s *simulation) errorf(format string, args ...any) error {
	var story strings.Builder
	for _, step := range s.log {
		fmt.Fprintf(&story, "\n%T%+v", step, step)
	}
	return fmt.Errorf("%s, with %+v, after:%s", fmt.Sprintf(format, args...), *s.rules, story.String())
}

// execute carries out an order, and returns what is wrong with it.
func (s *simulation) execute(o Order, in Input) (wrong string) {
	w := s.workers[o.Worker]
	invited, isCaller := s.invited[o.Job]
	if isCaller && o.Action != End && (o.Action != Invite || invited) {
		return "the order is not for a waiting caller"
	}
	switch o.Action {
	case Invite:
		s.invited[o.Job] = true
		if !isCaller {
			return "only callers are invited"
		}
	case Start:
		return s.start(o)
	case Run:
		return s.run(w, o.Job)
	case Kill:
		if w == nil || !slices.ContainsFunc(w.jobs, func(id uint64) bool { return s.canceled[id] }) {
			return "the worker has no canceled job"
		}
	case Ask, Stop, Ping:
		if w == nil || w.stopping || o.Job != 0 && (!slices.Contains(w.jobs, o.Job) || !s.canceled[o.Job]) {
			return "the worker is stopping, or has no such canceled job"
		}
		isVoluntary := o.Cause == Failing || o.Cause == Recycled || o.Cause == Idle || o.Cause == Outdated || o.Cause == Damaged && w.rules.Concurrency == 1
		w.stopping = o.Action == Stop
		if isVoluntary && len(w.jobs) > 0 {
			return "the worker must finish its jobs first"
		}
	case End:
		return s.end(o, in)
	case Commit, Rollback:
		if s.trial == nil {
			return "no rules are on trial"
		}
		if o.Action == Commit {
			s.rules = s.trial
		}
		s.trial = nil
	default:
	}
	return ""
}

func (s *simulation) start(o Order) (wrong string) {
	w := &process{rules: s.rules, slot: o.Slot, ready: o.Job != 0}
	if o.Trial {
		w.rules = s.trial
	}
	if s.workers[o.Worker] != nil || s.closed || (o.Job != 0) != w.rules.PerJob {
		return "this worker must not start"
	}
	further := 0
	for _, other := range s.workers {
		if other.isExtra() {
			further++
		}
	}
	if w.isExtra() && (!s.lends || further >= w.rules.Further) {
		return "too many further workers"
	}
	for _, other := range s.workers {
		a, b := w.rules.Variables, other.rules.Variables
		if other.slot == w.slot && (other.rules == w.rules || a != nil || b != nil || w.rules.PerJob) {
			return "two live workers share a slot"
		}
		if a != nil && b != nil && a[w.slot] == b[other.slot] {
			return "two live workers share a device"
		}
	}
	s.workers[o.Worker] = w
	if o.Job != 0 {
		return s.run(w, o.Job)
	}
	return ""
}

func (s *simulation) run(w *process, job uint64) (wrong string) {
	switch {
	case w == nil || !w.ready || w.stopping || w.retired || w.rules != s.rules || len(w.jobs) >= w.rules.Concurrency:
		return "this worker must not get a job"
	case !s.open[job] || s.canceled[job] || s.ran[job]:
		return "this job must not run"
	}
	s.ran[job] = true
	w.jobs = append(w.jobs, job)
	w.unanswered = append(w.unanswered, job)
	return ""
}

func (s *simulation) end(o Order, in Input) (wrong string) {
	invited, isCaller := s.invited[o.Job]
	switch {
	case !s.open[o.Job]:
		return "the job has ended before"
	case o.Reason == Done && (s.canceled[o.Job] || isCaller && !invited && !s.lends):
		return "the job cannot be done"
	case o.Reason == Refused && in.Event == Configured:
		return "a reload has lost a waiting job"
	}
	for _, w := range s.workers {
		if i := slices.Index(w.jobs, o.Job); i >= 0 {
			w.jobs = slices.Delete(w.jobs, i, i+1)
			if !w.lingers && !slices.Contains(w.cleaned, o.Job) {
				return "the job ends while something of it may still run"
			}
		}
	}
	delete(s.open, o.Job)
	delete(s.canceled, o.Job)
	delete(s.invited, o.Job)
	return ""
}

// check checks the limits of the rules.
func (s *simulation) check() error {
	r, running := s.rules, map[string]int{}
	for _, w := range s.workers {
		for _, job := range w.jobs {
			running[ownerOf(job)]++
		}
	}
	if limit := r.Policy.Workers; limit > 0 && !s.lends && max(running["0"], running["1"]) > limit {
		return s.errorf("owners run %v jobs", running)
	}
	if n := s.m.Stats().Queued; len(s.reloads) == 0 && n > r.Queue+r.Workers*r.Concurrency {
		return s.errorf("%d jobs wait", n)
	}
	return nil
}

// settle checks that every job ends if workers behave well from now on, and that closing leaves nothing.
func (s *simulation) settle() error {
	for steps := 0; len(s.open) > 0 || s.trial != nil; steps++ {
		if steps > 1000 {
			return s.errorf("the jobs %v never end", s.open)
		}
		next := Input{Event: Tick}
		for _, in := range s.inputs(0) {
			w := s.workers[in.Worker]
			_, isCaller := s.invited[in.Job]
			if in.Event == Ready || in.Event == Answered && in.Outcome == Success || in.Event == Canceled && isCaller ||
				in.Event == Exited && !in.Survivors && (w.stopping || w.lingers || w.rules.PerJob) {
				next = in
			}
		}
		if err := s.happen(next); err != nil {
			return err
		}
	}
	if len(s.m.lending.loans) > 0 || slices.ContainsFunc(s.m.workers, func(w *worker) bool { return w.reservedPlaces != 0 }) {
		return s.errorf("a loan or its hold is left")
	}
	if err := s.happen(Input{Event: Closed}); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(s.workers)) {
		if w := s.workers[id]; !w.stopping && !w.lingers {
			return s.errorf("worker %d lives on in a closed pool", id)
		}
		if err := s.happen(Input{Event: Exited, Worker: id}); err != nil {
			return err
		}
	}
	if len(s.workers)+len(s.m.workers)+s.m.queue.Len() > 0 {
		return s.errorf("workers are left: %v", s.workers)
	}
	return nil
}

func drawRules(t *rapid.T, perJob bool, policy spread.Policy) Rules {
	seconds := func(name string) time.Duration {
		return time.Duration(rapid.IntRange(0, 2).Draw(t, name)) * time.Second
	}
	r := Rules{Workers: rapid.IntRange(1, 3).Draw(t, "workers"), Concurrency: 1, Queue: rapid.IntRange(0, 3).Draw(t, "queue"), PerJob: perJob, Policy: policy}
	if rapid.Bool().Draw(t, "has variables") {
		r.Variables = rapid.Permutation([]string{"a", "b", "c", "d"}).Draw(t, "variables")[:r.Workers]
	} else {
		r.Further = rapid.IntRange(0, 4).Draw(t, "further")
	}
	if perJob {
		return r
	}
	r.MaxJobs, r.IdleTimeout = rapid.IntRange(0, 3).Draw(t, "jobs"), seconds("idle")
	r.PingInterval = 3 * seconds("ping")
	r.PingTimeout = time.Minute
	r.PingBusy = rapid.Bool().Draw(t, "busy")
	if r.CancelTimeout = seconds("cancel"); r.CancelTimeout > 0 {
		r.Concurrency, r.DrainTimeout = rapid.IntRange(1, 3).Draw(t, "concurrency"), seconds("drain")
	}
	return r
}

// Scenarios J-10, J-13, J-21 in random order, with reloads and loans: each job ends once, no stopped worker gets a job,
// and no two live workers share a slot.
func TestMachine_J10_J13_J21_randomInterleavings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var policy spread.Policy
		if rapid.Bool().Draw(t, "has a policy") {
			policy = spread.Policy{Fair: rapid.Bool().Draw(t, "fair"), Workers: rapid.IntRange(0, 2).Draw(t, "workers"), Queue: rapid.IntRange(-1, 2).Draw(t, "queue")}
		}
		perJob := rapid.IntRange(0, 3).Draw(t, "per job") == 3
		rules := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Rules { return drawRules(t, perJob, policy) }), 1, 3).Draw(t, "rules")
		s, err := newSimulation(rules[0], rules[1:]...)
		s.lends = rapid.Bool().Draw(t, "lends")
		for steps := rapid.IntRange(0, 300).Draw(t, "steps"); steps > 0 && err == nil; steps-- {
			all := s.inputs(1000)
			if !s.closed && rapid.IntRange(0, 50).Draw(t, "close") < 50 {
				all = all[:len(all)-1]
			}
			err = s.happen(all[rapid.IntRange(0, 1<<16).Draw(t, "input")%len(all)])
		}
		if err == nil {
			err = s.settle()
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

// The same for two jobs, in every possible order of the first events.
func TestLongMachine_J10_J13_J21_allInterleavings(t *testing.T) {
	testkit.Long(t)
	depth := 4
	if testing.Short() {
		depth = 3
	}
	for name, r := range map[string]Rules{
		"replace":    {Workers: 2, Concurrency: 1, Queue: 1, MaxJobs: 2},
		"keep":       {Workers: 1, Concurrency: 1, Queue: 1, CancelTimeout: time.Second, Variables: []string{"a"}},
		"concurrent": {Workers: 1, Concurrency: 2, Queue: 1, CancelTimeout: time.Second, DrainTimeout: time.Second},
		"per job":    {Workers: 2, Concurrency: 1, Queue: 1, PerJob: true},
	} {
		t.Run(name, func(t *testing.T) {
			var explore func(path []Input)
			explore = func(path []Input) {
				s, err := newSimulation(r, r)
				for _, in := range path {
					if in.Rules != nil {
						in.Rules = new(r)
					}
					if err == nil {
						err = s.happen(in)
					}
				}
				next := s.inputs(2)
				if err == nil {
					err = s.settle()
				}
				if err != nil {
					t.Fatal(err)
				}
				for i := 0; len(path) < depth && i < len(next); i++ {
					explore(append(slices.Clip(path), next[i]))
				}
			}
			explore(nil)
		})
	}
}
