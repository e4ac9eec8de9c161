//go:build linux

package e2e_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The diary has a line for each event: its time in milliseconds, its kind, a process, a name, a fence and a number.
//
//	start, ready, pause, resume, stop, crash, exit   the trial does or sees this; code has the exit code
//	stateless                                        the copies keep no state
//	apart, no-db, healed                             such a copy is cut off from the others, or from the database; that ends
//	stopping, cleanup                                a copy has seen the signal; its cleanup runs
//	open, close                                      an entity or a term of the singleton begins or ends
//	saved, unsaved                                   a hook has succeeded or failed
//	confirmed                                        a caller has had the answer to a write
//	due, reminded                                    a reminder is queued, for the time in place of the fence; it begins
//	published, heard, lagged                         a price is published or received; an alarm is told of a gap
//	sent, handled                                    Send has accepted a letter; its handler has ended
//	upload, uploaded                                 a slow request begins or ends
//	memory                                           the most MiB that a process has had
//	served, failed                                   a request to the service in place of the name has ended; the fence is its begin
//
// In the events of jobs, the name is the id of a run, and the number is the ticket of its request. Ticks have no ticket.
//
//	asked                                            a request begins; the name is the kind of its job
//	refused, unconfirmed                             it has failed, and the run does not exist, or may exist
//	begin, overlap                                   an attempt begins; another one has its lock
//	done, error, snooze, canceled                    it ends
//	misread, unanswered                              it ends without the results of other runs, or since its callee has gone
//	trapped, deaf                                    it is in the trap that begins the name; it ignores its cancel
//	panic, isolated, gone                            its actor is made to fail; it is cut off from the servers; its lock is free
//	stopped, waited                                  a Stop or a Wait has succeeded
//	behind                                           the run has the text or the group of the run in place of the process
//	outcome, named                                   it has ended, with the state in place of the process; it names the user

// A weekTime is a time of the diary, or the distance between two.
type weekTime int64

const (
	weekSecond weekTime = 1000
	weekNever  weekTime = math.MaxInt64 / 2
	// weekTakeover is how long a name has no holder after a crash, or after the start of the only server, with a reserve.
	weekTakeover = 15 * weekSecond
	// weekVoterSilence is how long copies without state have no voter after they have lost its host, or the database is back.
	weekVoterSilence = 4 * weekSecond
	// weekReconnect is how long processes get to find each other again.
	weekReconnect = 3 * weekSecond
)

func (t weekTime) String() string {
	if t >= weekNever {
		return "never"
	}
	return time.UnixMilli(int64(t)).Format("15:04:05.000")
}

func (t weekTime) duration() time.Duration { return time.Duration(t) * time.Millisecond }

type weekEntry struct {
	at             weekTime
	event, process string
	weekSubject
	number int
}

// A weekSubject is one entity of a name, one term of the singleton, or the letters of one term to one receiver.
type weekSubject struct {
	name  string
	fence uint64
}

// A weekLife is an entity or a term.
type weekLife struct {
	weekEntry          // Its begin.
	closed    weekTime // By its own word.
	worked    weekTime // When its last turn or hook ran.
	hook      string   // "saved", "unsaved", or empty.
	hasWrites bool
}

func (l *weekLife) String() string {
	return fmt.Sprintf("%s with the fence %d, on %s from %v to %v,", l.name, l.fence, l.process, l.at, l.closed)
}

func (l *weekLife) is(kind string) bool { return strings.HasPrefix(l.name, kind+":") }

// isCart reports whether l keeps its writes until its hook saves them.
func (l *weekLife) isCart() bool { return l.is("cart") || l.is("wishlist") }

// A weekSpan is a time of trouble.
type weekSpan struct{ from, to weekTime }

// A weekDiary is what the diary shows.
type weekDiary struct {
	entries   []weekEntry
	byEvent   map[string][]weekEntry
	lives     []*weekLife
	bySubject map[weekSubject]*weekLife
	runs      []*weekRun
	byRun     map[string]*weekRun
	troubles  []weekSpan
	last      weekTime
}

func parseWeekEntry(line string) (e weekEntry, ok bool) {
	fields := strings.Fields(line)
	if len(fields) != 6 || !strings.HasSuffix(line, "\n") {
		return e, false
	}
	at, atErr := strconv.ParseInt(fields[0], 10, 64)
	fence, fenceErr := strconv.ParseUint(fields[4], 10, 64)
	number, numberErr := strconv.Atoi(fields[5])
	return weekEntry{weekTime(at), fields[1], fields[2], weekSubject{fields[3], fence}, number}, errors.Join(atErr, fenceErr, numberErr) == nil
}

func readWeekDiary(text string) *weekDiary {
	d := &weekDiary{byEvent: make(map[string][]weekEntry), bySubject: make(map[weekSubject]*weekLife)}
	for line := range strings.Lines(text) {
		e, ok := parseWeekEntry(line)
		if !ok {
			continue // It is being written.
		}
		d.entries = append(d.entries, e)
		d.byEvent[e.event] = append(d.byEvent[e.event], e)
		d.last = max(d.last, e.at)
		switch l := d.bySubject[e.weekSubject]; {
		case e.event == "open":
			l = &weekLife{weekEntry: e, closed: weekNever}
			d.lives, d.bySubject[e.weekSubject] = append(d.lives, l), l
		case l == nil:
		case e.event == "close":
			l.closed = min(l.closed, e.at)
		case e.event == "saved", e.event == "unsaved":
			l.closed, l.hook = min(l.closed, e.at), e.event
		case e.event == "confirmed":
			l.hasWrites = true
		}
		if l := d.bySubject[e.weekSubject]; l != nil && slices.Contains([]string{"reminded", "heard", "saved"}, e.event) {
			l.worked = e.at
		}
	}
	d.findRuns()
	d.findTroubles()
	if d.isStateless() {
		d.findVoterTroubles()
	}
	return d
}

// when returns the time of the first such event of a process.
func (d *weekDiary) when(event, process string) weekTime {
	return d.next(event, 0, func(p string) bool { return p == process })
}

func (d *weekDiary) has(event, process string) bool { return d.when(event, process) != weekNever }

// next returns the time of the first such event from since on, in a process that matches.
func (d *weekDiary) next(event string, since weekTime, matches func(process string) bool) weekTime {
	for _, e := range d.byEvent[event] {
		if e.at >= since && matches(e.process) {
			return e.at
		}
	}
	return weekNever
}

// end returns when l has ended, also if it could not say so.
func (d *weekDiary) end(l *weekLife) weekTime {
	return min(l.closed, d.when("crash", l.process), d.when("exit", l.process))
}

func isWeekCopy(process string) bool   { return strings.HasPrefix(process, weekCopy) }
func isWeekServer(process string) bool { return strings.HasPrefix(process, weekServer) }

// findTroubles notes when the cluster is not healthy. That is so while a copy or the server is paused, while the database
// or the only server is away, while no copy is ready, and for a takeover after a crash. A deploy is no trouble.
func (d *weekDiary) findTroubles() {
	add := func(from, to weekTime) { d.troubles = append(d.troubles, weekSpan{from, to}) }
	ready := make(map[string]bool) // The copies.
	for _, e := range d.entries {
		same := func(p string) bool { return p == e.process }
		isGone := e.event == "stop" || e.event == "crash"
		switch {
		case e.event == "pause" && (isWeekCopy(e.process) || isWeekServer(e.process)):
			add(e.at, d.next("resume", e.at, same)+weekReconnect)
		case isGone && e.process == weekDatabase:
			add(e.at, d.next("ready", e.at, same)+weekReconnect)
		case (isGone || e.event == "start") && isWeekServer(e.process):
			add(e.at, d.next("ready", e.at, isWeekServer)+weekTakeover)
		case e.event == "ready" && isWeekCopy(e.process):
			ready[e.process] = true
		case isGone && isWeekCopy(e.process):
			delete(ready, e.process)
			if len(ready) == 0 {
				add(e.at, d.next("ready", e.at, isWeekCopy)+weekReconnect)
			}
			if e.event == "crash" {
				add(e.at, e.at+weekTakeover)
			}
		}
	}
}

func (d *weekDiary) isStateless() bool { return len(d.byEvent["stateless"]) > 0 }

// findVoterTroubles notes when copies without state grant no new name. Any of them may host the voter, and the next host
// waits for a takeover from when it has the database. A copy that is apart is as absent as one that is paused.
func (d *weekDiary) findVoterTroubles() {
	ready := make(map[string]bool) // The copies.
	for _, e := range d.entries {
		same := func(p string) bool { return p == e.process }
		isCopy, back := isWeekCopy(e.process), weekNever
		switch {
		case isCopy && e.event == "ready":
			ready[e.process] = true
		case isCopy && e.event == "stop":
			delete(ready, e.process)
		case isCopy && e.event == "crash":
			delete(ready, e.process)
			back = e.at
		case isCopy && e.event == "pause", e.event == "no-db":
			back = e.at
		case e.event == "apart":
			d.troubles = append(d.troubles, weekSpan{e.at, d.next("healed", e.at, same) + weekReconnect})
		case e.process == weekDatabase && e.event == "stop":
			back = d.next("ready", e.at, same)
		}
		if back == weekNever {
			continue
		}
		if len(ready) == 0 {
			back = d.next("start", back, isWeekCopy)
		}
		d.troubles = append(d.troubles, weekSpan{e.at, back + weekVoterSilence + weekTakeover})
	}
}

// healthyUntil returns when the first trouble from since on begins. That is since if the cluster is not healthy then.
func (d *weekDiary) healthyUntil(since weekTime) weekTime {
	until := weekNever
	for _, t := range d.troubles {
		if t.to > since {
			until = min(until, max(t.from, since))
		}
	}
	return until
}

// mayLoseLease reports whether the trial has kept process from the servers for about a lease, at some time between from
// and to. A server that stops must stay for a copy that stops, too, so embedded ones never do that. Copies
// without state have no voter while their database is away.
func (d *weekDiary) mayLoseLease(process string, from, to weekTime) bool {
	const lasting = 7 * weekSecond // A lease lasts for 10 seconds from its last renewal.
	return slices.ContainsFunc(slices.Concat(d.byEvent["pause"], d.byEvent["stop"], d.byEvent["crash"], d.byEvent["apart"]), func(e weekEntry) bool {
		var back weekTime
		switch {
		case e.event == "pause" && (e.process == process || isWeekServer(e.process)):
			back = d.next("resume", e.at, func(p string) bool { return p == e.process })
		case e.event == "apart" && e.process == process:
			back = d.next("healed", e.at, func(p string) bool { return p == process })
		case e.process == weekDatabase && d.isStateless():
			back = d.next("ready", e.at, func(p string) bool { return p == weekDatabase }) + weekVoterSilence
		case e.event == "stop" && d.when("stop", process) <= e.at+weekSecond/10 && d.when("stopping", process) < d.when("exit", e.process):
			return false
		case isWeekServer(e.process):
			back = d.next("ready", e.at, isWeekServer)
		default:
			return false
		}
		return max(from, e.at+lasting) <= min(to, back+weekReconnect)
	})
}

// sleepsThrough reports whether the process of l is paused at that time, has been so for about a lease, and ends l on waking.
func (d *weekDiary) sleepsThrough(l *weekLife, at weekTime) bool {
	same := func(p string) bool { return p == l.process }
	woken := d.next("resume", at, same)
	return woken < d.next("pause", at, same) && d.mayLoseLease(l.process, at, at) && d.end(l) <= woken+weekSecond
}

// mayLoseLink reports whether a copy or the server was killed, paused or apart between from and to. That fails the
// messages in transit.
func (d *weekDiary) mayLoseLink(from, to weekTime) bool {
	carries := func(process string) bool { return isWeekCopy(process) || isWeekServer(process) }
	return min(d.next("crash", from, carries), d.next("pause", from, carries), d.next("apart", from, carries)) <= to
}
