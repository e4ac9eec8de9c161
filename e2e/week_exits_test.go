//go:build linux

package e2e_test

import (
	"regexp"
	"slices"
)

// weekBlur is how long before a signal an error may be and still reach its node after it.
const weekBlur = weekSecond / 2

// A weekLoss is a reason for a copy to exit with 1.
type weekLoss struct {
	what    string
	pattern string // The output must match it.
	isSure  bool   // Otherwise it may be from before the signal, or no loss at all.
}

// judgeExit compares the exit code of an orderly stop with what the copy has recorded.
func (v *weekVerdict) judgeExit(process string, code int, output string) {
	losses := slices.Concat(v.lostHooks(process), v.lostLetters(process), v.lostWork(process))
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
	case v.has("cut", process):
		v.counts["exits: 0 after the cancel of a job"]++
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

// lostWork returns the request that has not ended. A job that returns after its cancel has ended, and its run learns of that.
func (d *weekDiary) lostWork(process string) []weekLoss {
	if d.has("upload", process) && !d.has("uploaded", process) {
		return []weekLoss{{"work that has not ended", `(?m)^error: (?s:.*)has not ended`, true}}
	}
	return nil
}

// judgeCleanup demands that the cleanup of a copy runs once, after its work and its hooks.
func (v *weekVerdict) judgeCleanup(process string) {
	var since []string // Its events from the cleanup on.
	for _, e := range v.entries {
		isWork := slices.Contains([]string{"saved", "unsaved", "handled", "reminded", "heard", "published", "uploaded", "cut"}, e.event)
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
