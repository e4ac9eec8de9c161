package fitness

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// Round is the time between two calls of [Judge.Decide].
const Round = time.Second

// Numbers of rounds. The judge counts rounds and not time, so that a process that was frozen does not find all others silent.
const (
	heardRounds    = 3  // A report counts for so long. It is passed on for one round less, so that a death is no cut link.
	troubleRounds  = 3  // So many with a fault begin trouble. An election takes fewer.
	recoveryRounds = 3  // So many in a row without a fault end it.
	evidenceRounds = 10 // So long a server believes that another one works.
)

var errNoDispatcher = finding.CannotServe.Errorf("it reaches no registrar that serves the queue")

// A Summary is what a server says about itself.
type Summary struct {
	ID         identity.UUID `json:"id"`
	Name       string        `json:"name"`
	Links      int           `json:"links"` // How many others it hears.
	Leads      bool          `json:"leads,omitempty"`
	HasBadDisk bool          `json:"bad_disk,omitempty"`
	CanServe   bool          `json:"can_serve,omitempty"` // It has no fault, except perhaps that it gives way to another.
	Works      bool          `json:"works,omitempty"`
}

// outranks reports whether other must give way to s if the link between them is cut. Ids begin with their time, so the
// older server wins a tie.
func (s Summary) outranks(other Summary) bool {
	return s.CanServe && !other.Leads && cmp.Or(cmp.Compare(s.Links, other.Links), bytes.Compare(other.ID[:], s.ID[:])) > 0
}

// A Report is what a server publishes in each round.
type Report struct {
	Summary
	Heard []Summary `json:"heard,omitempty"` // Of the servers that it hears.
}

// An Observation is what a server finds in one round.
type Observation struct {
	ID   identity.UUID
	Name string
	// Size is how many servers the cluster has, with this one and dead ones.
	Size int
	// Linked are the other live servers whose brokers are linked to this one's.
	Linked []identity.UUID
	// Leads says that this server is the dispatcher.
	Leads bool
	// Disk is why the disk cannot be used, and Fault any other reason why the server cannot serve. Both may be nil.
	Disk, Fault error
}

// A Decision is the result of one round.
type Decision struct {
	Verdict Verdict
	Report  Report
	// StepsDown says that the server should let another one lead.
	StepsDown bool
	// IsStandby says that it should leave the questions of nodes to a server that works, which its own nodes reach.
	IsStandby bool
}

// A Judge decides whether one server can serve. It has no clock, lock or I/O. The zero value is ready for use.
type Judge struct {
	round         int
	reports       map[identity.UUID]received // The latest of each server.
	faulty        int                        // Rounds with a fault since the last recovery.
	sound         int                        // Rounds since the last fault.
	evidenceUntil int                        // Until that round, another server is known to work.
	verdict       Verdict
}

type received struct {
	Report
	round int
}

// Receive records the report of a server.
func (j *Judge) Receive(r Report) {
	if j.reports == nil {
		j.reports = make(map[identity.UUID]received)
	}
	j.reports[r.ID] = received{r, j.round}
}

// NoteOtherWorks records that a node has just found another server that works.
func (j *Judge) NoteOtherWorks() { j.evidenceUntil = j.round + evidenceRounds }

// Decide ends a round.
func (j *Judge) Decide(o Observation) Decision {
	j.round++
	p := j.peers(o)
	self := Summary{ID: o.ID, Name: o.Name, Links: len(p.heard) + p.unknown, Leads: o.Leads, HasBadDisk: o.Disk != nil}
	fault := cmp.Or(o.Disk, o.Fault, p.checkDispatcher(self)) //nolint:staticcheck // cmp.Or returns nil if all are nil.
	self.CanServe = fault == nil                              //nolint:staticcheck // cmp.Or returns nil if all are nil.
	fault = cmp.Or(fault, p.checkLinks(self))
	if o.Size < 2 { // There is nowhere else to go.
		fault = nil
	}
	j.count(o.Name, fault)
	v := &j.verdict
	if v.IsFailing {
		if anyWorks(p.heard) || anyWorks(p.relayed) {
			j.NoteOtherWorks()
		}
		v.IsUnready = j.round <= j.evidenceUntil || self.HasBadDisk && !p.allHaveBadDisks(o.Size)
	}
	// With a database, a dispatcher that is cut off has no fault until the others take over. Nobody should move to it.
	v.Works = j.sound >= recoveryRounds && 2*(self.Links+1) >= o.Size
	self.Works = v.Works
	hasSuccessor := slices.ContainsFunc(p.heard, func(s Summary) bool { return !s.HasBadDisk })
	return Decision{
		Verdict: *v, Report: Report{self, p.recent},
		StepsDown: self.HasBadDisk && hasSuccessor, IsStandby: v.IsUnready && anyWorks(p.heard),
	}
}

func anyWorks(servers []Summary) bool {
	return slices.ContainsFunc(servers, func(s Summary) bool { return s.Works })
}

// count begins or ends trouble after a round with that fault, which may be nil. A fault that comes and goes counts as
// one that lasts.
func (j *Judge) count(name string, fault error) {
	j.verdict.IsFailing = false
	if fault == nil {
		if j.sound++; j.sound >= recoveryRounds {
			j.faulty, j.evidenceUntil = 0, 0
			j.verdict = Verdict{}
		}
		return
	}
	j.sound = 0
	if j.faulty++; j.faulty >= troubleRounds {
		f := finding.In(fault)
		if f.Code == finding.Disk {
			f.Subject = "registrar " + name
		}
		j.verdict.Trouble = f.Errorf("registrar %s cannot serve: %w", name, fault)
		j.verdict.IsFailing = true
	}
}

// peers are the other servers in one round.
type peers struct {
	heard   []Summary
	recent  []Summary // Those of heard that are passed on.
	relayed []Summary // Those that only others hear.
	unknown int       // Linked ones that have sent no report yet.
}

// peers sorts the other servers, and forgets those that are no longer linked.
func (j *Judge) peers(o Observation) (p peers) {
	maps.DeleteFunc(j.reports, func(id identity.UUID, _ received) bool { return !slices.Contains(o.Linked, id) })
	isReached := map[identity.UUID]bool{o.ID: true}
	for _, id := range o.Linked {
		r, isKnown := j.reports[id]
		switch age := j.round - r.round; {
		case !isKnown:
			p.unknown++
			isReached[id] = true
		case age <= heardRounds:
			p.heard = append(p.heard, r.Summary)
			p.relayed = append(p.relayed, r.Heard...)
			isReached[id] = true
			if age < heardRounds {
				p.recent = append(p.recent, r.Summary)
			}
		}
	}
	p.relayed = slices.DeleteFunc(p.relayed, func(s Summary) bool { return isReached[s.ID] })
	return p
}

// checkDispatcher returns an error if the nodes of this server surely do not reach a dispatcher.
func (p peers) checkDispatcher(self Summary) error {
	if self.Leads || p.unknown > 0 || slices.ContainsFunc(p.heard, func(s Summary) bool { return s.Leads }) {
		return nil
	}
	return errNoDispatcher
}

// checkLinks returns an error if this server is the end of a cut link that gives way.
func (p peers) checkLinks(self Summary) error {
	for _, other := range p.relayed {
		if other.outranks(self) {
			return finding.CutLink.Errorf("its link to registrar %s is cut", other.Name)
		}
	}
	return nil
}

// allHaveBadDisks reports whether all others of size servers say that their disks fail, as when they share one.
func (p peers) allHaveBadDisks(size int) bool {
	return len(p.heard)+1 >= size && !slices.ContainsFunc(p.heard, func(s Summary) bool { return !s.HasBadDisk })
}
