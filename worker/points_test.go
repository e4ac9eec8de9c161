//go:build unix

package worker

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// withEachPython runs test with a worker of testdata/points.py for each interpreter, with and without threads. Each
// version of Python has its own bytecode, and its own way to stop a thread.
func withEachPython(t *testing.T, test func(h *helper)) {
	pythons := append(filepath.SplitList(os.Getenv("TANDEM_TEST_PYTHON")), cmp.Or(os.Getenv("PYTHON"), "python3"))
	for i, python := range pythons {
		for _, concurrency := range []int{1, 4} {
			t.Run(fmt.Sprintf("interpreter %d, concurrency %d", i, concurrency), func(t *testing.T) {
				t.Parallel()
				t.Log(python)
				test(startProgram(t, true, concurrency, python, "-S", "testdata/points.py"))
			})
		}
	}
}

func TestPython_aCancelHarmsNoLaterJob(t *testing.T) {
	t.Parallel()
	withEachPython(t, func(h *helper) {
		h.testContextVariables()
		h.wantResult("keeps_collector", "null", "true")
		h.testSafePoints()
		h.testWaits()
		h.testDamage()
		h.testHelperThreads()
		h.call("finds_points", "null")
		if string(h.want(KindResult).Value) != "true" {
			h.Skip("Python 3.8 cannot stop a thread at a chosen point")
		}
		h.testRiskyPoints()
	})
}

func TestPython_cancelsCodeInCThatRestartsItsWaitAfterASignal(t *testing.T) {
	t.Parallel()
	h := startProgram(t, true, 1, cmp.Or(os.Getenv("PYTHON"), "python3"), "-S", "testdata/points.py")
	for _, milliseconds := range []string{"100", "500"} { // The second wait is longer than the first pause of the signals.
		h.cancel(h.begin("restarts_wait", milliseconds), 500*time.Millisecond)
		h.wantResult("is_whole", "null", "true")
	}
}

// begin starts a job, and returns after its first message.
func (h *helper) begin(endpoint, arg string) uint64 {
	h.Helper()
	id := h.call(endpoint, arg)
	h.want(KindMessage)
	return id
}

func (h *helper) testContextVariables() {
	for range 5 { // Each thread gets its turn.
		for _, kind := range []string{"plain", "async", "hidden", "generator", "executor"} {
			h.wantResult("user_"+kind, `"ann"`, `"setup"`)
		}
	}
}

func (h *helper) testRiskyPoints() {
	for _, point := range []string{
		"in_enter", "in_exit", "in_finally", "in_except", "short_except", "before_try", "after_acquire", "in_import", "in_pool",
		"in_callback", "in_callback_with_try", "in_finalizer", "in_lookup", "in_lookup_with_try", "in_lookup_with_raise",
		"in_submit", "translated_and_kept", "caught", "translated",
	} {
		h.Log(point)
		if f := h.cancel(h.begin("risky", strconv.Quote(point)), time.Hour); !f.Clean || f.Safe {
			h.Errorf("a cancel %s ends with %+v, want clean and not safe", point, f)
		}
		h.wantResult("is_whole", "null", "true")
	}
	for range 5 {
		h.cancel(h.begin("churn", "null"), time.Hour)
		h.wantResult("is_whole", "null", "true")
	}
	h.cancel(h.begin("blocked", "null"), time.Hour) // A call that blocks has taken nothing yet.
}

// testWaits cancels jobs that wait for harmless reasons. The worker must not retire. All earlier cancels were safe.
func (h *helper) testWaits() {
	if h.concurrent { // In a thread, these jobs would ignore their cancel.
		return
	}
	h.cancel(h.begin("wait_for_lock", "false"), time.Hour)
	h.cancel(h.begin("wait_for_lock", "true"), time.Hour)
	for _, endpoint := range []string{"wait_for_own_lock", "in_executor_exit", "in_popen_exit"} {
		h.Log(endpoint)
		h.cancel(h.begin(endpoint, "null"), time.Hour)
	}
}

func (h *helper) testSafePoints() {
	if f := h.cancel(h.begin("awaits", "null"), time.Hour); !f.Safe {
		h.Errorf("a cancel at an await ends with %+v, want safe", f)
	}
}

// testDamage cancels jobs where that cannot be done without harm.
func (h *helper) testDamage() {
	wantRetire := func(endpoint string, grace time.Duration, reason string) {
		id := h.begin(endpoint, "null")
		h.say(Frame{Kind: KindCancel, ID: id, GraceMS: grace.Milliseconds()})
		f, err := h.Read()
		for err == nil && f.Kind == KindMessage {
			f, err = h.Read()
		}
		if err != nil || f.Kind != KindRetire || f.ID != id || !strings.Contains(f.Reason, reason) {
			h.Fatalf("%s: Read() = %+v, %v, want that the worker retires because of %q", endpoint, f, err, reason)
		}
		h.want(KindCanceled)
	}
	wantRetire("stuck", 20*time.Millisecond, "while it cleaned up")
	wantRetire("unprotected", 20*time.Millisecond, "held a lock")
	if !h.concurrent { // In a thread, this job would ignore its cancel.
		wantRetire("wait_for_lock", time.Hour, "waited for a lock")
	}
}

func (h *helper) testHelperThreads() {
	id := h.call("progress", "null")
	pid, _ := strconv.Atoi(string(h.want(KindMessage).Value))
	if f := h.cancel(id, 0); !f.Clean || !slices.Contains(f.Helpers, pid) {
		h.Errorf("got %+v, want that neither the thread nor the process %d of a progress bar counts", f, pid)
	}
}

func TestHelpers_reportAJobThatBecomesCleanLater(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *helper{
		"python": func(t *testing.T) *helper {
			return startProgram(t, true, 4, cmp.Or(os.Getenv("PYTHON"), "python3"), "-S", "testdata/points.py")
		},
		"nodejs": func(t *testing.T) *helper { return startHelper(t, false, 4) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := start(t)
			id := h.begin("late", "false")
			if f := h.cancel(id, 0); f.Clean || !f.Safe || h.python && f.Left != "the thread 'step'" {
				t.Errorf("got %+v, want the name of what is left", f)
			}
			h.wantCleanAfterGate(id)

			id = h.begin("late", "true") // This job ends while its cancel is on the way.
			h.want(KindResult)
			h.say(Frame{Kind: KindCancel, ID: id})
			h.wantCleanAfterGate(id)
		})
	}
}

// wantCleanAfterGate ends what the job id has left. The worker must report that, and not before.
func (h *helper) wantCleanAfterGate(id uint64) {
	h.Helper()
	h.say(Frame{Kind: KindPing})
	h.want(KindPong)
	h.call("open_gate", "null")
	isReported := false
	for range 2 {
		f, err := h.Read()
		if err != nil {
			h.Fatal(err)
		}
		isReported = isReported || f.Kind == KindClean && f.ID == id
	}
	if !isReported {
		h.Errorf("the worker has not reported that job %d is clean", id)
	}
}
