//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// signalDelay is how long a job may run on without a signal after its context is gone. Within that time, a
// 404 is true: the work is being ended.
const signalDelay = 2 * time.Second

// A ledgerEntry has the times of what a job has recorded: start, signal and end.
type ledgerEntry map[string][]time.Time

// ledger returns the entries by the id of their job.
func (h *history) ledger() map[string]ledgerEntry {
	h.Helper()
	text, err := os.ReadFile(h.path("ledger"))
	if err != nil {
		h.Fatal(err)
	}
	entries := make(map[string]ledgerEntry)
	for line := range strings.Lines(string(text)) {
		var what, id string
		var micros int64
		if _, err := fmt.Sscan(line, &what, &id, &micros); err != nil {
			h.Fatalf("ledger: %q: %v", line, err)
		}
		if entries[id] == nil {
			entries[id] = make(ledgerEntry)
		}
		entries[id][what] = append(entries[id][what], time.UnixMicro(micros))
	}
	return entries
}

// verify reports every job whose client was told something that is not true.
func (h *history) verify() {
	h.Helper()
	ledger := h.ledger()
	outcomes := make(map[string]int)
	for _, j := range h.jobs {
		e := ledger[j.id]
		found := slices.Concat(j.anomalies, j.verifyStarts(e), j.verifyOutcome(e))
		if *historyRoles == "r" && *historyAtOnce == 1 {
			found = slices.Concat(found, j.verifySurvival(e), j.failures)
		}
		if len(found) > 0 {
			for what, times := range e {
				for _, at := range times {
					j.events = append(j.events, h.clock(at)+" ledger: "+what)
				}
			}
			slices.Sort(j.events)
			h.Errorf("%s (%s, %s, %d lines, stop: %q): %s\n%s", j.id, j.kind, j.mode, j.lines, j.stop, strings.Join(found, "; "), strings.Join(j.events, "\n"))
		}
		switch {
		case len(e["start"]) == 0:
			outcomes["not started"]++
		case j.outcome == "":
			outcomes["untold"]++
		default:
			outcomes[j.outcome]++
		}
	}
	h.Logf("%d jobs: %v; %s; clients began at %s; faults:\n%s", len(h.jobs), outcomes, loadavg(), h.began.Format("15:04:05.000"), strings.Join(h.faults, "\n"))
}

// verifyStarts checks that a job has run at most once for each gateway, a run with a key at most once in all, and
// neither if it was refused. Without a majority of the registrars, such a run must not start at all.
func (j *historyJob) verifyStarts(e ledgerEntry) []string {
	gateways := make(map[string]bool) // that may have started it
	for _, a := range j.attempts {
		if !slices.Contains([]string{"busy", "draining", "not-ready", "actor-not-found", "endpoint-not-found", "no-majority"}, a.code) {
			gateways[a.gateway] = true
		}
	}
	switch starts := len(e["start"]); {
	case starts > 1 && j.hasSharedKey:
		return []string{"a run with a key ran twice"}
	case starts <= len(gateways):
		return nil
	case len(gateways) == 0:
		return []string{"it ran although it was refused"}
	case len(j.attempts) == 1:
		return []string{"one request ran twice"}
	}
	return []string{"it ran twice with one key at one gateway"}
}

// verifyOutcome checks what the client was told about the end of a job.
func (j *historyJob) verifyOutcome(e ledgerEntry) (found []string) {
	if j.outcome == "ok" && (len(e["end"]) == 0 || j.mode == "fails") {
		found = append(found, "the outcome is ok, but the job has not succeeded")
	}
	if final := slices.Compact(slices.DeleteFunc(slices.Clone(j.states), func(s string) bool { return !isFinalState(s) })); len(final) > 1 {
		found = append(found, fmt.Sprint("the run has several outcomes: ", final))
	}
	stops := slices.Concat(e["signal"], e["end"])
	if len(j.denials) > 0 && len(e["start"]) == 1 && len(stops) > 0 {
		if slices.MinFunc(stops, time.Time.Compare).Sub(j.denials[0]) > signalDelay || j.kind == "stream" && j.outcome == "ok" {
			found = append(found, "the answer was 404 while the job ran")
		}
	}
	return found
}

// verifySurvival checks that a job which has started was stopped by nobody but its client.
func (j *historyJob) verifySurvival(e ledgerEntry) []string {
	switch {
	case len(e["start"]) == 0:
	case j.outcome == "link_lost":
		return []string{"the loss of one registrar ended the job's link"}
	case j.stop == "" && len(e["end"]) < len(e["start"]) && !j.hasTimedOut():
		return []string{"the loss of one registrar ended the job"}
	}
	return nil
}

// hasTimedOut reports whether the client has given up a request, which cancels its work.
func (j *historyJob) hasTimedOut() bool {
	return slices.ContainsFunc(j.attempts, func(a historyAttempt) bool { return os.IsTimeout(a.err) })
}

// isFinalState reports whether a run in that state has ended for good. A lost run may come back.
func isFinalState(state string) bool {
	return !slices.Contains([]string{"", "queued", "running", "unknown", "lost"}, state)
}
