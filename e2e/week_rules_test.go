//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	weekGrace   = 30 * weekSecond
	weekMostMiB = 512
	// weekPunctual is how late a reminder may begin in a healthy cluster. The short week runs beside many other tests.
	weekPunctual, weekPunctualIfShort = 5 * weekSecond, 20 * weekSecond
)

// Each of these counts must be above zero at the end of a week, or a rule has judged nothing. A calm cluster yields the first ones.
var (
	weekCalmCounts = []string{
		"reminders: new", "reminders: alive", "reminders: idle", "reminders: moved", "prices: heard in order", "prices: heard without calls",
		"requests: go", "requests: web", "requests: entities",
	}
	weekEventCounts = []string{
		"writes: kept through a stop", "writes: kept through a kill", "alarms: left a drain", "alarms: moved",
		"terms: followed another", "letters: handled through a stop", "cleanups: ran last",
		"exits: 0 after an earlier error", "exits: 1 for a hook", "exits: 1 for a run", "exits: 0 after a requeue",
		"terms: of an entity followed another", "memory: measured",
		"repeats: go after a crash", "repeats: python after a crash", "repeats: go after a drain", "repeats: python after a drain",
		"repeats: go after the failure of its actor", "repeats: go after the loss of its callee", "repeats: go after an error",
		"runs: failed once", "runs: at most once through a crash", "runs: at most once through a drain",
		"runs: refused", "runs: unconfirmed",
		"stops: during an attempt", "stops: after a failed attempt", "successors: waited for a deaf handler",
		"waits: ended after the work", "limits: reached",
	}
	weekLongCounts = []string{"leases: ended an attempt"}
)

// A weekVerdict is what the rules say about a diary.
type weekVerdict struct {
	*weekDiary
	faults []string
	counts map[string]int
	worst  weekTime // The longest delay of a reminder in a healthy cluster.
}

func newWeekVerdict(d *weekDiary) *weekVerdict {
	return &weekVerdict{weekDiary: d, counts: make(map[string]int)}
}

func (v *weekVerdict) fault(format string, args ...any) {
	v.faults = append(v.faults, fmt.Sprintf(format, args...))
}

func (s *weekSite) readDiary() *weekDiary {
	text, err := os.ReadFile(filepath.Join(s.dir, "diary"))
	s.check(err)
	return readWeekDiary(string(text))
}

func (w *week) punctual() weekTime {
	if w.isShort {
		return weekPunctualIfShort
	}
	return weekPunctual
}

// awaitDiary returns when holds, or when the patience is over. The rules then say what is missing.
func (w *week) awaitDiary(holds func(*weekVerdict) bool) {
	for deadline := time.Now().Add(weekPatience); time.Now().Before(deadline); time.Sleep(time.Second) {
		v := newWeekVerdict(w.readDiary())
		v.judgeReminders(w.punctual())
		v.judgeAlarms(w.punctual())
		v.judgeRequests(w.punctual())
		if holds(v) {
			return
		}
	}
}

// awaitCalmWork lets the visitors go on if the events have left the cluster too little healthy time.
func (w *week) awaitCalmWork() {
	w.awaitDiary(func(v *weekVerdict) bool {
		return !slices.ContainsFunc(weekCalmCounts, func(name string) bool { return v.counts[name] == 0 })
	})
}

func (w *week) awaitReminders() {
	w.awaitDiary(func(v *weekVerdict) bool { return v.counts["reminders: never begun"] == 0 })
}

// checkDiary applies the rules, when all processes have ended.
func (w *week) checkDiary() {
	v := newWeekVerdict(w.readDiary())
	v.judge(w.punctual(), w.stored, func(process string) string { return strings.Join(w.stopped[process].printed(), "\n") })
	needed := slices.Concat(weekCalmCounts, weekEventCounts)
	if !w.isShort {
		needed = append(needed, weekLongCounts...)
	}
	for _, name := range needed {
		if v.counts[name] == 0 {
			v.fault("a rule has judged nothing: %s", name)
		}
	}
	for _, fault := range v.faults {
		w.Error(fault)
	}
	var lines []string
	for name, count := range v.counts {
		lines = append(lines, fmt.Sprintf("%s: %d", name, count))
	}
	slices.Sort(lines)
	w.Logf("judged:\n%s\nreminders: %d of %d judged, worst delay %v", strings.Join(lines, "\n"),
		len(v.byEvent["due"])-v.counts["reminders: not judged"], len(v.byEvent["due"]), v.worst.duration())
}

// stored returns what the store has for a name.
func (w *week) stored(name string) []int {
	f, err := os.Open(filepath.Join(w.dir, "store", name))
	w.check(err)
	defer f.Close()
	var row struct{ Numbers []int }
	w.check(json.NewDecoder(f).Decode(&row))
	return row.Numbers
}

func (v *weekVerdict) judge(punctual weekTime, stored func(name string) []int, output func(process string) string) {
	v.judgeWrites(stored)
	v.judgeReminders(punctual)
	v.judgeAlarms(punctual)
	v.judgeTerms()
	v.judgeLetters()
	v.judgeJobs(punctual)
	v.judgeRequests(punctual)
	v.judgeMemory()
	for _, e := range v.byEvent["code"] {
		if isWeekCopy(e.process) {
			v.judgeCleanup(e.process)
		}
		v.judgeExit(e.process, e.number, output(e.process))
	}
}

// judgeRequests demands that no service fails or hangs for long in a healthy cluster. A single request may fail.
func (v *weekVerdict) judgeRequests(punctual weekTime) {
	services := make(map[string][]weekEntry)
	for _, e := range slices.Concat(v.byEvent["served"], v.byEvent["failed"]) {
		services[e.name] = append(services[e.name], e)
	}
	for name, requests := range services {
		for _, r := range requests {
			from := weekTime(r.fence)
			to := min(from+2*punctual, v.healthyUntil(from))
			if slices.ContainsFunc(requests, func(e weekEntry) bool { return e.event == "served" && e.at > from && e.at <= to }) {
				v.counts["requests: "+name]++
				continue
			}
			isWanted := slices.ContainsFunc(requests, func(e weekEntry) bool { return weekTime(e.fence) <= to && e.at >= to-weekSecond })
			if isWanted && to == from+2*punctual {
				v.fault("%s has served no request from %v to %v, in a healthy cluster", name, from, to)
				break
			}
		}
	}
}

// judgeMemory finds only a gross leak, because a week lasts for minutes.
func (v *weekVerdict) judgeMemory() {
	for _, e := range v.byEvent["memory"] {
		v.counts["memory: measured"]++
		v.counts["memory: most MiB"] = max(v.counts["memory: most MiB"], e.number)
		if e.number > weekMostMiB {
			v.fault("%s has taken %d MiB of memory", e.process, e.number)
		}
	}
}

// judgeWrites demands that the store has each confirmed write. Only a cart may lose some: if it is killed, or loses its lease.
func (v *weekVerdict) judgeWrites(stored func(name string) []int) {
	for _, e := range v.byEvent["confirmed"] {
		l := v.bySubject[e.weekSubject]
		end := v.end(l)
		isKilled := l.closed == weekNever && v.has("crash", l.process)
		switch {
		case l.is("draft"): // It is there to fail.
		case slices.Contains(stored(l.name), e.number):
			v.counts["writes: kept"]++
			if l.isCart() && end >= v.when("stop", l.process) {
				v.counts["writes: kept through a stop"]++
			} else if l.is("account") && isKilled {
				v.counts["writes: kept through a kill"]++
			}
		case l.isCart() && l.hook == "" && v.when("crash", l.process) <= end+weekSecond:
			v.counts["writes: of a killed cart"]++
		case l.isCart() && l.hook == "" && v.mayLoseLease(l.process, end, end):
			v.counts["writes: of a cart without a lease"]++
		default:
			v.fault("%v has lost the write %d, which was confirmed at %v; its hook: %q", l, e.number, e.at, l.hook)
		}
	}
}

// judgeReminders demands that each reminder begins, never early, and in a healthy cluster at most that late.
func (v *weekVerdict) judgeReminders(punctual weekTime) {
	began := make(map[int]weekTime)
	for _, e := range slices.Backward(v.byEvent["reminded"]) {
		began[e.number] = e.at
	}
	for _, e := range v.byEvent["due"] {
		at, ok := began[e.number]
		if !ok {
			at = v.last
			v.counts["reminders: never begun"]++
			v.fault("the reminder %d of %s, due at %v, has never begun", e.number, e.name, weekTime(e.fence))
		} else if at < weekTime(e.fence) {
			v.fault("the reminder %d of %s, due at %v, has begun early, at %v", e.number, e.name, weekTime(e.fence), at)
		}
		due := max(weekTime(e.fence), e.at) // Queue may have taken longer than the delay.
		until := v.healthyUntil(due)
		delay, state := min(at, until)-due, v.stateOf(e.name, weekTime(e.fence))
		if until == due || (until < at || !ok) && delay <= punctual {
			v.counts["reminders: not judged"]++
			continue
		}
		v.counts["reminders: "+state]++
		v.worst = max(v.worst, delay)
		if delay > punctual {
			v.fault("the reminder %d of %s (%s), due at %v, is %v late in a healthy cluster", e.number, e.name, state, due, (at - due).duration())
		}
	}
}

// stateOf says what had last happened to the entity of that name at a time.
func (d *weekDiary) stateOf(name string, at weekTime) string {
	state := "new"
	for _, l := range d.lives {
		if l.name != name || l.at >= at {
			continue
		}
		switch end := d.end(l); {
		case end > at && state == "moved": // This is where it has moved to.
		case end > at:
			state = "alive"
		case end >= min(d.when("stop", l.process), d.when("crash", l.process)):
			state = "moved"
		default:
			state = "idle"
		}
	}
	return state
}

// judgeAlarms demands that an alarm lives until its copy stops. It must then end before the grace does, and start elsewhere.
func (v *weekVerdict) judgeAlarms(punctual weekTime) {
	for _, l := range v.lives {
		if !l.is("alarm") {
			continue
		}
		v.judgePrices(l)
		end, stop := v.end(l), v.when("stop", l.process)
		switch {
		case end == weekNever, end == v.when("crash", l.process):
		case end >= stop+weekGrace-weekSecond:
			v.fault("%v has held the drain that began at %v", l, stop)
		case end >= stop:
			v.counts["alarms: left a drain"]++
			v.judgeSuccessor(l, end+punctual)
		case !v.has("ready", l.process), v.mayLoseLease(l.process, end, end): // A broken version stops by itself.
		case end < l.at+weekSecond && v.healthyUntil(l.at) == l.at: // Subscribe may have failed.
		default:
			v.fault("%v has gone deaf: it has ended although its copy goes on", l)
		}
	}
}

// judgeSuccessor demands that the alarm l has started again by a deadline, if the cluster is healthy until then.
func (v *weekVerdict) judgeSuccessor(l *weekLife, deadline weekTime) {
	hasSuccessor := slices.ContainsFunc(v.lives, func(next *weekLife) bool { return next.name == l.name && next.at > l.at && next.at <= deadline })
	if hasSuccessor {
		v.counts["alarms: moved"]++
	} else if v.healthyUntil(l.closed) > deadline {
		v.fault("%v has gone deaf: it has no successor at %v", l, deadline)
	}
}

// judgePrices demands that an alarm hears each price once and in order, or is told of the gap.
func (v *weekVerdict) judgePrices(l *weekLife) {
	var owed []weekEntry // Published since it has subscribed, and not yet heard.
	for _, e := range v.byEvent["published"] {
		if e.at > l.at {
			owed = append(owed, e)
		}
	}
	owed = owed[min(1, len(owed)):] // Its Publish may have begun earlier.
	last, isTold := 0, false
	for _, e := range v.entries {
		switch {
		case e.weekSubject != l.weekSubject:
		case e.event == "lagged":
			v.counts["prices: gaps that were told"]++
			isTold = true
		case e.event == "heard" && e.number <= last:
			v.fault("%v has heard %d after %d", l, e.number, last)
		case e.event == "heard":
			if len(owed) > 0 && owed[0].number < e.number && !isTold {
				v.fault("%v has missed %d in silence, and heard %d at %v", l, owed[0].number, e.number, e.at)
			}
			for len(owed) > 0 && owed[0].number <= e.number {
				owed = owed[1:]
			}
			last, isTold = e.number, false
			v.counts["prices: heard in order"]++
			if e.at > l.at+5*weekSecond { // An alarm would be idle by now.
				v.counts["prices: heard without calls"]++
			}
		}
	}
	end := min(v.end(l), v.last)
	if i := slices.IndexFunc(owed, func(e weekEntry) bool { return min(end, v.healthyUntil(e.at)) > e.at+10*weekSecond }); i >= 0 {
		v.fault("%v has gone deaf: it has not heard %d, which was published at %v", l, owed[i].number, owed[i].at)
	}
}

// judgeTerms demands that a term of the singleton or of an entity begins after the end of the last one, and has a higher
// fence. Only the fence protects against a term whose process is paused for longer than its lease.
func (v *weekVerdict) judgeTerms() {
	latest := make(map[string]*weekLife)
	for _, l := range v.lives {
		last := latest[l.name]
		latest[l.name] = l
		if last == nil {
			continue
		}
		end := v.end(last)
		if l.name == "clock" {
			v.counts["terms: followed another"]++
		} else {
			v.counts["terms: of an entity followed another"]++
			end = max(end-weekSecond, last.worked) // An entity notes its end in a goroutine for which nobody waits.
		}
		if end > l.at && !v.sleepsThrough(last, l.at) || last.fence >= l.fence {
			v.fault("%v overlaps %v or has no higher fence", l, last)
		}
	}
}

// A weekLetter is a message that Send has accepted.
type weekLetter struct {
	weekEntry
	handled weekTime
}

func (d *weekDiary) letters() (all []weekLetter) {
	type id struct {
		weekSubject
		number int
	}
	handled := make(map[id]weekTime)
	for _, e := range d.byEvent["handled"] {
		handled[id{e.weekSubject, e.number}] = e.at
	}
	for _, e := range d.byEvent["sent"] {
		at, ok := handled[id{e.weekSubject, e.number}]
		if !ok {
			at = weekNever
		}
		all = append(all, weekLetter{e, at})
	}
	return all
}

// judgeLetters demands that the letters of the singleton are handled once and in order. Only a crash, a pause or the loss
// of a lease may drop some.
func (v *weekVerdict) judgeLetters() {
	next := make(map[weekSubject]int)
	for _, e := range v.byEvent["handled"] {
		if e.fence != 0 && e.number < next[e.weekSubject] {
			v.fault("the letter %d of the term %d to the %s is handled twice or out of order, at %v", e.number, e.fence, e.name, e.at)
		}
		next[e.weekSubject] = e.number + 1
	}
	for _, m := range v.letters() {
		term := v.bySubject[weekSubject{"clock", m.fence}]
		switch {
		case term == nil: // A request has sent it.
		case m.handled != weekNever:
			v.counts["letters: handled"]++
			if m.handled > v.when("stopping", m.process) {
				v.counts["letters: handled through a stop"]++
			}
		case v.mayDrop(m, term):
			v.counts["letters: dropped by a crash, a pause or an outage"]++
		default:
			v.fault("%v has sent the letter %d to the %s at %v, which was dropped", term, m.number, m.name, m.at)
		}
	}
}

// mayDrop reports whether the trial has done what may cost the letter m of a term.
func (d *weekDiary) mayDrop(m weekLetter, term *weekLife) bool {
	end := d.end(term)
	if end == d.when("crash", m.process) || d.mayLoseLease(m.process, end, end) {
		return true
	}
	if m.name == "desk" {
		return false
	}
	// The inbox may have been on any copy, and it needs the servers to start again.
	return d.mayLoseLink(m.at-weekTakeover, m.at+weekTakeover) ||
		slices.ContainsFunc(d.byEvent["ready"], func(e weekEntry) bool {
			isThere := isWeekCopy(e.process) && e.at < m.at && d.when("exit", e.process) > m.at
			return isThere && d.mayLoseLease(e.process, m.at-weekTakeover, m.at+weekTakeover)
		})
}
