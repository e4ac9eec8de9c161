package failures

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// Limit (history): Groups of failures in an answer: {}. The others are counted, and a filter finds them.
	maxListed   = 50
	maxTracked  = 5000 // Groups that are counted. The failures of further ones count as in no group.
	fewExamples = 5    // Runs of a group in a list of all failures.
	maxExamples = 20   // Runs of a single group, or of a group of a batch.
)

// A grouping sorts failures into groups. It does no I/O.
type grouping struct {
	reader  Reader
	only    string // If not empty, all failures that this id selects are one group, and the others are ignored.
	byCause bool   // Functions and machines are not told apart.

	families map[key]*family // The pattern of such a key is the frame of a shape.
	tracked  int             // The groups in families.
	merged   int             // total at the last merge.
	total    int
	shapes   map[string]shape // Of the first maxTracked patterns, because most failures repeat one.
}

// add counts f in its group.
func (s *grouping) add(f *FailedRun, c Cause) {
	k, message := s.reader.keyOf(&f.Run, c)
	if s.byCause {
		k.name, k.machine = Name{}, ""
	}
	if !k.isIn(s.only) {
		return
	}
	if s.total++; s.total == 1 {
		s.families, s.shapes = make(map[key]*family), make(map[string]shape)
	}
	m := &member{Group: groupOf(f, s.reader), key: k, shape: s.shapeOf(k.pattern), message: message, order: s.total}
	m.Runs[0].order = s.total
	given := c.given
	if actorname.IsEntity(f.Actor.Name) {
		given |= m.shape.foundIn(actorname.Shown(f.Actor.Name))
	}
	for i := range m.shape.slots {
		m.shape.slots[i].signs += count(given.has(i))
	}
	if s.tracked == maxTracked && s.total-s.merged >= maxTracked/10 { // It would take too long to try for each failure.
		s.merge()
	}
	hasRoom := s.tracked < maxTracked
	if kin := s.familyOf(m, hasRoom); kin != nil {
		s.tracked += count(kin.add(m, s.examples(), hasRoom))
	}
}

// shapeOf returns the shape of pattern, whose slots the caller may change.
func (s *grouping) shapeOf(pattern string) shape {
	found, ok := s.shapes[pattern]
	if !ok {
		found = shapeOf(pattern)
		if len(s.shapes) < maxTracked {
			s.shapes[pattern] = found
		}
	}
	found.slots = slices.Clone(found.slots)
	return found
}

// familyOf returns the family of m. It returns nil if that is new, and there is no room.
func (s *grouping) familyOf(m *member, hasRoom bool) *family {
	k := m.key
	k.pattern = m.shape.frame()
	var names slotSet
	if s.only != "" {
		names = ^names
	}
	if s.families[k] == nil && hasRoom {
		s.families[k] = &family{names: names, groups: make(map[string]*member)}
	}
	return s.families[k]
}

func (s *grouping) examples() int {
	if s.byCause || s.only != "" {
		return maxExamples
	}
	return fewExamples
}

func (s *grouping) merge() {
	s.tracked, s.merged = 0, s.total
	for _, f := range s.families {
		f.merge(s.examples())
		s.tracked += len(f.groups)
	}
}

// groupOf returns the counts and the example of f alone.
func groupOf(f *FailedRun, r Reader) Group {
	example := *f
	example.Attempts, example.Ancestors = nil, "" // They would multiply the size of the answer.
	example.InUTC()
	at := endOf(&f.Run).UTC()
	g := Group{Count: 1, First: at, Last: at, Runs: []FailedRun{example}}
	switch {
	case f.isAttempt:
		g.Attempts++
	case f.isRetried():
		g.Retried++
	case f.Call:
		g.Calls++
	case r.reads(f.By) && !f.isCanceled():
		g.Retryable++
	}
	g.Open = g.Count - g.Attempts - g.Retried
	return g
}

func (g *Group) addCounts(other *Group) {
	g.Count += other.Count
	g.Open += other.Open
	g.Calls += other.Calls
	g.Attempts += other.Attempts
	g.Retried += other.Retried
	g.Retryable += other.Retryable
	if other.First.Before(g.First) {
		g.First = other.First
	}
	if other.Last.After(g.Last) {
		g.Last = other.Last
	}
}

// largest returns the groups with the most open failures, and the number of failures in the others. The list is never
// nil. A group shows its exact message, unless its failures have different ones.
func (s *grouping) largest() (listed []*Group, others int) {
	s.merge()
	var all []*member
	for _, f := range s.families {
		all = slices.AppendSeq(all, maps.Values(f.groups))
	}
	slices.SortFunc(all, func(a, b *member) int { return cmp.Or(b.Open-a.Open, b.Count-a.Count, a.order-b.order) })
	listed, others = []*Group{}, s.total
	for _, m := range all[:min(len(all), maxListed)] {
		g, k := m.Group, m.key
		g.ID = cmp.Or(s.only, k.id(m.shape, m.varying))
		g.Name, g.Machine = k.name, k.machine
		g.State, g.Error = k.state, title(k.kind, m.message)
		if m.isMixed {
			g.Error = title(k.kind, m.shape.text(m.varying))
			if k.codes != "" { // The text masks them.
				g.Error += " [" + k.codes + "]"
			}
		}
		listed, others = append(listed, &g), others-g.Count
	}
	return listed, others
}

func (f *FailedRun) isRetried() bool { return f.RetriedAs != identity.UUID{} }

// isCanceled reports whether somebody has canceled the run before or just after it timed out or was lost. The node
// whose drain has ended a run does not count.
func (f *FailedRun) isCanceled() bool { return f.Canceller.Name != "" && !f.Drained }

// isUnwanted reports whether run has ended as canceled for another reason than a drain, which is no failure.
func isUnwanted(run *journal.Run) bool { return run.State == journal.RunCanceled && !run.Drained }

// recordID returns the id under which the history keeps the details of f.
func (f *FailedRun) recordID() identity.UUID {
	if f.isAttempt {
		return queue.AttemptID(f.ID, f.Attempt)
	}
	return queue.RecordID(&f.Run)
}

// endOf returns when run ended. A lost run from a backup has only the time of its request.
func endOf(run *journal.Run) time.Time {
	if run.Ended.IsZero() {
		return cmp.Or(run.Since, identity.Born(run.ID))
	}
	return run.Ended
}

// failuresIn returns the failures of ended runs, with those of their earlier attempts. Without the attempts, automatic
// retries would hide a broken machine.
func failuresIn(ended []journal.Run, retries map[identity.UUID]identity.UUID) (all []FailedRun) {
	for _, run := range ended {
		f := FailedRun{Run: run, RetriedAs: retries[run.ID]}
		if run.State != journal.RunOK {
			all = append(all, f)
		}
		for _, a := range slices.Backward(run.Earlier()) {
			f.isAttempt, f.Attempt = true, a.Number
			f.Node, f.Actor.Node = a.Node, a.Node
			f.State, f.Reason = a.State, a.Reason
			f.Begun, f.Ended = a.Begun, a.Ended
			f.Exit = a.Exit
			if a.State != journal.RunCanceled && a.State != queue.Snoozed {
				all = append(all, f)
			}
		}
	}
	return all
}
