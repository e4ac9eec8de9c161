package lease

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A database has the row of the shared voter, and all of its earlier contents.
type database struct {
	run     int
	history []storedRow
}

type storedRow struct {
	Row
	run int
}

// newDatabase returns the database of a new cluster.
func newDatabase() *database { return &database{history: []storedRow{{Row: Row{State: []byte{}}}}} }

func (d *database) read(withState bool, clock time.Time, dispatcher Dispatcher) View {
	row := d.history[len(d.history)-1]
	v := View{Row: row.Row, Run: strconv.Itoa(d.run), HasState: row.State != nil && row.run == d.run, Clock: clock, Dispatcher: dispatcher}
	if !withState {
		v.State = nil
	}
	return v
}

func (d *database) write(run string, row Row) bool {
	if run != strconv.Itoa(d.run) || row.Version != d.history[len(d.history)-1].Version+1 {
		return false
	}
	d.history = append(d.history, storedRow{row, d.run})
	return true
}

// failOver begins a new run without the last writes.
func (d *database) failOver(lost int) {
	d.run++
	d.history = d.history[:max(len(d.history)-lost, 1)]
}

// A sharedSimulation runs holders, and copies that share a voter.
type sharedSimulation struct {
	*simulation
	copies     []*simCopy // Those that run.
	started    int
	dispatcher *simCopy // It may be nil, or gone.

	db       *database
	server   machine
	skew     time.Duration // Of the database's clock.
	downTill time.Duration
	// With mixed leases, copies differ in their longest lease. Otherwise failovers lose writes.
	hasMixedLeases bool
	isCalm         bool // The faults have ended.
}

type simCopy struct {
	machine
	host
	start     time.Duration
	suspended time.Duration // Its monotonic clock has missed that much.
	wrong     time.Duration // How far its clock is ahead.
	stepped   time.Duration // The sum of the forward steps of its clock.
	isGone    bool
}

// simCallTimeout is how long a copy waits for the database.
const simCallTimeout = 5 * time.Second

func simulateCopies(seed uint64) (terms int, err error) {
	s := &sharedSimulation{simulation: newSimulation(seed), db: newDatabase()}
	s.deliver = s.request
	s.hasMixedLeases, s.stops = seed%3 == 0, s.IntN(2) == 0
	for range 1 + s.IntN(3) {
		s.addCopy()
	}
	s.addNode(Default, MaxMargin)
	s.addNode([]time.Duration{Min, Default}[s.IntN(2)], 0)
	s.addNode(3*Default, MaxMargin)
	s.fault()
	s.runUntil(simTime)
	s.isCalm, s.loss = true, 0
	s.addCopy()
	s.dispatcher = s.copies[len(s.copies)-1]
	s.runUntil(simTime + 25*time.Second) // No fault lasts longer.
	before := maps.Clone(s.last)
	isUnchanged := func(name string) bool { return s.last[name] == before[name] }
	for s.failure == nil && slices.ContainsFunc(simNames, isUnchanged) {
		s.runUntil(s.now + time.Second)
		if s.now > 2*simTime {
			s.fail("a name gets no new term after the faults")
		}
	}
	return s.terms, s.failure
}

func (s *sharedSimulation) addCopy() {
	c := &simCopy{machine: s.newMachine(), wrong: []time.Duration{0, time.Hour, -time.Hour}[s.IntN(3)]}
	c.start = c.clock(s.now)
	c.host = host{name: strconv.Itoa(s.started), maxLease: Default, random: rand.New(rand.NewPCG(s.Uint64(), 1))}
	if s.hasMixedLeases && s.IntN(2) == 0 {
		c.maxLease *= 3
	}
	s.started++
	s.copies = append(s.copies, c)
	s.poll(c)
}

func (s *sharedSimulation) removeCopy(c *simCopy) {
	c.isGone = true
	s.copies = slices.DeleteFunc(s.copies, func(other *simCopy) bool { return other == c })
}

func (s *sharedSimulation) instant(c *simCopy) instant {
	age := c.clock(s.now) - c.start
	return instant{moment{age - c.suspended, time.Unix(1e9, 0).Add(c.clock(s.now) + c.wrong)}, age + c.stepped}
}

// call lets the database carry out a statement of c, at most once. done learns whether the answer has come in time.
func (s *sharedSimulation) call(c *simCopy, statement func(), done func(isAnswered bool)) {
	isDone := false
	finish := func(isAnswered bool) {
		if !isDone && !c.isGone {
			isDone = true
			done(isAnswered)
		}
	}
	carry := func(from, to *machine, arrive func()) {
		delay := s.upTo(10 * time.Millisecond)
		if !s.isCalm && s.IntN(100) == 0 {
			delay = s.upTo(2 * simCallTimeout)
		}
		if !s.cut[[2]*machine{from, to}] && s.Float64() >= s.loss/20 {
			s.on(to, delay, arrive)
		}
	}
	s.on(&c.machine, simCallTimeout, func() { finish(false) })
	carry(&c.machine, &s.server, func() {
		isUp := s.now >= s.downTill
		if isUp {
			statement()
		}
		carry(&s.server, &c.machine, func() { finish(isUp) })
	})
}

// poll does what [Shared.step] does, again and again.
func (s *sharedSimulation) poll(c *simCopy) {
	again := func() {
		if c.isStopped && c.tenure == nil {
			s.removeCopy(c)
			return
		}
		s.on(&c.machine, c.pause(s.instant(c)), func() { s.poll(c) })
	}
	var view View
	withState := c.wantsState
	s.call(c, func() { view = s.db.read(withState, time.Unix(1e9, 0).Add(s.now+s.skew), s.dispatcherFor(c)) }, func(isAnswered bool) {
		var w *write
		if isAnswered {
			w = c.read(s.instant(c), view)
		}
		if w == nil {
			again()
			return
		}
		isWritten := false
		s.call(c, func() { isWritten = s.db.write(w.run, w.Row) }, func(isAnswered bool) {
			if isAnswered && isWritten {
				c.wrote(w)
				s.checkOneHost()
			}
			again()
		})
	})
}

func (s *sharedSimulation) dispatcherFor(c *simCopy) Dispatcher {
	switch {
	case s.dispatcher == c:
		return ThisCopy
	case s.dispatcher == nil || s.dispatcher.isGone:
		return NoCopy
	}
	return OtherCopy
}

// checkOneHost checks the promise of rules 20 to 22.
func (s *sharedSimulation) checkOneHost() {
	hosts := slices.DeleteFunc(slices.Clone(s.copies), func(c *simCopy) bool { return c.voting(s.instant(c)) == nil })
	if len(hosts) > 1 {
		s.fail("copies %s and %s both answer", hosts[0].name, hosts[1].name)
	}
}

func (s *sharedSimulation) request(n *simNode, r request) {
	for _, c := range s.copies {
		s.send(&n.machine, &c.machine, func() {
			if c.isGone {
				return
			}
			var letters []letter
			if s.IntN(4) == 0 {
				letters = c.expire(s.instant(c))
			}
			letters = append(letters, c.handle(s.instant(c), &r)...)
			slices.SortStableFunc(letters, func(a, b letter) int { return cmp.Compare(a.Free, b.Free) })
			for _, l := range letters {
				to := s.nodes[l.to[0]-1]
				s.send(&c.machine, &to.machine, func() { s.step(to, func(now time.Duration) { to.receive(now, &l.answer) }) })
			}
		})
	}
}

// fault breaks or changes something, and schedules the next fault.
func (s *sharedSimulation) fault() {
	if s.isCalm {
		return
	}
	s.after(s.upTo(10*time.Second), s.fault)
	if len(s.copies) == 0 {
		s.addCopy()
	}
	d := s.upTo([]time.Duration{5 * time.Second, 25 * time.Second}[s.IntN(2)])
	c := s.copies[s.IntN(len(s.copies))]
	if i := slices.IndexFunc(s.copies, func(c *simCopy) bool { return c.tenure != nil }); i >= 0 && s.IntN(4) > 0 {
		c = s.copies[i]
	}
	switch s.IntN(4) {
	case 0:
		s.breakCopy(c, d)
	case 1:
		s.breakNetwork(c, d)
	case 2:
		s.deploy(c)
	default:
		s.breakDatabase(d)
	}
}

func (s *sharedSimulation) breakCopy(c *simCopy, d time.Duration) {
	switch s.IntN(4) {
	case 0:
		s.removeCopy(c)
		s.after(d, s.addCopy)
	case 1:
		c.frozen = max(c.frozen, s.now+d)
	case 2: // Its machine is suspended.
		if s.now >= c.frozen {
			c.frozen, c.suspended = s.now+d, c.suspended+c.clock(d)
		}
	default:
		c.wrong, c.stepped = c.wrong+d, c.stepped+d
	}
}

func (s *sharedSimulation) breakNetwork(c *simCopy, d time.Duration) {
	cut := func(from, to *machine) {
		s.cut[[2]*machine{from, to}] = true
		s.after(d, func() { delete(s.cut, [2]*machine{from, to}) })
	}
	n := s.nodes[s.IntN(len(s.nodes))]
	switch s.IntN(5) {
	case 0: // It reaches the others, but not the database.
		cut(&c.machine, &s.server)
	case 1:
		cut(&s.server, &c.machine)
	case 2: // It reaches the database, and at most one node.
		for _, other := range s.nodes {
			if other != n || s.IntN(2) == 0 {
				cut(&other.machine, &c.machine)
			}
		}
	case 3:
		n.frozen = s.now + d
	default:
		for _, c := range s.copies {
			cut(&n.machine, &c.machine)
		}
	}
}

// deploy replaces c in order, or moves the queue.
func (s *sharedSimulation) deploy(c *simCopy) {
	if len(s.copies) < 4 {
		s.addCopy()
	}
	s.dispatcher = append(slices.Clone(s.copies), nil)[s.IntN(len(s.copies)+1)]
	if s.IntN(3) > 0 {
		s.on(&c.machine, 0, func() {
			c.stop(s.instant(c).moment)
			s.after(leaveTimeout, func() { s.removeCopy(c) })
		})
	}
}

func (s *sharedSimulation) breakDatabase(d time.Duration) {
	switch s.IntN(4) {
	case 0:
		s.server.frozen = s.now + d
	case 1:
		s.downTill = s.now + d/4
		s.db.failOver(0)
	case 2:
		if !s.hasMixedLeases {
			s.skew = s.upTo(2 * time.Second)
			s.db.failOver(s.IntN([]int{5, 50, 500}[s.IntN(3)]))
		}
	default:
		if s.hasMixedLeases { // No write is lost, so the clock need not be right.
			s.skew = s.upTo(time.Hour)
		}
	}
}

// countSharedTerms runs a simulation of copies for each seed, and returns how many terms they had.
func countSharedTerms(t *testing.T, from, to int) (all int) {
	t.Helper()
	for seed := from; seed < to; seed++ {
		terms, err := simulateCopies(uint64(seed))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		all += terms
	}
	t.Logf("%d terms", all)
	return all
}

func TestSimulation_ofCopies(t *testing.T) {
	t.Parallel()
	countSharedTerms(t, 0, 12)
}

func TestLongSimulation_ofCopies(t *testing.T) {
	t.Parallel()
	seeds := 150 * testkit.Long(t)
	for part := range 4 {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			if terms := countSharedTerms(t, part*seeds, (part+1)*seeds); terms < 5*seeds {
				t.Errorf("%d terms are too few to prove anything", terms)
			}
		})
	}
}
