//go:build linux

package e2e_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A taskAttempt is what one attempt has recorded in the logbook.
type taskAttempt struct {
	number  int
	host    string
	logbook logbookEntry
}

func (a taskAttempt) worksAfter(at time.Time) bool {
	return a.logbook.hasAfter(at, "start", "work", "signal", "end")
}

// A taskRun is a run of a task as it is listed in the end, with all that is known about it.
type taskRun struct {
	historyRun
	recorded []taskAttempt
	notes    logbookEntry // The answer to the job that has queued it, and the end that it has waited for.
	seen     runEvidence  // It has only sightings and last states.
}

func (r *taskRun) worksAfter(at time.Time) bool {
	return slices.ContainsFunc(r.recorded, func(a taskAttempt) bool { return a.worksAfter(at) })
}

func (r *taskRun) starts() (all []time.Time) {
	for _, a := range r.recorded {
		all = append(all, a.logbook["start"]...)
	}
	return all
}

// A taskCase is a task with its runs.
type taskCase struct {
	*historyTask
	runs     []*taskRun
	children []string  // The labels of the runs that were accepted from its jobs.
	target   *taskCase // The task for which it waits.
}

// verifyTasks reports every task that has broken a rule, and counts the allowances and the violations.
func (h *history) verifyTasks(lists map[string]historyList, allowed map[allowance]int, violations map[string]int) {
	h.Helper()
	ofPools, ofGo := make(map[string]int), make(map[string]int)
	for _, c := range h.taskCases(lists, allowed) {
		found := c.verify()
		if slices.ContainsFunc(found, func(what string) bool { return violations[what] < maxExamples }) {
			h.Errorf("%s (%s, %d failures, %d retries): %s\n%s", c.label, c.kind, c.failures, c.retries, strings.Join(found, "; "), h.taskTimeline(c))
		}
		for _, what := range found {
			violations[what]++
		}
		proof := ofPools
		if c.isGo {
			proof = ofGo
		}
		for _, r := range c.runs {
			proof[c.kind+" "+r.State]++
			for _, a := range r.Attempts {
				proof["attempt "+a.State]++
			}
		}
		proof["queued by jobs"] += len(c.children)
		if !c.canceledAt.IsZero() {
			proof["acknowledged cancels of "+c.kind]++
		}
	}
	h.checkProof("tasks", ofPools, "attempt error", "long ok", "unique ok", "schedule ok", "queued by jobs")
	if *historyPrefetch {
		h.verifyPrefetch()
	}
	if h.hasServers {
		h.checkProof("Go tasks", ofGo, "attempt error", "unique ok", "queued by jobs")
	}
}

// checkProof prints how often each thing has happened to some tasks, and fails if a needed one never has.
func (h *history) checkProof(tasks string, proof map[string]int, needed ...string) {
	h.Helper()
	h.Logf("%s: %v", tasks, proof)
	for _, what := range needed {
		if proof[what] == 0 {
			h.Errorf("the %s have no %q, so the history proves too little", tasks, what)
		}
	}
}

// taskCases returns a case for each task.
func (h *history) taskCases(lists map[string]historyList, allowed map[allowance]int) (all []*taskCase) {
	h.Helper()
	logbook := h.logbook()
	runs := h.taskRuns(lists, logbook, allowed)
	byTask := make(map[*historyTask]*taskCase)
	for _, task := range h.tasks {
		c := &taskCase{historyTask: task, target: byTask[task.after]}
		for id, r := range runs {
			if strings.HasPrefix(r.Label, task.label) {
				c.runs = append(c.runs, r)
				delete(runs, id)
			}
		}
		for label, notes := range logbook {
			if strings.HasPrefix(label, task.label) && notes.count("answer202") > 0 {
				c.children = append(c.children, label)
			}
		}
		byTask[task] = c
		all = append(all, c)
	}
	for _, r := range runs {
		h.Errorf("no client has started this run: %+v", r.historyRun)
	}
	return all
}

// taskRuns returns the runs of all tasks by their ids.
func (h *history) taskRuns(lists map[string]historyList, logbook map[string]logbookEntry, allowed map[allowance]int) map[string]*taskRun {
	h.Helper()
	allowFor := func(id string) func(allowance, time.Duration) {
		return func(what allowance, gap time.Duration) {
			allowed[what]++
			h.Logf("allowed: %s %s, %v apart", id, what, gap.Round(time.Millisecond))
		}
	}
	runs, last := make(map[string]*taskRun), statesByRun(lists)
	for _, r := range lists["g1"].Runs {
		if r.isTask() {
			seen := runEvidence{sightings: h.sightings[r.ID], last: map[string]map[string]string{r.ID: last[r.ID]}, lists: len(lists)}
			seen.faults, seen.allow = h.spans, allowFor(r.Label)
			runs[r.ID] = &taskRun{historyRun: r, notes: logbook[r.Label], seen: seen}
		}
	}
	for id, entry := range logbook {
		parts := strings.Split(id, "/")
		if len(parts) != 4 {
			continue
		}
		r := runs[parts[1]]
		if r == nil {
			h.Errorf("the attempt %s has worked, but its run is not listed", id)
			continue
		}
		a := taskAttempt{number: number(h.T, parts[2]), host: parts[3]}
		c := &healingCase{job: &historyJob{id: parts[0]}, logbook: entry, faults: h.spans, lostAt: r.givenUpAt(a.number)}
		if r.Actor.Name == goTaskActor {
			c.faults = h.spans.forGo(parts[0], entry)
		}
		c.Node.Name = a.host
		c.allow = allowFor(id)
		a.logbook = c.excuseSleep()
		r.recorded = append(r.recorded, a)
	}
	return runs
}

// givenUpAt returns when somebody first said that an attempt is over, or zero.
func (r *taskRun) givenUpAt(attempt int) (first time.Time) {
	for _, s := range r.seen.sightings {
		if s.Attempt > attempt || isFinalState(s.State) {
			first = cmp.Or(first, s.firstAnswered)
		}
	}
	return first
}

// taskTimeline returns all that has happened to a task, and to the task for which it waits.
func (h *history) taskTimeline(c *taskCase) string {
	parts := slices.Clone(c.events)
	for _, r := range c.runs {
		e := r.seen
		e.logbook = make(logbookEntry)
		maps.Copy(e.logbook, r.notes)
		for _, a := range r.recorded {
			for what, times := range a.logbook {
				e.logbook[fmt.Sprintf("last %s of attempt %d on %s", what, a.number, a.host)] = times[len(times)-1:]
			}
		}
		parts = append(parts, fmt.Sprintf("%+v", r.historyRun), h.timeline(new(historyJob), &e))
	}
	if c.target != nil {
		parts = append(parts, "it waits for:", h.taskTimeline(c.target))
	}
	return strings.Join(parts, "\n")
}
