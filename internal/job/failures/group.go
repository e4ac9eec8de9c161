package failures

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// Limit (history): Groups of failures in an answer: {}. The others are counted, and a filter finds them.
	maxListed   = 50
	maxTracked  = 5000 // Groups that are counted. The failures of further ones count as in no group.
	fewExamples = 5    // Runs of a group in a list of all failures.
	maxExamples = 20   // Runs of a single group, or of a group of a batch.
)

// A key is what the failures of a group have in common.
type key struct {
	name                          Name
	machine, state, kind, pattern string
}

// keyOf returns the group of an unsuccessful run, and its exact message. The cause in the key consists of the state, the
// canceller or error type, and the message with numbers and paths masked.
func keyOf(run *journal.Run, c Cause) (k key, message string) {
	message = messageOf(run)
	k = key{NameOf(run.Actor.Name, run.Endpoint), run.Actor.Node.Name, run.State, c.Type, generalize(message)}
	if run.State == journal.RunCanceled {
		k.kind = "canceled by " + run.Canceller.Name
	} else if c.Line != "" {
		// A program has no error type, so its message, such as the exit status, takes that place.
		k.kind, k.pattern = message, generalize(c.pattern)
		message = c.Line
	}
	return k, message
}

func (k key) id() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{k.name.Pool, k.name.Function, k.machine, k.state, k.kind, k.pattern}))
	return hex.EncodeToString(sum[:6])
}

// A grouping sorts failures into groups. It does no I/O.
type grouping struct {
	reader  Reader
	only    string // If not empty, the failures of groups with another id are ignored.
	byCause bool   // Functions and machines are not told apart.

	groups []*Group
	byKey  map[key]*Group
	total  int
}

// add counts f in its group. A group shows its exact message until a failure with a different one joins.
func (s *grouping) add(f *FailedRun, c Cause) {
	k, message := keyOf(&f.Run, c)
	if s.byCause {
		k.name, k.machine = Name{}, ""
	}
	if s.only != "" && k.id() != s.only {
		return
	}
	s.total++
	g := s.byKey[k]
	switch {
	case g == nil && len(s.groups) == maxTracked:
		return
	case g == nil:
		if s.byKey == nil {
			s.byKey = make(map[key]*Group)
		}
		g = &Group{ID: k.id(), Name: k.name, Machine: k.machine, State: k.state, Error: title(k.kind, message), message: message}
		s.byKey[k], s.groups = g, append(s.groups, g)
	case message != g.message:
		g.Error = title(k.kind, k.pattern)
	}
	g.count(f, s.reader)
	examples := fewExamples
	if s.byCause || s.only != "" {
		examples = maxExamples
	}
	// Several attempts of a run are one example.
	if len(g.Runs) < examples && !slices.ContainsFunc(g.Runs, func(r FailedRun) bool { return r.ID == f.ID }) {
		example := *f
		example.Attempts, example.Ancestors = nil, "" // They would multiply the size of the answer.
		example.InUTC()
		g.Runs = append(g.Runs, example)
	}
}

func (g *Group) count(f *FailedRun, r Reader) {
	g.Count++
	switch {
	case f.isAttempt:
		g.Attempts++
	case f.isRetried():
		g.Retried++
	case f.Call:
		g.Calls++
	case r.reads(f.By):
		g.Retryable++
	}
	g.Open = g.Count - g.Attempts - g.Retried
	at := endOf(&f.Run).UTC()
	if g.Count == 1 || at.Before(g.First) {
		g.First = at
	}
	if at.After(g.Last) {
		g.Last = at
	}
}

// largest returns the groups with the most open failures, and the number of failures in the others. The list is never
// nil, and is copied so that it does not keep the other groups in memory.
func (s *grouping) largest() (listed []*Group, others int) {
	slices.SortStableFunc(s.groups, func(a, b *Group) int { return cmp.Or(b.Open-a.Open, b.Count-a.Count) })
	listed, others = append([]*Group{}, s.groups[:min(len(s.groups), maxListed)]...), s.total
	for _, g := range listed {
		others -= g.Count
	}
	return listed, others
}

func (f *FailedRun) isRetried() bool { return f.RetriedAs != identity.UUID{} }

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
