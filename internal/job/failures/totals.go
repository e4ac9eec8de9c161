package failures

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// minEvidence is how many failures show that a function fails on a machine, and how many successes that it works.
	minEvidence = 3
	// minRelapse is how many failures it takes on a machine where the function has also succeeded.
	minRelapse = 5
	// maxMachines is how many machines are listed for a function.
	maxMachines = 100
)

// An end is what the totals need of a run, an attempt or a call.
type end struct {
	id        identity.UUID
	name      Name
	machine   string
	at        time.Time
	isRetried bool
}

func newEnd(run *journal.Run, isRetried bool) end {
	return end{run.ID, NameOf(run.Actor.Name, run.Endpoint), run.Actor.Node.Name, endOf(run), isRetried}
}

// totals count ends by function and machine. They do no I/O.
type totals map[Name]map[string]*tally

type tally struct {
	MachineTotals
	open      []time.Time // When the failures ended that nobody has retried.
	successes []time.Time // When the last minEvidence successes ended, the latest first.
}

func (t totals) of(e end) *tally {
	if t[e.name] == nil {
		t[e.name] = make(map[string]*tally)
	}
	if t[e.name][e.machine] == nil {
		t[e.name][e.machine] = &tally{MachineTotals: MachineTotals{Machine: e.machine}}
	}
	return t[e.name][e.machine]
}

func (t totals) addFailure(e end) {
	m := t.of(e)
	m.Failed++
	m.Ended++
	if !e.isRetried {
		m.open = append(m.open, e.at)
	}
}

func (t totals) addSuccess(e end) {
	m := t.of(e)
	m.Ended++
	m.successes = append(m.successes, e.at)
	slices.SortFunc(m.successes, func(a, b time.Time) int { return b.Compare(a) })
	m.successes = m.successes[:min(len(m.successes), minEvidence)]
}

// fails reports whether the function fails on the machine now. Failures before its last few successes do not count, so
// neither a long good past hides a new fault, nor a bad past a repair.
func (m *tally) fails() bool {
	recent := 0
	for _, at := range m.open {
		if len(m.successes) < minEvidence || at.After(m.successes[minEvidence-1]) {
			recent++
		}
	}
	return recent >= minRelapse || recent >= minEvidence && len(m.successes) == 0
}

// works reports whether at least three of four runs succeed on the machine.
func (m *tally) works() bool { return m.Ended > 0 && 4*m.Failed <= m.Ended && !m.fails() }

// machines returns the tallies of a function, those with the most failures first.
func (t totals) machines(name Name) []*tally {
	return slices.SortedFunc(maps.Values(t[name]), func(a, b *tally) int {
		return cmp.Or(b.Failed-a.Failed, b.Calls-a.Calls, cmp.Compare(a.Machine, b.Machine))
	})
}

// brokenMachines returns the machines on which a function fails while it works on others. A machine is compared only
// with those that work, so that two broken ones do not excuse each other.
func (t totals) brokenMachines() []Attention {
	found := []Attention{}
	for _, name := range slices.SortedFunc(maps.Keys(t), func(a, b Name) int { return cmp.Compare(a.Path(), b.Path()) }) {
		all := t.machines(name)
		var good MachineTotals
		working := 0
		for _, m := range all {
			if m.works() {
				working++
				good = MachineTotals{Machine: m.Machine, Failed: good.Failed + m.Failed, Ended: good.Ended + m.Ended}
			}
		}
		if working > 1 {
			good.Machine = fmt.Sprintf("%d other machines", working)
		}
		for _, m := range all {
			if m.Machine != "" && m.fails() && good.Ended-good.Failed >= minEvidence {
				text := fmt.Sprintf("%s failed %d of %d times here, and %d of %d times on %s", name.Path(), m.Failed, m.Ended, good.Failed, good.Ended, good.Machine)
				found = append(found, Attention{Kind: "machine", Machine: m.Machine, Name: name, Text: text})
			}
		}
	}
	return found
}

// ofGroups returns the totals for the functions of groups, and whether it left out machines.
func (t totals) ofGroups(groups []*Group) (all []FunctionTotals, isCut bool) {
	all = []FunctionTotals{}
	for _, g := range groups {
		if slices.ContainsFunc(all, func(f FunctionTotals) bool { return f.Name == g.Name }) {
			continue
		}
		f, machines := FunctionTotals{g.Name, []MachineTotals{}}, t.machines(g.Name)
		for _, m := range machines[:min(len(machines), maxMachines)] {
			f.Machines = append(f.Machines, m.MachineTotals)
		}
		all, isCut = append(all, f), isCut || len(machines) > maxMachines
	}
	return all, isCut
}
