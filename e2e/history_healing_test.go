//go:build linux

package e2e_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// instant is how long a running machine may take to notice something: that a job has exited, or that its lease is over.
	instant = time.Second
	// lingerTime is how long a pool lets the children of a program live after it. The run ends only then.
	lingerTime = time.Second
)

// An allowance is a case in which no cluster can keep a rule. Each use is printed.
type allowance string

const (
	endedAfterNode   allowance = "ended after its node"
	hadNotExited     allowance = "had not exited when its machine stopped"
	endedJustBefore  allowance = "ended an instant before its node"
	endedAsStopped   allowance = "ended as it was stopped"
	workedOnWaking   allowance = "worked for an instant after waking"
	queuedOnWaking   allowance = "was queued by a lost attempt after its tree had ended"
	existedAsleep    allowance = "had processes on a sleeping machine"
	toldWithoutStore allowance = "was silent after an end that was told without the store"
)

// A faultSpan is a fault as it has happened.
type faultSpan struct {
	kind     string
	host     string
	from, to time.Time
	halted   time.Time     // When the node was frozen or killed, or zero.
	caught   []string      // The jobs that had processes at that moment.
	waking   time.Duration // How long the test took to continue all processes after a sleep.
}

func (f faultSpan) endsNode() bool {
	return slices.Contains([]string{"kill", "kill-shims", "drain", "power", "vanish"}, f.kind)
}

// A faultLog has the faults of a history. Those of one host are in order.
type faultLog []faultSpan

// sleepAt returns the sleep in which host was at that time, or from which it was waking.
func (l faultLog) sleepAt(host string, at time.Time) (faultSpan, bool) {
	return l.first(func(f faultSpan) bool {
		return f.kind == "sleep" && f.host == host && at.After(f.halted) && at.Before(f.to.Add(f.waking+instant))
	})
}

// deathAfter returns the fault that has ended the node which host had at that time.
func (l faultLog) deathAfter(host string, at time.Time) (faultSpan, bool) {
	return l.first(func(f faultSpan) bool { return f.endsNode() && f.host == host && at.Before(f.to) })
}

// hasVanished reports whether the computer that was host at that time has gone for good.
func (l faultLog) hasVanished(host string, at time.Time) bool {
	return slices.ContainsFunc(l, func(f faultSpan) bool { return f.kind == "vanish" && f.host == host && at.Before(f.to) })
}

func (l faultLog) first(matches func(faultSpan) bool) (faultSpan, bool) {
	if i := slices.IndexFunc(l, matches); i >= 0 {
		return l[i], true
	}
	return faultSpan{}, false
}

// awake returns for how long the node of host was not frozen between two times.
func (l faultLog) awake(host string, from, to time.Time) time.Duration {
	whole := to.Sub(from)
	left := whole
	for _, f := range l {
		if f.host == host && (f.kind == "freeze" || f.kind == "sleep") {
			left -= max(0, min(f.to.Add(f.waking).Sub(from), whole)-max(f.halted.Sub(from), 0))
		}
	}
	return left
}

// mayCutOff reports whether a fault between two times can have kept host from the store.
func (l faultLog) mayCutOff(host string, from, to time.Time) bool {
	return l.has(func(other string) bool { return other == host || isOfStore(other) }, from, to)
}

// has reports whether a selected host had a fault between two times. A slow link does not count, because it must cut
// nobody off.
func (l faultLog) has(selects func(host string) bool, from, to time.Time) bool {
	return slices.ContainsFunc(l, func(f faultSpan) bool {
		return selects(f.host) && f.kind != "slow" && f.from.Before(to) && f.to.After(from)
	})
}

// isOfStore reports whether host has the store, or is on the way to it.
func isOfStore(host string) bool { return host[0] != 'w' }

// A healingCase is a run as it is listed in the end, with what has happened to it and to its machine.
type healingCase struct {
	historyRun
	job       *historyJob
	logbook   logbookEntry
	lostAt    time.Time // When somebody first said that it is lost, or zero.
	stoppedAt time.Time // When its node began to stop the job, or zero.
	hasLease  bool      // Whether its machine has historyLease.
	faults    faultLog

	allow func(a allowance, gap time.Duration)
}

// host returns the machine of the run.
func (r *historyRun) host() string {
	name, _, _ := strings.Cut(r.Node.Name, "-")
	return name
}

// excuseSleep returns the logbook without the records that a sleep makes inevitable. The processes of a sleeping machine
// hold their locks, and they wake together with the shim that kills them.
func (c *healingCase) excuseSleep() logbookEntry {
	kept := make(logbookEntry)
	for what, times := range c.logbook {
		for _, at := range times {
			rival, isOverlap := strings.CutPrefix(what, "overlap@")
			_, isRivalAsleep := c.faults.sleepAt(rival, at)
			own, isWaking := c.faults.sleepAt(c.host(), at)
			switch {
			case isWaking && at.After(own.to) && slices.Contains(own.caught, c.job.id) && c.wasGivenUp(at):
				c.allow(workedOnWaking, at.Sub(own.to))
				kept["waking "+what] = append(kept["waking "+what], at)
			case isOverlap && isRivalAsleep && rival != c.host():
				c.allow(existedAsleep, 0)
			case isOverlap:
				kept["overlap"] = append(kept["overlap"], at)
			default:
				kept[what] = append(kept[what], at)
			}
		}
	}
	return kept
}

// wasGivenUp reports whether the run may have had its verdict at that time. Lists show a verdict a little later, so a
// sleep that has outlasted the lease counts, too.
func (c *healingCase) wasGivenUp(at time.Time) bool {
	own, _ := c.faults.sleepAt(c.host(), at)
	return !c.lostAt.IsZero() && (c.lostAt.Before(at) || own.to.Sub(own.halted) > historyLease)
}

// verifyLeftovers checks the moments at which a cancel was acknowledged while the job had processes.
func (c *healingCase) verifyLeftovers() []string {
	for _, at := range c.job.leftovers {
		if _, isAsleep := c.faults.sleepAt(c.host(), at); !isAsleep || c.lostAt.IsZero() {
			return []string{"an acknowledged cancel left a process"}
		}
		c.allow(existedAsleep, 0)
	}
	return nil
}

// verifySuccess checks that a job which has worked to its end, on a machine that is still there, is listed so.
func (c *healingCase) verifySuccess() []string {
	isListedSo := c.State == "ok" || c.State == "error" // runEvidence checks which of them is right.
	if isListedSo || !isFinalState(c.State) || len(c.logbook["start"]) == 0 || len(c.logbook["end"]) == 0 {
		return nil
	}
	start, end := c.logbook["start"][0], c.logbook["end"][0]
	if slices.ContainsFunc(c.logbook["signal"], end.After) || c.State == "lost" && c.faults.hasVanished(c.host(), start) {
		return nil
	}
	limit := instant
	if c.job.mode == "daemon" || c.job.group != "" {
		limit += lingerTime
	}
	death, hasDied := c.faults.deathAfter(c.host(), start)
	isKilled := hasDied && death.kind != "drain"
	sleep, hasSlept := c.faults.first(func(f faultSpan) bool {
		return f.kind == "sleep" && slices.Contains(f.caught, c.job.id) && end.Before(f.to)
	})
	stopped := cmp.Or(c.stoppedAt, c.Ended)
	untilDeath, untilStop := c.faults.awake(c.host(), end, death.halted), c.faults.awake(c.host(), end, stopped)
	switch {
	case isKilled && end.After(death.halted):
		c.allow(endedAfterNode, end.Sub(death.halted))
	case isKilled && slices.Contains(death.caught, c.job.id), hasSlept && c.hasExpiredIn(sleep):
		c.allow(hadNotExited, 0)
	case isKilled && untilDeath < limit:
		c.allow(endedJustBefore, untilDeath)
	case c.State == "canceled" && untilStop < limit, c.isLeaseLoss() && stopped.Sub(end).Abs() < limit:
		c.allow(endedAsStopped, untilStop)
	default:
		return []string{"it has worked to its end, but is listed as " + c.State}
	}
	return nil
}

// hasExpiredIn reports whether the lease has ended a job that had processes during a sleep. The kernel kills its frozen
// shim, so the node has to search for these processes after waking, and does not end the run within lingerTime. The run
// is then lost, or canceled if a cancel reaches the job during that search.
func (c *healingCase) hasExpiredIn(sleep faultSpan) bool {
	if c.State != "canceled" {
		return c.isLeaseLoss()
	}
	return c.hasLease && sleep.to.Sub(sleep.halted) > historyLease && c.stoppedAt.After(sleep.to)
}

// hasLostItsLease reports whether the run was lost by its lease, and a fault explains that. A cluster needs time to recover
// from a fault, for which it gets the time of one more lease.
func (c *healingCase) hasLostItsLease() bool {
	if !c.isLeaseLoss() {
		return false
	}
	from, to := c.Ended, c.Ended
	if times := slices.Concat(slices.Collect(maps.Values(c.logbook))...); len(times) > 0 {
		from = slices.MaxFunc(times, time.Time.Compare)
		to = from.Add(instant)
	} else if c.isVerdict() { // The clock of its server may be wrong.
		from, to = c.lostAt.Add(-historyLease), c.lostAt
	}
	return c.faults.mayCutOff(c.host(), from.Add(-2*historyLease), to)
}

// describeSettling says, for each restart of a worker, how long it took until the runs of its predecessor were seen to be
// over. That includes the pause between two lists. overAt has that time by the id of a job.
func describeSettling(cases []*healingCase, faults faultLog, overAt map[string]time.Time) (all []string) {
	for _, f := range faults {
		var waits []time.Duration
		for _, c := range cases {
			if c.host() != f.host || len(c.logbook["start"]) == 0 || !overAt[c.job.id].After(f.to) {
				continue
			}
			if death, _ := faults.deathAfter(f.host, c.logbook["start"][0]); death.to.Equal(f.to) {
				waits = append(waits, overAt[c.job.id].Sub(f.to))
			}
		}
		if len(waits) == 0 || f.kind == "vanish" {
			continue
		}
		text := fmt.Sprintf("%s %s: %d runs in %.1f s", f.kind, f.host, len(waits), slices.Max(waits).Seconds())
		if faults.mayCutOff(f.host, f.to, f.to.Add(slices.Max(waits))) {
			text += " (beside another fault)"
		}
		all = append(all, text)
	}
	return all
}

// In each case, the job a has begun on w1 at second 1, and its run was called lost at second 30.
func TestHealingEvidence_allowsOnlyTheInevitable(t *testing.T) {
	t.Parallel()
	const wrong = "it has worked to its end, but is listed as lost"
	at := func(second float64) time.Time { return time.UnixMilli(int64(second * 1000)) }
	span := func(kind, host string, from, to float64, caught ...string) faultSpan {
		return faultSpan{kind, host, at(from), at(to), at(from), caught, 0}
	}
	for i, c := range []struct {
		record string
		second float64
		faults faultLog
		want   allowance // Or a violation.
	}{
		{"end", 5, nil, wrong},
		{"end", 5, faultLog{span("power", "w1", 7, 9)}, wrong},
		{"end", 5, faultLog{span("power", "w2", 5.1, 9)}, wrong},
		{"end", 5, faultLog{span("drain", "w1", 5.1, 9)}, wrong},
		{"end", 5, faultLog{span("freeze", "w1", 4, 40)}, wrong},
		{"end", 5, faultLog{span("vanish", "w1", 0, 0.5)}, wrong},
		{"end", 5, faultLog{span("vanish", "w1", 7, 9)}, ""},
		{"end", 5, faultLog{span("power", "w1", 5.1, 9)}, endedJustBefore},
		{"end", 5, faultLog{span("freeze", "w1", 4, 8), span("kill", "w1", 8.1, 9)}, endedJustBefore},
		{"end", 5, faultLog{span("power", "w1", 7, 9, "a")}, hadNotExited},
		{"end", 5, faultLog{span("kill-shims", "w1", 4, 9)}, endedAfterNode},
		{"work", 40.1, faultLog{span("sleep", "w1", 4, 40, "a")}, workedOnWaking},
		{"work", 42, faultLog{span("sleep", "w1", 4, 40, "a")}, "late"},
		{"work", 40.1, faultLog{span("sleep", "w1", 4, 40)}, "late"},
		{"work", 40.1, faultLog{span("freeze", "w1", 4, 40, "a")}, "late"},
		{"overlap@w2", 5, faultLog{span("sleep", "w2", 4, 40)}, existedAsleep},
		{"overlap@w2", 5, faultLog{span("freeze", "w2", 4, 40)}, "overlap"},
		{"overlap@w3", 5, faultLog{span("sleep", "w2", 4, 40)}, "overlap"},
	} {
		var got []string
		r := &healingCase{
			historyRun: historyRun{State: "lost", Node: identity.NodeID{Name: "w1"}, Ended: at(30)},
			job:        &historyJob{id: "a"}, logbook: logbookEntry{"start": {at(1)}, c.record: {at(c.second)}}, lostAt: at(30), faults: c.faults,
			allow: func(a allowance, _ time.Duration) { got = append(got, string(a)) },
		}
		r.logbook = r.excuseSleep()
		found := r.verifySuccess()
		got = slices.Concat(got, found, trueKeys(map[string]bool{"late": r.logbook.hasAfter(r.lostAt, "work"), "overlap": len(r.logbook["overlap"]) > 0}))
		if strings.Join(got, "; ") != string(c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

// The job a has worked to its end just before a sleep, and a cancel reaches it 3 seconds after that sleep.
func TestHealingEvidence_allowsALateCancelOnlyAfterTheLease(t *testing.T) {
	t.Parallel()
	asleep := time.Unix(5, 0)
	for _, c := range []struct {
		lasts               time.Duration
		caught              string
		hasLease, isAllowed bool
	}{
		{2 * historyLease, "a", true, true},
		{2 * historyLease, "a", false, false},
		{2 * historyLease, "b", true, false},
		{historyLease / 2, "a", true, false},
	} {
		sleep := faultSpan{kind: "sleep", host: "w1", from: asleep, halted: asleep, to: asleep.Add(c.lasts), caught: []string{c.caught}}
		r := &healingCase{
			historyRun: historyRun{State: "canceled", Node: identity.NodeID{Name: "w1"}},
			job:        &historyJob{id: "a"}, logbook: logbookEntry{"start": {time.Unix(1, 0)}, "end": {asleep}},
			stoppedAt: sleep.to.Add(3 * time.Second), hasLease: c.hasLease, faults: faultLog{sleep},
			allow: func(allowance, time.Duration) {},
		}
		if found := r.verifySuccess(); (len(found) == 0) != c.isAllowed {
			t.Errorf("%+v: the violations are %q", c, found)
		}
	}
}
