//go:build linux

package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// verify returns the rules that a task has broken.
func (c *taskCase) verify() []string {
	found := slices.Concat(c.anomalies, c.verifyAccepted())
	for _, r := range c.runs {
		found = slices.Concat(found, r.verifyAttempts(), r.verifySightings(), c.verifyEnd(r), c.verifyCancel(r), c.verifyRelatives(r), c.verifyAfter(r))
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func (c *taskCase) has(matches func(*taskRun) bool) bool { return slices.ContainsFunc(c.runs, matches) }

// verifyAccepted checks the runs that clients and jobs were given.
func (c *taskCase) verifyAccepted() (found []string) {
	for _, a := range c.accepted {
		found = append(found, trueKeys(map[string]bool{
			"it was accepted, but is missing": !c.has(func(r *taskRun) bool { return r.ID == a.run }),
			"a unique start got a run that was over": c.kind == "unique" && c.has(func(r *taskRun) bool {
				return r.ID == a.run && isFinalState(r.State) && r.seen.firstSeen(isFinalState).Before(a.asked)
			}),
		})...)
	}
	for _, label := range c.children {
		if !c.has(func(r *taskRun) bool { return r.Label == label }) {
			found = append(found, "it was accepted, but is missing")
		}
	}
	return found
}

// verifyAttempts checks that the attempts have worked one after another, and each at most once.
func (r *taskRun) verifyAttempts() (found []string) {
	listed := append(slices.Clip(r.Attempts), r.historyRun)
	for i, a := range r.recorded {
		isRepeated := slices.ContainsFunc(r.recorded[:i], func(b taskAttempt) bool { return b.number == a.number })
		isEarly := slices.ContainsFunc(r.recorded, func(b taskAttempt) bool {
			return b.number < a.number && slices.ContainsFunc(a.logbook["start"], b.worksAfter)
		})
		found = append(found, trueKeys(map[string]bool{
			"an attempt ran twice":                      isRepeated || a.logbook.count("start") > 1,
			"two attempts overlap":                      isEarly || len(a.logbook["overlap"]) > 0,
			"an attempt is not listed with its machine": a.number > len(listed) || listed[a.number-1].host() != a.host,
		})...)
	}
	return found
}

// verifySightings checks that nobody has shown the end of an attempt as the end of the run.
func (r *taskRun) verifySightings() []string {
	found := verifyLastStates(r.seen.last[r.ID], r.seen.lists)
	for _, s := range r.seen.sightings {
		found = append(found, r.seen.verifyFinality(s)...)
		if isFinalState(s.State) && r.worksAfter(s.firstAnswered) {
			found = append(found, "it worked after its end")
		}
	}
	return found
}

// abandonedReason is that of a start whose job has ended before the answer. A gateway cancels the run of such a start.
const abandonedReason = "the job that has sent the request has ended"

// isAbandoned reports whether r was canceled in that way, and its job was never told that it is accepted.
func (r *taskRun) isAbandoned() bool {
	return r.Reason == abandonedReason && r.notes.count("answer202") == 0
}

// countedAttempts leaves out the earlier attempts that a drain has canceled, because those use up no retry.
func (r *taskRun) countedAttempts() int {
	n := r.Attempt
	for _, a := range r.Attempts {
		if a.State == "canceled" {
			n--
		}
	}
	return n
}

// verifyEnd checks that a run has succeeded, whatever has happened to its machines, unless it had a reason not to.
func (c *taskCase) verifyEnd(r *taskRun) []string {
	hasSucceeded := slices.ContainsFunc(r.recorded, func(a taskAttempt) bool { return a.number > c.failures && a.logbook.count("end") > 0 })
	isOutOfRetries := c.retries < taskRetries && r.countedAttempts() > c.retries && r.State != "canceled"
	mayFail := c.isStopped || isOutOfRetries || (c.isUnwanted() || r.isAbandoned()) && r.State == "canceled"
	return trueKeys(map[string]bool{
		"it is ok, but has not succeeded":  r.State == "ok" && !hasSucceeded,
		"it was not retried until success": r.State != "ok" && isFinalState(r.State) && !mayFail,
		"it has too many attempts":         r.countedAttempts() > c.retries+1,
	})
}

// verifyCancel checks that an acknowledged cancel has ended a run, also one that was queued later.
func (c *taskCase) verifyCancel(r *taskRun) []string {
	if c.canceledAt.IsZero() {
		return nil
	}
	return trueKeys(map[string]bool{
		"it ran after its cancel was acknowledged": r.worksAfter(c.canceledAt),
		"it was open after its cancel was acknowledged": slices.ContainsFunc(r.seen.sightings, func(s sighting) bool {
			return !isFinalState(s.State) && !s.hasDoubt && s.lastAsked.After(c.canceledAt)
		}),
	})
}

// verifyRelatives holds a run against the other runs of its task.
func (c *taskCase) verifyRelatives(r *taskRun) []string {
	hasOther := func(matches func(*taskRun) bool) bool {
		return c.has(func(other *taskRun) bool { return other != r && matches(other) })
	}
	switch c.kind {
	case "schedule":
		return trueKeys(map[string]bool{"a tick fired twice": hasOther(func(other *taskRun) bool { return other.Tick.Equal(r.Tick) })})
	case "unique":
		return trueKeys(map[string]bool{"two unique runs were open at once": hasOther(func(other *taskRun) bool {
			wereOpen := other.worksAfter(c.knownAt(r)) && r.worksAfter(c.knownAt(other))
			return wereOpen && !c.hasWaitedBehind(r, other) && !c.hasWaitedBehind(other, r)
		})})
	}
	parent := r.Label[:strings.LastIndex(strings.TrimSuffix(r.Label, "."), ".")+1]
	return trueKeys(map[string]bool{
		"one start has two runs": hasOther(func(other *taskRun) bool { return other.Label == r.Label }),
		"its parent is wrong":    r.Label != c.label && !hasOther(func(other *taskRun) bool { return other.Label == parent && other.ID == r.Parent }),
	})
}

// hasWaitedBehind reports whether the unique run r has begun after all work of holder, whose node may have been silent when
// r was accepted. A node may stay silent for a while after its fault.
func (c *taskCase) hasWaitedBehind(r, holder *taskRun) bool {
	from, to := c.knownAt(holder).Add(-2*historyLease), c.knownAt(r)
	mayBeSilent := slices.ContainsFunc(append(slices.Clip(holder.Attempts), holder.historyRun), func(a historyRun) bool {
		return r.seen.faults.mayCutOff(a.host(), from, to)
	})
	return mayBeSilent && !slices.ContainsFunc(r.starts(), holder.worksAfter)
}

// knownAt returns the earliest time at which r is known to have existed.
func (c *taskCase) knownAt(r *taskRun) time.Time {
	times := append(r.starts(), r.seen.firstSeen(func(string) bool { return true }))
	for _, a := range c.accepted {
		if a.run == r.ID {
			times = append(times, a.answered)
		}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

func (c *taskCase) hasFailed() bool {
	return c.has(func(r *taskRun) bool { return r.State != "ok" })
}

// mayHaveFailed is hasFailed, but also counts a cancel, which may have refused a run, and a verdict that a success has replaced.
func (c *taskCase) mayHaveFailed() bool {
	return c.hasFailed() || c.isStopped && c.kind == "tree" || c.has(func(r *taskRun) bool {
		return slices.ContainsFunc(r.seen.sightings, func(s sighting) bool { return s.isVerdict() })
	})
}

// isUnwanted reports whether the task may be canceled because of the task for which it waits.
func (c *taskCase) isUnwanted() bool {
	return c.target != nil && !c.afterAny && c.target.mayHaveFailed()
}

// verifyAfter checks that a run has waited for its target, and has learned how that ended. A start that got no answer
// may take effect after the end of its tree, so nothing is known about such a tree.
func (c *taskCase) verifyAfter(r *taskRun) []string {
	if c.target == nil || len(r.recorded) == 0 || len(c.target.runs) > 1+len(c.target.children) {
		return nil
	}
	isOvertaken := func(other *taskRun) bool {
		return slices.ContainsFunc(r.starts(), func(at time.Time) bool { return other.worksAfter(at) && !c.target.excuseLateChild(other, at) })
	}
	isToldOK := r.notes.count("after-ok") > 0
	return trueKeys(map[string]bool{
		"it began before its target ended":  c.target.has(isOvertaken),
		"it ran although its target failed": !c.afterAny && c.target.hasFailed(),
		"it was told a wrong end":           len(r.notes) != 1 || isToldOK && c.target.hasFailed() || !isToldOK && !c.target.mayHaveFailed(),
	})
}

// excuseLateChild reports whether r, or an ancestor, was queued only after that time, by an attempt that woke when it
// had been given up. Nothing can wait for a run that does not exist yet.
func (c *taskCase) excuseLateChild(r *taskRun, at time.Time) bool {
	for _, parent := range c.runs {
		for _, a := range parent.recorded {
			label := fmt.Sprint(parent.Label, a.number, "last.")
			hasWoken := a.logbook.hasAfter(time.Time{}, "waking work", "waking signal", "waking end")
			isLate := func(child *taskRun) bool { return child.Label == label && child.notes.hasAfter(at, "answer202") }
			if hasWoken && strings.HasPrefix(r.Label, label) && c.has(isLate) {
				r.seen.allow(queuedOnWaking, 0)
				return true
			}
		}
	}
	return false
}

// Each case spoils a task whose first attempt has failed from second 11 to 12, and whose second has succeeded from 13 to
// 14. It has waited for a task that did the same ten seconds earlier.
func TestTaskEvidence_showsEachViolation(t *testing.T) {
	t.Parallel()
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	see := func(r *taskRun, second int64, state string) {
		r.seen.sightings = append(r.seen.sightings, sighting{historyRun{ID: r.ID, State: state}, sourceList + "g1", false, at(second), at(second)})
	}
	add := func(c *taskCase, id, label string, from int64) *taskRun {
		r := &taskRun{historyRun: historyRun{ID: id, Label: label, State: "ok", Attempt: 2}, notes: logbookEntry{"after-ok": {at(from)}}}
		r.Attempts = make([]historyRun, 1)
		r.Attempts[0].Node.Name, r.Node.Name = "w1", "w2"
		r.recorded = []taskAttempt{
			{1, "w1", logbookEntry{"start": {at(from)}, "end": {at(from + 1)}}},
			{2, "w2", logbookEntry{"start": {at(from + 2)}, "end": {at(from + 3)}}},
		}
		see(r, from+8, "ok")
		c.runs = append(c.runs, r)
		return r
	}
	addDuringCut := func(host string, start int64) func(*taskCase, *taskRun) {
		return func(c *taskCase, _ *taskRun) {
			next := add(c, "b", "a.", start)
			next.seen.faults = faultLog{{kind: "isolate", host: host, from: at(11), to: at(13)}}
			see(next, 12, "queued")
		}
	}
	addLateChild := func(record string, accepted int64) func(*taskCase, *taskRun) {
		return func(c *taskCase, _ *taskRun) {
			c.target.runs[0].recorded[0].logbook[record] = []time.Time{at(2)}
			child := add(c.target, "child", "target.1last.", 21)
			child.notes["answer202"], child.seen.allow = []time.Time{at(accepted)}, func(allowance, time.Duration) {}
			c.target.children = []string{child.Label}
		}
	}
	for i, test := range []struct {
		kind, want string
		spoil      func(*taskCase, *taskRun)
	}{
		{"", "", func(*taskCase, *taskRun) {}},
		{"", "it was accepted, but is missing", func(c *taskCase, _ *taskRun) { c.accepted = []acceptedTask{{run: "b"}} }},
		{"", "it was accepted, but is missing", func(c *taskCase, _ *taskRun) { c.children = []string{"a.1."} }},
		{"", "an attempt ran twice", func(_ *taskCase, r *taskRun) { r.recorded[0] = r.recorded[1] }},
		{"", "two attempts overlap", func(_ *taskCase, r *taskRun) { r.recorded[0].logbook["work"] = []time.Time{at(14)} }},
		{"", "two attempts overlap", func(_ *taskCase, r *taskRun) { r.recorded[1].logbook["overlap"] = []time.Time{at(13)} }},
		{"", "an attempt is not listed with its machine", func(_ *taskCase, r *taskRun) { r.Node.Name = "w3" }},
		{"", "it has two final states; it worked after its end", func(_ *taskCase, r *taskRun) { see(r, 12, "error") }},
		{"", "it is ok, but has not succeeded", func(c *taskCase, _ *taskRun) { c.failures = 2 }},
		{"", "it was not retried until success", func(_ *taskCase, r *taskRun) { r.State = "lost" }},
		{"", "it was not retried until success", func(_ *taskCase, r *taskRun) { r.State = "canceled" }},
		{"", "", func(_ *taskCase, r *taskRun) { r.State, r.Reason = "canceled", abandonedReason }},
		{"", "it was not retried until success", func(c *taskCase, r *taskRun) {
			r.State, r.Reason = "canceled", abandonedReason
			r.notes, c.target = logbookEntry{"answer202": {at(10)}}, nil
		}},
		{"", "", func(c *taskCase, r *taskRun) { r.State, c.retries = "lost", 1 }},
		{"", "it has too many attempts", func(c *taskCase, _ *taskRun) { c.retries = 0 }},
		{"", "", func(c *taskCase, r *taskRun) { c.retries, r.Attempts[0].State = 0, "canceled" }},
		{"", "it was not retried until success", func(c *taskCase, r *taskRun) { r.State, c.retries = "canceled", 1 }},
		{"", "it was not retried until success", func(c *taskCase, r *taskRun) {
			r.State, c.retries = "lost", 1
			r.Attempts[0].State = "canceled"
		}},
		{"", "", func(c *taskCase, _ *taskRun) { c.canceledAt = at(15) }},
		{"", "it ran after its cancel was acknowledged", func(c *taskCase, _ *taskRun) { c.canceledAt = at(12) }},
		{"", "it was open after its cancel was acknowledged", func(c *taskCase, r *taskRun) { c.canceledAt = at(15); see(r, 16, "queued") }},
		{"", "one start has two runs", func(c *taskCase, _ *taskRun) { add(c, "b", "a.", 21) }},
		{"tree", "", func(c *taskCase, _ *taskRun) { add(c, "b", "a.1.", 21).Parent = "a" }},
		{"tree", "its parent is wrong", func(c *taskCase, _ *taskRun) { add(c, "b", "a.1.", 21) }},
		{"schedule", "", func(c *taskCase, _ *taskRun) { add(c, "b", "a.", 21).Tick = at(20) }},
		{"schedule", "a tick fired twice", func(c *taskCase, _ *taskRun) { add(c, "b", "a.", 21) }},
		{"unique", "", func(c *taskCase, _ *taskRun) { add(c, "b", "a.", 21) }},
		{"unique", "two unique runs were open at once", func(c *taskCase, _ *taskRun) { see(add(c, "b", "a.", 21), 12, "queued") }},
		{"unique", "", addDuringCut("w1", 21)},
		{"unique", "two unique runs were open at once", addDuringCut("w3", 21)},
		{"unique", "two unique runs were open at once", addDuringCut("w1", 12)},
		{"unique", "a unique start got a run that was over", func(c *taskCase, _ *taskRun) { c.accepted = []acceptedTask{{"a", at(20), at(20)}} }},
		{"", "it began before its target ended", func(c *taskCase, _ *taskRun) { c.target.runs[0].recorded[1].logbook["end"][0] = at(12) }},
		{"", "", addLateChild("waking work", 20)},
		{"", "it began before its target ended", addLateChild("waking work", 9)},
		{"", "it began before its target ended", addLateChild("work", 20)},
		{"", "it ran although its target failed; it was told a wrong end", func(c *taskCase, _ *taskRun) { c.target.runs[0].State = "error" }},
		{"", "it was told a wrong end", func(_ *taskCase, r *taskRun) { r.notes = logbookEntry{"after-error": {at(11)}} }},
	} {
		c := &taskCase{
			historyTask: &historyTask{label: "a.", kind: test.kind, failures: 1, retries: taskRetries},
			target:      &taskCase{historyTask: new(historyTask)},
		}
		add(c.target, "target", "target.", 1)
		test.spoil(c, add(c, "a", "a.", 11))
		if got := strings.Join(c.verify(), "; "); got != test.want {
			t.Errorf("case %d: got %q, want %q", i, got, test.want)
		}
	}
}
