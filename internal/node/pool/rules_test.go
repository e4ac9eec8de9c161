package pool

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A script has inputs, each with the orders that must follow.
type script []struct {
	after time.Duration
	in    input
	want  string
}

// short writes orders as "start 1, run 1 7, end 7 done".
func short(orders []order) string {
	acts := [...]string{"start", "run", "ask", "stop", "end", "call", "kill"}
	reasons := [...]string{"died", "done", "jobCanceled", "refused", "overShare", "noWorker", "poolClosed"}
	var all []string
	for _, o := range orders {
		s := acts[o.act]
		if o.worker != 0 {
			s += fmt.Sprint(" ", o.worker)
		}
		if o.job != 0 {
			s += fmt.Sprint(" j", o.job)
		}
		if o.act == end {
			s += " " + reasons[o.why]
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

func (s script) play(t *testing.T, r rules) {
	t.Helper()
	m := &machine{rules: r}
	now := time.Unix(1e9, 0)
	for i, step := range s {
		now = now.Add(step.after)
		if got := short(m.step(now, step.in)); got != step.want {
			t.Fatalf("step %d, %+v: %q, want %q", i+1, step.in, got, step.want)
		}
	}
}

func TestMachine_J13_crashLoopsSlowDown(t *testing.T) {
	s := script{
		{0, input{}, "start 1, start 2"},
		{0, input{event: submitted, job: 1}, ""},
		{time.Second, input{event: gone, worker: 1}, ""}, // While one starts, none other does.
		{0, input{event: gone, worker: 2}, "start 3"},    // They failed together.
		{time.Second, input{event: gone, worker: 3}, ""},
		{99 * time.Millisecond, input{}, ""},
		{time.Millisecond, input{}, "start 4"},
		{time.Second, input{event: gone, worker: 4}, "end j1 noWorker"}, // Three in a row: no hope for now.
		{0, input{event: submitted, job: 2}, "end j2 noWorker"},
		{199 * time.Millisecond, input{}, ""},
		{time.Millisecond, input{}, "start 5"},
		{0, input{event: ready, worker: 5}, "start 6"}, // It works again.
		{0, input{event: submitted, job: 3}, "run 5 j3"},
		{0, input{event: gone, worker: 5}, "end j3 died"}, // While one starts, none other does.
		{0, input{event: ready, worker: 6}, "start 7"},
		{0, input{event: submitted, job: 4}, "run 6 j4"},
		{0, input{event: answered, worker: 6, job: 4}, "end j4 done"}, // All is well.
	}
	s.play(t, rules{workers: 2, dying: 2, queue: 1})
}

// Jobs that crash their workers do not make other jobs wait.
func TestMachine_J13_jobsThatCrashDoNotSlowDownOthers(t *testing.T) {
	s := script{{0, input{}, "start 1"}}
	for n := uint64(1); n < 20; n++ {
		next := fmt.Sprintf("end j%d died, start %d", n, n+1)
		s = append(s, script{
			{time.Second, input{event: ready, worker: n}, ""},
			{0, input{event: submitted, job: n}, fmt.Sprintf("run %d j%d", n, n)},
			{0, input{event: gone, worker: n}, next},
		}...)
	}
	s.play(t, rules{workers: 1, dying: 1, queue: 1})
}

func TestMachine_pausesEndAtHalfAMinute(t *testing.T) {
	m := &machine{rules: rules{workers: 1, dying: 1}}
	now := time.Unix(1e9, 0)
	var pauses []time.Duration
	orders := slices.Clone(m.step(now, input{}))
	for range 100 {
		now = now.Add(time.Millisecond)
		orders = slices.Clone(m.step(now, input{event: gone, worker: orders[0].worker}))
		if len(orders) == 0 {
			pauses = append(pauses, m.wake().Sub(now))
			now = m.wake()
			orders = slices.Clone(m.step(now, input{}))
		}
	}
	if !slices.IsSorted(pauses) || pauses[0] != firstPause || pauses[len(pauses)-1] != maxPause {
		t.Errorf("pauses = %v", pauses)
	}
}

func TestMachine_J01_replacesWhoDiesButNotWithoutEnd(t *testing.T) {
	s := script{
		{0, input{}, "start 1, start 2"},
		{0, input{event: ready, worker: 1}, ""},
		{0, input{event: ready, worker: 2}, ""},
		{0, input{event: submitted, job: 1}, "run 1 j1"},
		{0, input{event: submitted, job: 2}, "run 2 j2"},
		{0, input{event: canceled, job: 1}, "stop 1 j1, start 3"},
		{0, input{event: canceled, job: 2}, "stop 2 j2"}, // Two are of use or die, and one more.
		{0, input{event: submitted, job: 3}, ""},
		{0, input{event: ready, worker: 3}, "run 3 j3"},
		{0, input{event: gone, worker: 1}, "end j1 jobCanceled, start 4"},
		{0, input{event: answered, worker: 2, job: 2}, ""}, // J-10
		{0, input{event: gone, worker: 2}, "end j2 jobCanceled"},
	}
	s.play(t, rules{workers: 2, dying: 1, queue: 1})
}

func TestMachine_keepsWhoAnswersInTime(t *testing.T) {
	s := script{
		{0, input{}, "start 1"},
		{0, input{event: ready, worker: 1}, ""},
		{0, input{event: submitted, job: 1}, "run 1 j1"},
		{0, input{event: canceled, job: 1}, "ask 1 j1"},
		{0, input{event: submitted, job: 2}, ""},
		{time.Second - 1, input{event: answered, worker: 1, job: 1}, "end j1 jobCanceled, run 1 j2"},
		{0, input{event: canceled, job: 2}, "ask 1 j2"},
		{time.Second, input{}, "stop 1 j2, start 2"},
		{0, input{event: answered, worker: 1, job: 2}, ""},
		{0, input{event: gone, worker: 1}, "end j2 jobCanceled"},
	}
	s.play(t, rules{workers: 1, dying: 1, queue: 1, keep: time.Second})
}

func TestMachine_runsAProgramForEachJob(t *testing.T) {
	s := script{
		{0, input{}, ""},
		{0, input{event: submitted, job: 1}, "start 1 j1"},
		{0, input{event: submitted, job: 2}, ""},
		{0, input{event: submitted, job: 3}, "end j3 refused"},
		{0, input{event: gone, worker: 1}, "end j1 done, start 2 j2"},
		{0, input{event: canceled, job: 2}, "stop 2 j2"},
		{0, input{event: closing}, ""},
		{0, input{event: gone, worker: 2}, "end j2 jobCanceled"},
	}
	s.play(t, rules{workers: 1, dying: 1, queue: 1, once: true})
}

func TestMachine_aFailedStartIsARefusal(t *testing.T) {
	script{
		{0, input{event: submitted, job: 1}, "start 1 j1"},
		{0, input{event: unstarted, worker: 1}, "end j1 noWorker"},
		{0, input{event: submitted, job: 2}, "start 2 j2"},
		{0, input{event: unstarted, worker: 2}, "end j2 noWorker"},
		{0, input{event: submitted, job: 3}, "start 3 j3"},
		{0, input{event: submitted, job: 4}, ""},
		{0, input{event: unstarted, worker: 3}, "end j4 noWorker, end j3 noWorker"},
		{retryPause - 1, input{event: submitted, job: 5}, "end j5 noWorker"},
		{1, input{}, ""},
		{0, input{event: submitted, job: 6}, "start 4 j6"},
		{0, input{event: gone, worker: 4}, "end j6 done"}, // The program is back.
		{0, input{event: submitted, job: 7}, "start 5 j7"},
		{0, input{event: unstarted, worker: 5}, "end j7 noWorker"},
		{0, input{event: submitted, job: 8}, "start 6 j8"},
	}.play(t, rules{workers: 1, dying: 1, queue: 1, once: true})
}

func TestMachine_aKillDoesNotWaitForAnAnswer(t *testing.T) {
	script{
		{0, input{}, "start 1"},
		{0, input{event: ready, worker: 1}, ""},
		{0, input{event: submitted, job: 1}, "run 1 j1"},
		{0, input{event: canceled, job: 1}, "ask 1 j1"},
		{0, input{event: killed, job: 1}, "kill 1, stop 1 j1, start 2"},
		{0, input{event: gone, worker: 1}, "end j1 jobCanceled"},
	}.play(t, rules{workers: 1, dying: 1, queue: 1, keep: time.Second})
}
