//go:build linux

package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// signalDelay is how long a job may run on without a signal after its context is gone. Within that time, a
// 404 is true: the work is being ended.
const signalDelay = 2 * time.Second

// maxExamples is how many jobs are shown for each kind of violation.
const maxExamples = 5

// A logbookEntry has the times of what a job has recorded: start, overlap, work, signal and end.
type logbookEntry map[string][]time.Time

// hasAfter reports whether the job has recorded one of these events after that time.
func (e logbookEntry) hasAfter(at time.Time, events ...string) bool {
	return slices.ContainsFunc(events, func(what string) bool { return slices.ContainsFunc(e[what], at.Before) })
}

// count returns how often the job has recorded an event, also in the instant after a sleep.
func (e logbookEntry) count(what string) int { return len(e[what]) + len(e["waking "+what]) }

// logbook returns the entries by the id of their job.
func (h *history) logbook() map[string]logbookEntry {
	h.Helper()
	text, err := os.ReadFile(h.path("logbook"))
	if err != nil {
		h.Fatal(err)
	}
	entries := make(map[string]logbookEntry)
	for line := range strings.Lines(string(text)) {
		var what, id string
		var micros int64
		if _, err := fmt.Sscan(line, &what, &id, &micros); err != nil {
			h.Fatalf("logbook: %q: %v", line, err)
		}
		if entries[id] == nil {
			entries[id] = make(logbookEntry)
		}
		entries[id][what] = append(entries[id][what], time.UnixMicro(micros))
	}
	return entries
}

// verify reports every job about which something was said that is not true. lists are the last lists of runs.
func (h *history) verify(lists map[string]historyList) {
	h.Helper()
	evidence := h.evidence(lists)
	allowed := make(map[allowance]int)
	cases := h.healingCases(lists, evidence, func(j *historyJob, a allowance, gap time.Duration) {
		allowed[a]++
		h.Logf("allowed: %s (%s, %s) %s, %v apart", j.id, j.kind, j.mode, a, gap.Round(time.Millisecond))
	})
	outcomes := make(map[string]int)
	violations := make(map[string]int)
	cancels := make(map[int]int)
	queued := h.queuedRuns(cases)
	ofQueue := verifyQueue(queued, historyWorkers, h.deaths)
	for _, c := range cases {
		j := c.job
		e, runs := c.logbook, evidence[j.id]
		found := slices.Concat(j.anomalies, j.verifyStarts(e), j.verifyOutcome(e), ofQueue[j.id], c.verifyLeftovers(), c.verifySuccess())
		runs.logbook = e
		runs.faults, runs.allow = c.faults, c.allow
		if j.isRun() {
			found = append(found, runs.verify()...)
		}
		if *historyRoles == "r" && *historyAtOnce == 1 && !h.hasServers { // The gateway of a server fails with it.
			found = slices.Concat(found, j.verifySurvival(e), j.failures)
		}
		if slices.ContainsFunc(found, func(what string) bool { return violations[what] < maxExamples }) {
			h.Errorf("%s (%s, %s, %d lines, stop: %q): %s\n%s", j.id, j.kind, j.mode, j.lines, j.stop, strings.Join(found, "; "), h.timeline(j, runs))
		}
		for _, what := range found {
			violations[what]++
		}
		for _, c := range j.cancels {
			cancels[c.status]++
		}
		outcome := j.outcome
		for _, states := range runs.last {
			outcome = states["g1"]
		}
		if len(e["start"]) == 0 {
			outcome = strings.TrimSpace(outcome + " unstarted")
		}
		outcomes[cmp.Or(outcome, "untold")]++
	}
	if outcomes["ok"] == 0 || cancels[http.StatusOK] == 0 {
		h.Error("no job or no cancel has succeeded, so the history proves nothing")
	}
	h.Logf("%s; these nodes have ended: %v", describeQueue(queued), h.deaths)
	h.Logf("outcomes: %v; cancels of runs by status: %v", outcomes, cancels)
	h.verifyTasks(lists, allowed, violations)
	h.summarize(cases, evidence, fmt.Sprintf("allowances: %v; violations: %v", allowed, violations))
}

// summarize prints how soon restarted machines have settled their runs, and one line about the whole history.
func (h *history) summarize(cases []*healingCase, evidence map[string]*runEvidence, findings string) {
	h.Helper()
	overAt := make(map[string]time.Time)
	var verdicts, replaced int
	for _, c := range cases {
		e := evidence[c.job.id]
		if c.State == "lost" || slices.ContainsFunc(e.sightings, func(s sighting) bool { return s.isSilent() }) { // Only these are watched closely.
			overAt[c.job.id] = e.firstSeen(isFinalState)
		}
		if slices.ContainsFunc(e.sightings, func(s sighting) bool { return s.isVerdict() }) {
			verdicts++
			if c.State != "lost" {
				replaced++
			}
		}
	}
	for _, text := range describeSettling(cases, h.spans, overAt) {
		h.Log("settled after " + text)
	}
	kinds := make(map[string]int)
	for _, f := range h.spans {
		kinds[f.kind]++
	}
	h.Logf("summary of %s: %d jobs in %.0f s; %d faults: %v; %d verdicts, %d replaced by another end; %s; %s",
		h.Name(), len(cases), time.Since(h.began).Seconds(), len(h.spans), kinds, verdicts, replaced, findings, loadavg())
}

// healingCases returns a case for each job. That of a job without a run has a zero run.
func (h *history) healingCases(lists map[string]historyList, evidence map[string]*runEvidence, allow func(*historyJob, allowance, time.Duration)) (all []*healingCase) {
	h.Helper()
	logbook, byLabel := h.logbook(), make(map[string]historyRun)
	for _, r := range lists["g1"].Runs {
		byLabel[r.Label] = r
	}
	stops := h.stops()
	for _, j := range h.jobs {
		c := &healingCase{historyRun: byLabel[j.id], job: j, logbook: logbook[j.id], faults: h.spans}
		c.lostAt = evidence[j.id].firstSeen(func(state string) bool { return state == "lost" })
		c.stoppedAt = stops[c.ID]
		c.hasLease = slices.ContainsFunc(h.machines, func(m *historyMachine) bool { return m.name == c.host() && m.hasLease })
		c.allow = func(a allowance, gap time.Duration) { allow(j, a, gap) }
		c.logbook = c.excuseSleep()
		all = append(all, c)
	}
	return all
}

// stops returns when a cancel has reached the job of each run, by the logs of the workers.
func (h *history) stops() map[string]time.Time {
	found := make(map[string]time.Time)
	for _, p := range h.workers {
		for _, line := range p.printed() {
			var event struct {
				Time time.Time
				Run  string `json:"caller_id"`
			}
			if strings.Contains(line, `"context canceled"`) && json.Unmarshal([]byte(line), &event) == nil {
				found[event.Run] = cmp.Or(found[event.Run], event.Time)
			}
		}
	}
	return found
}

// evidence returns what is known about the runs of each job, by its id and without its logbook.
func (h *history) evidence(lists map[string]historyList) map[string]*runEvidence {
	h.Helper()
	all, last := make(map[string]*runEvidence), statesByRun(lists)
	for _, j := range h.jobs {
		all[j.id] = &runEvidence{
			fails: j.mode == "fails", accepted: j.runIDs, cancels: j.cancels, wasOmitted: j.wasOmitted,
			last: make(map[string]map[string]string), lists: len(lists),
		}
	}
	for id, seen := range h.sightings {
		if seen[0].isTask() || seen[0].isProbe() {
			continue
		}
		i := slices.IndexFunc(seen, func(s sighting) bool { return all[s.Label] != nil })
		if i < 0 {
			h.Errorf("no client has started this run: %+v", seen)
			continue
		}
		e := all[seen[i].Label]
		e.sightings = append(e.sightings, seen...)
		if last[id] != nil {
			e.last[id] = last[id]
		}
	}
	return all
}

// timeline returns all that has happened to a job, in order.
func (h *history) timeline(j *historyJob, e *runEvidence) string {
	events := slices.Clone(j.events)
	for what, times := range e.logbook {
		if what == "work" {
			times = times[len(times)-1:]
		}
		for _, at := range times {
			events = append(events, h.clock(at)+" logbook: "+what)
		}
	}
	reports := make(map[string]map[string]sighting) // by what was said, and by whom
	for _, s := range e.sightings {
		what := fmt.Sprintf("run %s on %s is %s %q, doubt: %v", s.ID, s.Node.Name, s.State, s.Reason, s.hasDoubt)
		if reports[what] == nil {
			reports[what] = make(map[string]sighting)
		}
		if first, ok := reports[what][s.source]; ok {
			s.firstAnswered = first.firstAnswered
		}
		reports[what][s.source] = s
	}
	for what, bySource := range reports {
		var spans []string
		for _, s := range bySource {
			spans = append(spans, fmt.Sprintf("%s to %s %s", h.clock(s.firstAnswered), h.clock(cmp.Or(s.lastAsked, s.firstAnswered)), s.source))
		}
		slices.Sort(spans)
		events = append(events, strings.Join(spans, ",")+": "+what)
	}
	slices.Sort(events)
	return fmt.Sprintf("%s\nin the end: %v", strings.Join(events, "\n"), e.last)
}

// verifyStarts checks that a job has run at most once for each gateway, and not at all if it was refused. Without a
// majority of the registrars, a run with a key must not start.
func (j *historyJob) verifyStarts(e logbookEntry) []string {
	gateways := make(map[string]bool) // that may have started it
	for _, a := range j.attempts {
		if !slices.Contains([]string{"busy", "draining", "not-ready", "actor-not-found", "endpoint-not-found", "no-majority", "no-dispatcher"}, a.code) {
			gateways[a.gateway] = true
		}
	}
	switch starts := len(e["start"]); {
	case starts <= len(gateways), j.hasSharedKey && len(gateways) > 0: // runEvidence counts the starts of a run.
		return nil
	case len(gateways) == 0:
		return []string{"it ran although it was refused"}
	case len(j.attempts) == 1:
		return []string{"one request ran twice"}
	}
	return []string{"it ran twice with one key at one gateway"}
}

// verifyOutcome checks what the client was told about the end of a job.
func (j *historyJob) verifyOutcome(e logbookEntry) (found []string) {
	if j.outcome == "ok" && (e.count("end") == 0 || j.mode == "fails") {
		found = append(found, "the outcome is ok, but the job has not succeeded")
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
func (j *historyJob) verifySurvival(e logbookEntry) []string {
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
