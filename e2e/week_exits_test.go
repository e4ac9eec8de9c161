//go:build linux

package e2e_test

import (
	"regexp"
	"slices"
)

// weekBlur is how long before a signal an error may be and still reach its node after it.
const weekBlur = weekSecond / 2

// weekShortID is the length of the end of an id by which output may name a run.
const weekShortID = 8

// A weekLoss is a reason for a process to exit with 1.
type weekLoss struct {
	what    string
	pattern string // The output must match it.
	isSure  bool   // Otherwise it may be from before the signal, or no loss at all.
}

// judgeExit compares the exit code of an orderly stop with what the process has recorded, and with the outcomes of its runs.
func (v *weekVerdict) judgeExit(process string, code int, output string) {
	losses := slices.Concat(v.lostHooks(process), v.lostLetters(process), v.lostWork(process), v.lostRuns(process))
	sure := slices.DeleteFunc(slices.Clone(losses), func(l weekLoss) bool { return !l.isSure })
	switch {
	case len(sure) > 0 && code == 1:
		seen := make(map[string]bool)
		for _, l := range sure {
			if !regexp.MustCompile(l.pattern).MatchString(output) {
				v.fault("%s has exited with 1 for %s, but its output lacks %s", process, l.what, l.pattern)
			} else if !seen[l.what] {
				v.counts["exits: 1 for "+l.what]++
			}
			seen[l.what] = true
		}
	case len(sure) > 0:
		v.fault("%s has exited with %d in spite of %s: %s", process, code, sure[0].what, sure[0].pattern)
	case len(losses) > 0 && (code == 0 || code == 1):
		v.counts["exits: not judged, with a doubt about "+losses[0].what]++
	case code != 0:
		v.fault("%s has exited with %d, although its stop at %v has lost nothing", process, code, v.when("stop", process))
	case slices.ContainsFunc(v.runs, func(r *weekRun) bool { return v.isRequeuedBy(r, process) }):
		v.counts["exits: 0 after a requeue"]++
	case slices.ContainsFunc(v.byEvent["handled"], func(e weekEntry) bool { return e.process == process && e.name == "wrong" }):
		v.counts["exits: 0 after an earlier error"]++
	}
}

// lostHooks returns the hooks that have failed or were skipped since the signal.
func (d *weekDiary) lostHooks(process string) (losses []weekLoss) {
	for _, l := range d.lives {
		hasHook := l.isCart() || l.is("draft")
		if l.process != process || !hasHook || l.hook == "saved" || l.closed < d.when("stop", process)-weekBlur {
			continue
		}
		hasStarted := l.hasWrites || l.hook != "" // No hook is owed to an entity that was canceled while it started.
		losses = append(losses, weekLoss{"a hook", regexp.QuoteMeta("entity:"+l.name) + `\b`, hasStarted && l.closed >= d.when("stopping", process)})
	}
	return losses
}

// lostLetters returns the letters that were pending at the signal or sent later, and were not handled before the exit.
func (d *weekDiary) lostLetters(process string) (losses []weekLoss) {
	stop, exit := d.when("stop", process), min(d.when("cleanup", process), d.when("exit", process))
	passed := make(map[weekSubject]bool) // A later letter was handled before the signal, so this one had ended.
	for _, m := range slices.Backward(d.letters()) {
		if m.process != process || passed[m.weekSubject] {
			continue
		}
		passed[m.weekSubject] = m.handled < stop
		term := d.bySubject[weekSubject{"clock", m.fence}]
		if term != nil && term.closed < stop-weekBlur {
			continue // The loss of its lease has canceled it.
		}
		// The loss of its link fails a letter, even a handled one, when the sender notices it.
		mayHaveFailed := m.name == "inbox" && d.mayLoseLink(stop-weekTakeover, stop)
		if m.handled > exit || mayHaveFailed {
			isSure := m.handled == weekNever && (m.at >= stop || !mayHaveFailed && (term == nil || term.closed >= d.when("stopping", process)))
			losses = append(losses, weekLoss{"a message", `(?m)^error: (?s:.*)message`, isSure})
		}
	}
	return losses
}

// lostWork returns the request that has not ended.
func (d *weekDiary) lostWork(process string) []weekLoss {
	if d.has("upload", process) && !d.has("uploaded", process) {
		return []weekLoss{{"work that has not ended", `(?m)^error: (?s:.*)has not ended`, true}}
	}
	return nil
}

// lostRuns returns the runs that the stop has ended for good. A copy without state also loses a result that it cannot store.
func (d *weekDiary) lostRuns(process string) (losses []weekLoss) {
	for _, r := range d.runs {
		for _, a := range r.attempts {
			if a.process != process {
				continue
			}
			isFinal := a == r.lastAttempt() && r.state != "ok" && r.state != ""
			if isFinal && d.isDrained(a) && !r.has("named") {
				losses = append(losses, weekLoss{"a run", r.id[max(0, len(r.id)-weekShortID):], true})
			} else if d.mayBeUnstored(a) && a.end >= d.when("stop", process)-weekTakeover {
				losses = append(losses, weekLoss{what: "a result"})
			}
		}
	}
	return losses
}

// isRequeuedBy reports whether the stop of process has interrupted an attempt of r, and another has followed.
func (d *weekDiary) isRequeuedBy(r *weekRun, process string) bool {
	return slices.ContainsFunc(r.attempts, func(a *weekAttempt) bool { return a.process == process && a != r.lastAttempt() && d.isDrained(a) })
}

// judgeCleanup demands that the cleanup of a copy runs once, after its work and its hooks.
func (v *weekVerdict) judgeCleanup(process string) {
	var since []string // Its events from the cleanup on.
	for _, e := range v.entries {
		isWork := slices.Contains([]string{"saved", "unsaved", "handled", "reminded", "heard", "published", "uploaded", "done", "canceled"}, e.event)
		if e.process == process && (e.event == "cleanup" || isWork && since != nil) {
			since = append(since, e.event)
		}
	}
	if len(since) == 1 {
		v.counts["cleanups: ran last"]++
	} else {
		v.fault("the cleanup of %s has not run once and last: %v", process, since)
	}
}
