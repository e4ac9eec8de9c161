//go:build linux

package e2e_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The kinds of jobs.
const (
	weekPlain    = "plain"   // It has no option about repeats.
	weekOfEntity = "entity"  // The same, but an entity does it.
	weekOnce     = "once"    // Its function says at_most_once.
	weekRetried  = "retried" // The run is marked: it has retries.
)

const (
	weekJobsAtOnce  = 8 // The limit that the jobs of a copy share.
	weekCancelGrace = 3 * weekSecond
	weekLease       = 10 * weekSecond // Of a marked run.
)

type weekAttempt struct {
	process    string
	begin, end weekTime
	outcome    string // Empty unless it has noted its end.
}

func (a *weekAttempt) String() string {
	return fmt.Sprintf("an attempt on %s from %v to %v (%s)", a.process, a.begin, a.end, cmp.Or(a.outcome, "no end"))
}

// isInterrupted reports whether a has not come to an end of its own.
func (a *weekAttempt) isInterrupted() bool { return a.outcome == "" || a.outcome == "canceled" }

// A weekRun is what the diary has about a run.
type weekRun struct {
	id, kind string // A tick has no kind.
	ticket   int
	asked    weekTime
	attempts []*weekAttempt
	state    string // Its outcome, if the trial has asked for that.
	entries  []weekEntry
}

func (r *weekRun) String() string {
	return fmt.Sprintf("the run %s (%s)", r.id, cmp.Or(r.kind, "tick"))
}

func (r *weekRun) has(event string) bool { return r.when(event) != weekNever }

func (r *weekRun) when(event string) weekTime {
	if i := slices.IndexFunc(r.entries, func(e weekEntry) bool { return e.event == event }); i >= 0 {
		return r.entries[i].at
	}
	return weekNever
}

// lastAttempt returns nil if r has not begun.
func (r *weekRun) lastAttempt() *weekAttempt {
	if len(r.attempts) == 0 {
		return nil
	}
	return r.attempts[len(r.attempts)-1]
}

var (
	weekEnds      = []string{"done", "error", "snooze", "canceled", "misread", "unanswered"}
	weekRunEvents = slices.Concat(weekEnds, []string{"begin", "overlap", "deaf", "panic", "isolated", "gone", "stopped", "waited", "outcome", "named"})
)

func (d *weekDiary) findRuns() {
	d.byRun = make(map[string]*weekRun)
	asked := make(map[int]weekEntry)
	for _, e := range d.byEvent["asked"] {
		asked[e.number] = e
	}
	for _, e := range d.entries {
		if !slices.Contains(weekRunEvents, e.event) {
			continue
		}
		r := d.byRun[e.name]
		if r == nil {
			r = &weekRun{id: e.name}
			d.runs, d.byRun[e.name] = append(d.runs, r), r
		}
		if r.ticket == 0 {
			r.ticket = e.number
			r.kind, r.asked = asked[e.number].name, asked[e.number].at
		}
		r.add(e)
	}
}

func (r *weekRun) add(e weekEntry) {
	r.entries = append(r.entries, e)
	switch {
	case e.event == "begin":
		r.attempts = append(r.attempts, &weekAttempt{process: e.process, begin: e.at, end: weekNever})
	case e.event == "outcome":
		r.state = e.process
	case slices.Contains(weekEnds, e.event):
		for _, a := range r.attempts {
			if a.process == e.process && a.outcome == "" {
				a.end, a.outcome = e.at, e.event
			}
		}
	}
}

func weekRoleOf(process string) string { return strings.TrimRight(process, "0123456789.") }

// isDrained reports whether a was interrupted after its process had been told to stop.
func (d *weekDiary) isDrained(a *weekAttempt) bool {
	return a.isInterrupted() && d.has("stop", a.process) && a.end >= d.when("stop", a.process)
}

// mayBeUnstored reports whether a has ended in a copy without state that may have had no store for its outcome.
func (d *weekDiary) mayBeUnstored(a *weekAttempt) bool {
	return d.isStateless() && isWeekCopy(a.process) && d.healthyUntil(a.end) <= a.end+weekSecond
}

// hasCrashed reports whether a crash may have cost the outcome of a. A node saves that within the time punctual.
func (d *weekDiary) hasCrashed(a *weekAttempt, punctual weekTime) bool {
	if d.mayBeUnstored(a) && a.end >= d.when("stop", a.process)-weekTakeover {
		return true // Such a copy leaves nothing behind, even if it stops in order.
	}
	return d.has("crash", a.process) && (d.when("crash", a.process) <= a.end+punctual || d.mayBeUnstored(a))
}

// awaitJobs waits for all accepted jobs, and for another tick of each schedule. It notes the outcomes in the diary.
func (w *week) awaitJobs() {
	all := func(*weekJob) bool { return true }
	w.load.awaitEnds(all)
	since := w.readDiary().last
	w.awaitFact("both schedules tick, and all their runs are done", func(d *weekDiary) bool {
		ticking := make(map[string]bool) // By role.
		for _, r := range d.runs {
			if r.ticket != 0 || !r.has("begin") {
				continue
			}
			if !r.has("done") {
				return false
			}
			if a := r.lastAttempt(); a.begin > since {
				ticking[weekRoleOf(a.process)] = true
			}
		}
		return ticking[weekCopy] && ticking[weekMachine]
	})
	ends := make(map[string]int)
	for _, j := range w.load.selected(all) {
		state := cmp.Or(j.end.State, "absent")
		ends[j.site+" "+state]++
		w.note(weekEntry{event: "outcome", process: state, weekSubject: weekSubject{name: j.ID}, number: j.Order.Task.Ticket})
		if strings.Contains(j.end.Canceller, weekUser) {
			w.noteRun("named", j.ID)
		} else if state != "ok" && j.Order.Task.Fails == 0 {
			w.Logf("%s of %s: %s %s", j.ID, j.Function, state, j.end.Reason)
		}
	}
	w.Logf("jobs: %v; failed requests: %v", ends, w.load.refused)
}

func (v *weekVerdict) judgeJobs(punctual weekTime) {
	for _, r := range v.runs {
		v.judgeOrder(r)
		v.judgeRepeats(r, punctual)
		v.judgeOutcome(r, punctual)
		v.judgeLease(r, punctual)
	}
	v.judgeFailedRequests()
	v.judgeSuccessors()
	v.judgeLimit()
}

// judgeOrder demands that no attempts overlap, that none works after a confirmed Stop, and that Wait returns after the work.
func (v *weekVerdict) judgeOrder(r *weekRun) {
	seen := make(map[string]bool)
	for _, e := range r.entries {
		isWork := e.event == "begin" || slices.Contains(weekEnds, e.event)
		switch {
		case e.event == "overlap":
			v.fault("an attempt of %v on %s overlaps another, at %v", r, e.process, e.at)
		case isWork && seen["stopped"]:
			v.fault("%v works on %s after its Stop: %s at %v", r, e.process, e.event, e.at)
		case e.event == "waited" && !seen["done"]:
			v.fault("Wait has returned before the work of %v was done", r)
		case e.event == "waited":
			v.counts["waits: ended after the work"]++
		case e.event == "stopped" && seen["error"] && !seen["done"]:
			v.counts["stops: after a failed attempt"]++
		case e.event == "stopped" && seen["canceled"]:
			v.counts["stops: during an attempt"]++
		}
		seen[e.event] = true
	}
}

// judgeRepeats demands a cause for each further attempt. With at_most_once, only a snooze is one.
func (v *weekVerdict) judgeRepeats(r *weekRun, punctual weekTime) {
	for i := 1; i < len(r.attempts); i++ {
		last := r.attempts[i-1]
		switch cause := v.causeOfRepeat(r, last, punctual); {
		case r.kind == weekOnce && last.outcome != "snooze":
			v.fault("%v is repeated in spite of at_most_once, after %v", r, last)
		case cause == "":
			v.fault("%v is repeated without a cause, after %v", r, last)
		default:
			v.counts["repeats: "+weekRoleOf(last.process)+" after "+cause]++
		}
	}
}

// causeOfRepeat says why another attempt of r may follow a. It returns "" if none may.
func (d *weekDiary) causeOfRepeat(r *weekRun, a *weekAttempt, punctual weekTime) string {
	isDuring := func(event string) bool {
		return a.isInterrupted() && r.when(event) >= a.begin && r.when(event) < min(a.end+1, weekNever)
	}
	switch {
	case a.outcome == "snooze":
		return "a snooze"
	case a.outcome == "error" && r.kind == weekRetried:
		return "an error"
	case a.outcome == "unanswered":
		return "the loss of its callee"
	case isDuring("panic"):
		return "the failure of its actor"
	case isDuring("isolated"):
		return "the end of its lease"
	case d.isDrained(a):
		return "a drain"
	case d.hasCrashed(a, punctual):
		return "a crash"
	case a.outcome == "canceled" && d.mayBeUnstored(a): // Such a copy gives each run a short lease.
		return "the end of its lease"
	}
	return ""
}

// judgeOutcome demands that a run has done its work, names the user who has stopped it, or has failed by itself and
// had no retries. Only a run with at_most_once may end by an interruption.
func (v *weekVerdict) judgeOutcome(r *weekRun, punctual weekTime) {
	last := cmp.Or(r.lastAttempt(), new(weekAttempt))
	switch {
	case r.state == "": // It is a tick.
	case r.state == "ok" && r.has("done"):
		v.counts["runs: done"]++
	case r.state != "ok" && r.has("named"):
		v.counts["runs: stopped"]++
	case r.state == "absent" && !r.has("begin"):
		v.counts["runs: unconfirmed, and absent"]++
	case r.state == "error" && last.outcome == "error" && r.kind != weekRetried:
		v.counts["runs: failed once"]++
	case r.kind == weekOnce && r.state == "lost" && v.mayBeLost(r, punctual):
		v.counts["runs: at most once through a crash"]++
	case r.kind == weekOnce && r.state == "canceled" && v.isDrained(last):
		v.counts["runs: at most once through a drain"]++
	default:
		v.fault("%v has neither done its work nor been stopped: it has ended as %s, after %v", r, r.state, r.attempts)
	}
}

// mayBeLost reports whether a crash has hit the last attempt of r. One that was about to begin has left no trace.
func (d *weekDiary) mayBeLost(r *weekRun, punctual weekTime) bool {
	if last := r.lastAttempt(); last != nil && last.outcome != "snooze" {
		return d.hasCrashed(last, punctual)
	}
	return d.next("crash", r.asked, func(string) bool { return true }) != weekNever
}

// judgeLease demands that an attempt which is cut off from the servers ends with its lease.
func (v *weekVerdict) judgeLease(r *weekRun, punctual weekTime) {
	switch {
	case !r.has("isolated"):
	case r.when("gone") > r.when("isolated")+weekLease+punctual:
		v.fault("%v has outlived its lease: it was cut off at %v, and gone at %v", r, r.when("isolated"), r.when("gone"))
	default:
		v.counts["leases: ended an attempt"]++
	}
}

// judgeFailedRequests demands that a request which was refused for certain has no run. The run of one that has got no
// answer is judged like any other.
func (v *weekVerdict) judgeFailedRequests() {
	byTicket := make(map[int]*weekRun)
	for _, r := range v.runs {
		byTicket[r.ticket] = r
	}
	for _, e := range v.byEvent["refused"] {
		v.counts["runs: refused"]++
		if r := byTicket[e.number]; r != nil {
			v.fault("%v exists, although its request was refused at %v", r, e.at)
		}
	}
	for _, e := range v.byEvent["unconfirmed"] {
		if r := byTicket[e.number]; r != nil && r.state != "" {
			v.counts["runs: unconfirmed"]++
		}
	}
}

// judgeSuccessors demands that a run waits for the handler that has its text or group, even one that ignores its cancel.
func (v *weekVerdict) judgeSuccessors() {
	for _, e := range v.byEvent["behind"] {
		first, next := v.byRun[e.process], v.byRun[e.name]
		switch end := first.lastAttempt().end; {
		case next.when("begin") < end:
			v.fault("%v has begun at %v, beside the handler of %v", next, next.when("begin"), first)
		case end > max(first.when("deaf")+weekCancelGrace, e.at):
			v.counts["successors: waited for a deaf handler"]++
		}
	}
}

// judgeLimit demands that no copy does more jobs at once than their shared limit allows.
func (v *weekVerdict) judgeLimit() {
	working := make(map[string]int) // By copy.
	for _, e := range v.entries {
		r := v.byRun[e.name]
		if r == nil || !isWeekCopy(e.process) || slices.Contains([]string{"", weekOfEntity}, r.kind) {
			continue
		}
		if slices.Contains(weekEnds, e.event) {
			working[e.process]--
		}
		if e.event != "begin" {
			continue
		}
		working[e.process]++
		if working[e.process] == weekJobsAtOnce {
			v.counts["limits: reached"]++
		} else if working[e.process] > weekJobsAtOnce {
			v.fault("%s does %d jobs at once at %v, above its limit", e.process, working[e.process], e.at)
		}
	}
}
