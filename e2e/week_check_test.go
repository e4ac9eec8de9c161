//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The ledger has a line for each event: its kind, a process, a run and a detail. Jobs write begin, end and overlap. The
// trial writes what it does to a process, and that the Stop of a run was answered.

// A weekAttempt is the latest attempt of a run.
type weekAttempt struct {
	process   string
	outcome   string // Empty until it has ended.
	isDrained bool   // It has not finished, and its process had been told to stop.
}

// A weekLedger is what the ledger shows.
type weekLedger struct {
	faults    []string
	done      map[string]bool // By run.
	attempts  int
	repeats   map[string]int  // By cause.
	openTicks map[string]bool // The runs of schedules that have begun, and are not done.
	ticks     map[string]int  // By the lock of a schedule: how many have begun since the last event of a process.
}

func readWeekLedger(text string) weekLedger {
	l := weekLedger{done: make(map[string]bool), repeats: make(map[string]int), ticks: make(map[string]int), openTicks: make(map[string]bool)}
	latest := make(map[string]*weekAttempt) // By run.
	stopped := make(map[string]bool)        // By run.
	fate := make(map[string]string)         // By process: "stop" or "crash".
	for line := range strings.Lines(text) {
		var event, process, run, detail string
		_, _ = fmt.Sscan(line, &event, &process, &run, &detail) // A damaged line has no known event.
		switch event {
		case "overlap":
			l.faults = append(l.faults, fmt.Sprintf("an attempt of %s on %s overlaps another", run, process))
		case "begin":
			if stopped[run] {
				l.faults = append(l.faults, fmt.Sprintf("%s begins on %s after its Stop", run, process))
			}
			if last := latest[run]; last != nil {
				l.noteRepeat(run, last, fate[last.process])
			}
			latest[run] = &weekAttempt{process: process}
			l.attempts++
			if strings.HasSuffix(detail, "-tick") {
				l.ticks[detail]++
				l.openTicks[run] = true
			}
		case "end":
			if detail == "done" {
				l.done[run] = true
				delete(l.openTicks, run)
			}
			if a := latest[run]; a != nil && a.process == process {
				a.outcome, a.isDrained = detail, detail == "canceled" && fate[process] == "stop"
			}
		case "stopped":
			stopped[run] = true
		case "stop", "crash":
			fate[process] = event
			clear(l.ticks)
		case "start", "pause", "exit":
			clear(l.ticks)
		}
	}
	return l
}

// noteRepeat judges that another attempt of run follows last. fate is what has happened to the process of last.
func (l *weekLedger) noteRepeat(run string, last *weekAttempt, fate string) {
	switch {
	case last.outcome == "error", last.outcome == "snooze":
		l.repeats[last.outcome]++
	case fate == "crash":
		l.repeats["crash"]++
	case last.isDrained, last.outcome == "" && fate == "stop":
		l.repeats["drain"]++
	default:
		l.faults = append(l.faults, fmt.Sprintf("%s is repeated without a crash, a drain or an error, after %+v", run, *last))
	}
}

func (w *week) readLedger() weekLedger {
	text, err := os.ReadFile(filepath.Join(w.dir, "ledger"))
	w.check(err)
	return readWeekLedger(string(text))
}

// checkWeek waits for all accepted jobs, and for another tick of each schedule. It then applies the rules.
func (w *week) checkWeek() {
	all := func(*weekJob) bool { return true }
	w.load.awaitEnds(all)
	var ledger weekLedger
	w.await("both schedules tick, and all their runs are done", func() bool {
		ledger = w.readLedger()
		return ledger.ticks["go-tick"] > 0 && ledger.ticks["python-tick"] > 0 && len(ledger.openTicks) == 0
	})
	ends := make(map[string]int)
	for _, j := range w.load.selected(all) {
		ends[j.site+" "+j.end.State]++
		hasWorked := j.end.State == "ok" && ledger.done[j.ID]
		isStopped := j.mayStop && strings.Contains(j.end.Canceller, weekUser)
		if !hasWorked && !isStopped {
			w.Errorf("a job has neither done its work nor been stopped: %+v", *j)
		}
	}
	for _, fault := range ledger.faults {
		w.Error(fault)
	}
	w.Logf("jobs: %v; attempts: %d; repeats: %v; failed requests: %v", ends, ledger.attempts, ledger.repeats, w.load.refused)
}

func TestWeekLedger_findsEachFault(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]string{
		"begin a 1 -; end a 1 error; begin b 1 -":                "",
		"begin a 1 -; end a 1 done; crash a - -; begin b 1 -":    "",
		"begin a 1 -; stop a - -; end a 1 canceled; begin b 1 -": "",
		"begin a 1 -; stop a - -; end a 1 done; begin b 1 -":     "is repeated",
		"begin a 1 -; end a 1 canceled; stop a - -; begin b 1 -": "is repeated",
		"begin a 1 -; crash b - -; begin c 1 -":                  "is repeated",
		"stopped - 1 -; begin a 1 -":                             "after its Stop",
		"overlap a 1 -":                                          "overlaps",
	} {
		got := strings.Join(readWeekLedger(strings.ReplaceAll(lines, "; ", "\n")).faults, "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}
