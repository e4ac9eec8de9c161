package lease

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A simulation runs holders and voters in virtual time, with faults.
type simulation struct {
	*rand.Rand
	now      time.Duration
	events   []event // The latest first.
	nodes    []*simNode
	voters   []*simVoter
	cut      map[[2]*machine]bool // By sender and receiver.
	loss     float64
	last     map[string]*simTerm // The latest term of each name.
	terms    int
	failure  error
	sabotage sabotage
	deliver  func(*simNode, request) // Takes a request to the voters.
	setting
}

// A setting says which cluster is simulated.
type setting struct {
	count       int  // How many voters it has at first.
	wrongClocks bool // The clocks of a minority are set at random.
	regroups    bool // Gossip splits, and registrars are added and replaced; see regroup.
	stops       bool // Voters also stop in order, and names are often free; see restart.
}

var settings = []setting{
	{count: 1},
	{count: 3},
	{count: 4},
	{count: 3, wrongClocks: true},
	{count: 5, wrongClocks: true},
	{count: 1, regroups: true},
	{count: 3, regroups: true},
	{count: 1, stops: true},
	{count: 3, stops: true},
}

// A sabotage removes one rule, to show that the simulation notices.
type sabotage struct {
	voter   func(*voter)
	request func(*request)
	answer  func(*answer)
	holder  func(*holder)
	stop    func(*voter, moment) *Record // Replaces voter.stop.

	keepsRecord bool // A start leaves the record on the disk.
}

type event struct {
	at time.Duration
	do func()
}

// A machine has a clock with its own speed, and can be frozen.
type machine struct {
	speed  float64
	frozen time.Duration // Until then.
	side   int           // Of a split.
}

func (m *machine) clock(now time.Duration) time.Duration {
	return time.Duration(float64(now) * m.speed)
}

type simNode struct {
	machine
	*holder
	timer time.Duration
	terms map[*term]*simTerm
}

type simVoter struct {
	machine
	*voter // nil while it is down.
	name   string
	start  time.Duration
	skew   time.Duration
	wrong  time.Duration // How far its clock has been set ahead.

	told    int  // The configured number of voters.
	hasLeft bool // It has announced its shutdown.

	isStopping bool    // It has left its record, and still gets requests.
	record     *Record // On its disk.
}

func (v *simVoter) isUp() bool { return v.voter != nil && !v.isStopping }

type simTerm struct {
	node *simNode
	*term
	ends       time.Duration // Once it is lost: when its lease ran out, by its node's clock.
	isReplaced bool
}

const simTime = 150 * time.Second

var simNames = []string{"a", "b"}

func simulate(seed uint64, set setting, sab sabotage) (terms int, err error) {
	s := newSimulation(seed)
	s.setting, s.sabotage = set, sab
	s.deliver = s.request
	for range set.count {
		s.addVoter(set.count)
	}
	for range 3 {
		s.addNode(Default, MaxMargin)
	}
	s.fault()
	if set.stops {
		s.restart()
	}
	end := simTime
	if set.regroups {
		end *= 2
		s.after(20*time.Second, s.regroup)
	}
	s.runUntil(end)
	return s.terms, s.failure
}

func newSimulation(seed uint64) *simulation {
	s := &simulation{Rand: rand.New(rand.NewPCG(seed, 1)), cut: map[[2]*machine]bool{}, last: map[string]*simTerm{}}
	s.loss = []float64{0, 0.05, 0.3}[s.IntN(3)]
	return s
}

func (s *simulation) addNode(lease, margin time.Duration) {
	id := identity.NodeID{Name: fmt.Sprint(len(s.nodes)), UUID: identity.UUID{byte(len(s.nodes) + 1)}}
	n := &simNode{machine: s.newMachine(), holder: newHolder(id, lease, margin), terms: map[*term]*simTerm{}}
	s.nodes = append(s.nodes, n)
	for _, name := range simNames {
		s.want(n, name)
	}
}

func (s *simulation) runUntil(end time.Duration) {
	for s.failure == nil && s.now < end {
		e := s.events[len(s.events)-1]
		s.events, s.now = s.events[:len(s.events)-1], e.at
		e.do()
	}
}

func (s *simulation) newMachine() machine { return machine{speed: []float64{0.99, 1, 1.01}[s.IntN(3)]} }

func (s *simulation) addVoter(told int) {
	v := &simVoter{machine: s.newMachine(), name: fmt.Sprint(len(s.voters)), skew: s.upTo(5 * time.Second), told: told}
	s.voters = append(s.voters, v)
	s.setClock(v)
	s.boot(v)
	if s.regroups {
		s.gossip(v)
	}
}

func (s *simulation) upTo(d time.Duration) time.Duration { return time.Duration(s.Int64N(int64(d))) }

func (s *simulation) after(d time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(s.events, s.now+d, func(e event, at time.Duration) int { return cmp.Compare(at, e.at) })
	s.events = slices.Insert(s.events, i, event{s.now + d, do})
}

// on runs do on m after d, or when m has thawed.
func (s *simulation) on(m *machine, d time.Duration, do func()) {
	s.after(d, func() {
		if s.now < m.frozen {
			s.on(m, m.frozen-s.now+s.upTo(time.Millisecond), do)
		} else {
			do()
		}
	})
}

// send delivers a message never, once or twice, and sometimes very late.
func (s *simulation) send(from, to *machine, deliver func()) {
	for again := from.side == to.side && !s.cut[[2]*machine{from, to}] && s.Float64() >= s.loss; again; again = s.IntN(20) == 0 {
		delay := s.upTo(20 * time.Millisecond)
		if s.IntN(30) == 0 {
			delay = s.upTo(20 * time.Second)
		}
		s.on(to, delay, deliver)
	}
}

func (s *simulation) moment(v *simVoter) moment {
	wall := v.clock(s.now) + v.skew + v.wrong
	if s.wrongClocks { // The others are kept within 2 seconds.
		wall = s.now + v.skew*2/5 + v.wrong
	}
	return moment{v.clock(s.now) - v.start, time.Unix(1e9, 0).Add(wall)}
}

func (s *simulation) boot(v *simVoter) {
	v.start = v.clock(s.now)
	v.voter = newVoter(newGroup(v.name, v.told, false), Default, s.moment(v).wall, s.Uint64(), false)
	v.resume(v.record)
	if !s.sabotage.keepsRecord {
		v.record = nil
	}
	if s.sabotage.voter != nil {
		s.sabotage.voter(v.voter)
	}
}

// fault breaks something, and schedules the next fault.
func (s *simulation) fault() {
	n := s.nodes[s.IntN(len(s.nodes))]
	v := s.voters[s.IntN(len(s.voters))]
	d := s.upTo(25 * time.Second)
	cut := func(from, to *machine) {
		s.cut[[2]*machine{from, to}] = true
		s.after(d, func() { delete(s.cut, [2]*machine{from, to}) })
	}
	s.setClock(s.voters[0])
	s.setClock(v)
	switch s.IntN(8) {
	case 0:
		n.frozen = s.now + d
	case 1:
		v.frozen = s.now + d
	case 2:
		if v.isUp() && !s.regroups {
			v.voter = nil
			if s.stops { // After a crash, only the clock keeps the numbers in order.
				v.wrong = 0
			}
			s.after(d/10, func() { s.boot(v) })
		}
	case 3:
		cut(&v.machine, &n.machine)
	case 4:
		for _, v := range s.voters {
			cut(&n.machine, &v.machine)
		}
	default:
		cut(&n.machine, &v.machine)
	}
	s.after(s.upTo(8*time.Second), s.fault)
}

// want lets n try to get name after a pause.
func (s *simulation) want(n *simNode, name string) {
	pause := 2 * time.Second
	if s.stops {
		pause *= 10
	}
	s.on(&n.machine, s.upTo(pause), func() {
		s.step(n, func(now time.Duration) { t := n.take(now, name, true); n.terms[t] = &simTerm{node: n, term: t} })
	})
}

// step gives n an input, and carries out its decisions.
func (s *simulation) step(n *simNode, input func(now time.Duration)) {
	now := n.clock(s.now)
	for _, t := range n.terms {
		if t.state == holding {
			t.ends = n.extend(t.term)
		}
	}
	input(now)
	if s.sabotage.holder != nil {
		s.sabotage.holder(n.holder)
	}
	changes, requests := n.changes, n.requests
	n.changes, n.requests = nil, nil
	slices.SortStableFunc(changes, func(a, b *term) int { return cmp.Compare(a.name, b.name) }) // They come from a map.
	for _, t := range changes {
		s.changed(n.terms[t])
	}
	for _, t := range n.terms {
		if t.isReplaced && n.isValid(now, t.term) {
			s.fail("node %v holds %s again", n.node, t.name)
		}
	}
	for _, r := range requests {
		s.deliver(n, r)
	}
	if next := n.next(); next != never && (next < n.timer || n.timer <= now) {
		n.timer = next
		s.on(&n.machine, time.Duration(float64(max(next-now, 0))/n.speed)+time.Microsecond, func() {
			if n.timer <= n.clock(s.now) {
				s.step(n, n.tick)
			}
		})
	}
}

func (s *simulation) request(n *simNode, r request) {
	if s.sabotage.request != nil {
		s.sabotage.request(&r)
	}
	for _, v := range s.voters {
		if r.Voter != "" && r.Voter != v.name {
			continue
		}
		s.send(&n.machine, &v.machine, func() {
			if v.voter == nil {
				return
			}
			if s.IntN(4) == 0 {
				v.expire(s.moment(v))
			}
			v.handle(s.moment(v), &r)
			letters := v.letters()
			slices.SortStableFunc(letters, func(a, b letter) int { return cmp.Compare(a.Free, b.Free) })
			for _, l := range letters {
				if s.sabotage.answer != nil {
					s.sabotage.answer(&l.answer)
				}
				to := s.nodes[l.to[0]-1]
				s.send(&v.machine, &to.machine, func() { s.step(to, func(now time.Duration) { to.receive(now, &l.answer) }) })
			}
		})
	}
}

// changed plays the user of a term.
func (s *simulation) changed(t *simTerm) {
	n := t.node
	end := func(d time.Duration) {
		s.on(&n.machine, d, func() {
			if t.state != released {
				s.step(n, func(now time.Duration) { n.release(now, t.term, "done") })
				delete(n.terms, t.term)
				s.want(n, t.name)
			}
		})
	}
	switch t.state {
	case holding:
		s.begin(t)
		longest := time.Minute
		if s.stops && s.IntN(4) > 0 {
			longest = time.Second
		}
		end(s.upTo(longest))
	case lost:
		end(n.margin)
	default:
		delete(n.terms, t.term)
		s.want(n, t.name)
	}
}

// begin checks the promise at the start of a term. The work of the term before may run until its release, but no
// longer than the margin after its lease.
func (s *simulation) begin(t *simTerm) {
	if old := s.last[t.name]; old != nil {
		if old.state == holding {
			old.ends = old.node.extend(old.term)
		}
		if old.state != released && old.node.clock(s.now) < old.ends+old.node.margin {
			s.fail("node %v begins a term of %s while that of node %v may run", t.node.node, t.name, old.node.node)
		}
		if t.fence <= old.fence {
			s.fail("the fencing number of %s goes from %d to %d", t.name, old.fence, t.fence)
		}
		old.isReplaced = true
	}
	s.last[t.name] = t
	s.terms++
}

func (s *simulation) fail(format string, args ...any) {
	s.failure = fmt.Errorf("at %v: %s", s.now, fmt.Sprintf(format, args...))
}

func TestSimulation_termsNeverOverlap(t *testing.T) {
	t.Parallel()
	for _, set := range settings {
		if countTerms(t, set, 2) == 0 {
			t.Errorf("%+v: no term has begun", set)
		}
	}
}

func TestLongSimulation_termsNeverOverlap(t *testing.T) {
	t.Parallel()
	seeds := 40 * testkit.Long(t)
	for _, set := range settings {
		t.Run(fmt.Sprintf("%+v", set), func(t *testing.T) {
			t.Parallel()
			if terms := countTerms(t, set, seeds); terms < 3*seeds {
				t.Errorf("%d terms are too few to prove anything", terms)
			}
		})
	}
}

// countTerms runs a simulation for each seed, and returns how many terms they had. It fails the test if two overlap.
func countTerms(t *testing.T, set setting, seeds int) (all int) {
	t.Helper()
	for seed := range uint64(seeds) {
		terms, err := simulate(seed, set, sabotage{})
		if err != nil {
			t.Fatalf("%+v, seed %d: %v", set, seed, err)
		}
		all += terms
	}
	t.Logf("%+v: %d terms", set, all)
	return all
}

func TestLongSimulation_noticesAMissingRule(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	alone := setting{count: 1, stops: true}
	for name, c := range map[string]struct {
		setting
		sabotage
	}{
		"no wait after a start":  {setting{count: 1}, sabotage{voter: func(v *voter) { v.ready = 0 }}},
		"no floor after a start": {setting{count: 1}, sabotage{voter: func(v *voter) { v.initial = 0 }}},
		"no margin":              {setting{count: 1}, sabotage{request: func(r *request) { r.Margin = 0 }}},
		"no clocks of others":    {setting{count: 3, wrongClocks: true}, sabotage{answer: func(a *answer) { a.Clock = 0 }}},
		"a record without the holders": {alone, sabotage{stop: func(v *voter, now moment) *Record {
			r := v.stop(now)
			r.Wait = max(v.ready-now.since, 0)
			return r
		}}},
		"a record without the voter's own wait": {alone, sabotage{stop: func(v *voter, now moment) *Record {
			v.ready = 0
			return v.stop(now)
		}}},
		"a record without a number": {alone, sabotage{stop: func(v *voter, now moment) *Record {
			return &Record{Wait: v.stop(now).Wait}
		}}},
		"votes after the record": {alone, sabotage{stop: func(v *voter, now moment) *Record {
			defer func() { v.isStopped = false }()
			return v.stop(now)
		}}},
		"a record that serves twice": {alone, sabotage{keepsRecord: true}},
		"a fixed majority": {setting{count: 3, regroups: true}, sabotage{answer: func(a *answer) {
			a.Voters = 3
			a.Size = 3
			a.Members = nil
		}}},
		"any grant renews a name": {setting{count: 3}, sabotage{holder: func(h *holder) {
			for _, t := range h.terms {
				for _, p := range h.peers {
					if t.state == holding && p.grant != nil {
						t.ballot(p).granted = p.grant
					}
				}
			}
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(5000) {
				if _, err := simulate(seed, c.setting, c.sabotage); err != nil {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Error("no seed fails")
		})
	}
}
