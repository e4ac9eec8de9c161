//go:build linux

package e2e_test

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// The sources of a sighting. The name of a machine follows.
const (
	sourceList   = "list at "
	sourceCancel = "cancel at "
	sourceStream = "stream"
)

// A sighting is a state of a run that one source has reported, once or several times in a row.
type sighting struct {
	historyRun
	source        string
	hasDoubt      bool
	firstAnswered time.Time
	lastAsked     time.Time
}

// addSighting adds s to those of its run, or prolongs the last one from its source.
func addSighting(all []sighting, s sighting) []sighting {
	for i, old := range slices.Backward(all) {
		if old.source != s.source {
			continue
		}
		if old.State != s.State || old.Reason != s.Reason || old.hasDoubt != s.hasDoubt || old.Ended.IsZero() != s.Ended.IsZero() {
			break
		}
		if s.lastAsked.After(old.lastAsked) {
			all[i].lastAsked = s.lastAsked
		}
		return all
	}
	return append(all, s)
}

// A cancelAnswer is the answer to the cancel of a run that was accepted, or of its batch.
type cancelAnswer struct {
	at     time.Time
	status int
}

// A runEvidence is all that is known about the runs of one job.
type runEvidence struct {
	logbook    logbookEntry
	fails      bool     // The job exits with an error.
	accepted   []string // The ids in the answers with status 202.
	cancels    []cancelAnswer
	wasOmitted bool                         // A list of its batch, without doubt, lacked it after it was accepted.
	sightings  []sighting                   // Of all runs with the job's label.
	last       map[string]map[string]string // Their states in the end, by id and by the machine that lists them.
	lists      int                          // How many machines were asked in the end.
	faults     faultLog
	allow      func(a allowance, gap time.Duration)
}

// verify returns the rules that the runs of a job have broken.
func (e *runEvidence) verify() (found []string) {
	ids := slices.Concat(e.accepted, slices.Collect(maps.Keys(e.last)))
	for _, s := range e.sightings {
		ids = append(ids, s.ID)
		found = slices.Concat(found, e.verifySighting(s), e.verifyFinality(s))
	}
	for _, states := range e.last {
		found = append(found, verifyLastStates(states, e.lists)...)
	}
	slices.Sort(ids)
	broken := map[string]bool{
		"it ran twice":                    e.logbook.count("start") > 1,
		"one key has two runs":            len(slices.Compact(ids)) > 1,
		"it was accepted, but is missing": len(e.accepted) > 0 && len(e.last) == 0,
		"a list without doubt omitted it": e.wasOmitted,
		"its cancel got 404":              slices.ContainsFunc(e.cancels, func(c cancelAnswer) bool { return c.status == http.StatusNotFound }),
		"it ran after its cancel was acknowledged": slices.ContainsFunc(e.cancels, func(c cancelAnswer) bool {
			return c.status == http.StatusOK && e.logbook.hasAfter(c.at, "start", "work", "signal", "end")
		}),
	}
	return slices.Compact(slices.Sorted(slices.Values(append(found, trueKeys(broken)...))))
}

// verifySighting holds what was said about a run against the logbook.
func (e *runEvidence) verifySighting(s sighting) []string {
	isFinal, isUnbegun := isFinalState(s.State), strings.HasPrefix(s.Reason, "never begun") || s.Node.Name == ""
	return trueKeys(map[string]bool{
		"it is ok, but has not succeeded":                s.State == "ok" && (e.logbook.count("end") == 0 || e.fails),
		"it has failed without a cause":                  s.State == "error" && !e.fails,
		"it is said to have never begun, but began":      isFinal && isUnbegun && e.logbook.count("start") > 0,
		"it began after its end":                         isFinal && e.logbook.hasAfter(s.firstAnswered, "start"),
		"it ran on after it was lost":                    s.State == "lost" && e.logbook.hasAfter(s.firstAnswered, "work", "signal", "end"),
		"its state and its end time disagree":            isFinal == s.Ended.IsZero(),
		"a cancel was acknowledged before the run ended": !isFinal && strings.HasPrefix(s.source, sourceCancel),
	})
}

// verifyFinality checks that nobody contradicts a final state. A list with a doubt may be behind others. But it may
// not call the run unknown or have another end, and a registrar may not take back what it has listed since its
// start. Only the true end may replace a verdict.
func (e *runEvidence) verifyFinality(end sighting) (found []string) {
	for _, s := range e.sightings {
		switch {
		case !isFinalState(end.State) || s.ID != end.ID || s.State == end.State:
		case isFinalState(s.State) && end.isVerdict():
		case isFinalState(s.State) && !s.isVerdict():
			found = append(found, "it has two final states")
		case !s.lastAsked.After(end.firstAnswered):
		case (s.State == "unknown" || s.isVerdict()) && !end.isVerdict() && e.mayBeUnstored(end, s):
			e.allow(toldWithoutStore, s.lastAsked.Sub(end.firstAnswered))
		case s.State == "unknown":
			found = append(found, "it is unknown after its end")
		case !s.hasDoubt, s.source == end.source && strings.HasPrefix(s.source, sourceList+"r"):
			found = append(found, "it left a final state")
		}
	}
	return found
}

// mayBeUnstored reports whether the store may have lacked end at the time of the later sighting. That takes two faults:
// the end was told while a server or the database was away, and its machine was away, too, before it could deliver it.
// While a run has a retry left, only the store can tell its end.
func (e *runEvidence) mayBeUnstored(end, later sighting) bool {
	return end.Retries < max(end.Attempt, 1) && e.faults.has(isOfStore, end.firstAnswered.Add(-instant), end.firstAnswered) &&
		e.faults.has(func(host string) bool { return host == end.host() }, end.firstAnswered, later.lastAsked)
}

// firstSeen returns when a run was first said to be in a state that matches, or zero.
func (e *runEvidence) firstSeen(matches func(state string) bool) (first time.Time) {
	for _, s := range e.sightings {
		if matches(s.State) && (first.IsZero() || s.firstAnswered.Before(first)) {
			first = s.firstAnswered
		}
	}
	return first
}

// verifyLastStates checks the states of one run in the last lists of so many machines.
func verifyLastStates(byMachine map[string]string, machines int) []string {
	states := slices.Compact(slices.Sorted(maps.Values(byMachine)))
	return trueKeys(map[string]bool{
		"it never ends":         slices.ContainsFunc(states, func(s string) bool { return !isFinalState(s) }),
		"the last lists differ": len(states) > 1 || len(byMachine) < machines,
	})
}

func trueKeys(m map[string]bool) []string {
	maps.DeleteFunc(m, func(_ string, is bool) bool { return !is })
	return slices.Collect(maps.Keys(m))
}

// isFinalState reports whether a run in that state has ended for good.
func isFinalState(state string) bool {
	return slices.Contains([]string{"ok", "error", "canceled", "deadline", "lost"}, state)
}

// Each case spoils the evidence of a run that has worked from second 1 to second 5, and was seen to be ok at second 6.
func TestRunEvidence_showsEachViolation(t *testing.T) {
	t.Parallel()
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	seen := func(second int64, state string, changes ...func(*sighting)) func(*runEvidence) {
		s := sighting{historyRun{ID: "a", State: state, Node: identity.NodeID{Name: "w1"}}, sourceList + "g1", false, at(second), at(second)}
		if isFinalState(state) {
			s.Ended = at(second)
		}
		for _, change := range changes {
			change(&s)
		}
		return func(e *runEvidence) { e.sightings = addSighting(e.sightings, s) }
	}
	only := func(see func(*runEvidence)) func(*runEvidence) {
		return func(e *runEvidence) { e.sightings = nil; see(e) }
	}
	canceled := func(second int64, status int) func(*runEvidence) {
		return func(e *runEvidence) { e.cancels = []cancelAnswer{{at(second), status}} }
	}
	beside := func(see func(*runEvidence), faults ...faultSpan) func(*runEvidence) {
		return func(e *runEvidence) { e.faults = faults; see(e) }
	}
	off := func(host string, from, to int64) faultSpan {
		return faultSpan{kind: "power", host: host, from: at(from), to: at(to)}
	}
	doubted := func(s *sighting) { s.hasDoubt = true }
	verdict := func(s *sighting) { s.Reason = verdictReason }
	for i, c := range []struct {
		want  string
		spoil func(*runEvidence)
	}{
		{"", func(*runEvidence) {}},
		{"", canceled(6, http.StatusOK)},
		{"", canceled(0, http.StatusBadGateway)},
		{"", seen(7, "running", doubted)},
		{"it is unknown after its end", seen(7, "unknown")},
		{"it is unknown after its end", seen(7, "unknown", doubted)},
		{string(toldWithoutStore), beside(seen(9, "unknown"), off("r1", 5, 7), off("w1", 7, 20))},
		{"it is unknown after its end", beside(seen(9, "unknown"), off("r1", 2, 4), off("w1", 7, 20))},
		{"it is unknown after its end", beside(seen(9, "unknown"), off("r1", 5, 7), off("w2", 7, 20))},
		{"it left a final state", beside(seen(9, "running"), off("r1", 5, 7), off("w1", 7, 20))},
		{"", seen(7, "running", func(s *sighting) { s.lastAsked = at(4) })}, // The answer was slow.
		{"it ran twice", func(e *runEvidence) { e.logbook["start"] = append(e.logbook["start"], at(2)) }},
		{"one key has two runs", func(e *runEvidence) { e.accepted = append(e.accepted, "b") }},
		{"one key has two runs", seen(3, "queued", func(s *sighting) { s.ID = "b" })},
		{"it was accepted, but is missing", func(e *runEvidence) { e.last = nil }},
		{"a list without doubt omitted it", func(e *runEvidence) { e.wasOmitted = true }},
		{"its cancel got 404", canceled(2, http.StatusNotFound)},
		{"it ran after its cancel was acknowledged", canceled(0, http.StatusOK)},
		{"it ran after its cancel was acknowledged", canceled(3, http.StatusOK)},
		{"it is ok, but has not succeeded", func(e *runEvidence) { delete(e.logbook, "end") }},
		{"it is ok, but has not succeeded", func(e *runEvidence) { e.fails = true }},
		{"it has failed without a cause", only(seen(6, "error"))},
		{"it is said to have never begun, but began", only(seen(6, "lost", func(s *sighting) { s.Reason = "never begun: its node died" }))},
		{"it is said to have never begun, but began", only(seen(6, "canceled", func(s *sighting) { s.Node = identity.NodeID{} }))},
		{"it began after its end", only(seen(0, "canceled"))},
		{"it ran on after it was lost", only(seen(4, "lost"))},
		{"its state and its end time disagree", seen(7, "ok", func(s *sighting) { s.Ended = time.Time{} })},
		{"its state and its end time disagree", seen(3, "unknown", func(s *sighting) { s.Ended = at(3) })},
		{"a cancel was acknowledged before the run ended", seen(3, "unknown", func(s *sighting) { s.source = sourceCancel + "g1" })},
		{"", seen(5, "lost", verdict)},
		{"it left a final state", seen(7, "lost", verdict)},
		{"it has two final states", seen(5, "lost")},
		{"it has two final states", seen(7, "lost", doubted)},
		{"it left a final state", seen(7, "running")},
		{"it left a final state", func(e *runEvidence) { // A repeated sighting counts with its last time.
			seen(3, "running", func(s *sighting) { s.source = sourceList + "r1" })(e)
			seen(7, "running", func(s *sighting) { s.source = sourceList + "r1" })(e)
		}},
		{"it left a final state", func(e *runEvidence) {
			seen(6, "ok", func(s *sighting) { s.source = sourceList + "r1" })(e)
			seen(7, "running", doubted, func(s *sighting) { s.source = sourceList + "r1" })(e)
		}},
		{"it never ends", func(e *runEvidence) { e.last["a"] = map[string]string{"g1": "unknown", "r1": "unknown"} }},
		{"the last lists differ", func(e *runEvidence) { e.last["a"]["r1"] = "lost" }},
		{"the last lists differ", func(e *runEvidence) { delete(e.last["a"], "r1") }},
	} {
		var allowed []string
		e := &runEvidence{
			logbook: logbookEntry{"start": {at(1)}, "end": {at(5)}}, accepted: []string{"a", "a"},
			last: map[string]map[string]string{"a": {"g1": "ok", "r1": "ok"}}, lists: 2,
			allow: func(a allowance, _ time.Duration) { allowed = append(allowed, string(a)) },
		}
		seen(2, "running")(e)
		seen(6, "ok")(e)
		c.spoil(e)
		found := e.verify()
		if got := strings.Join(append(found, allowed...), "; "); got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}
