//go:build unix

package e2e_test

import (
	"os"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLongDashboard_retriesTheFailuresOfABrokenMachineByClicks(t *testing.T) {
	testkit.Long(t) // It runs alone, because its browser takes the processors from other trials.
	s := newStudio(t)
	needsFile := func(int) string { return "broken" }
	p := s.logIn("bob", "batches")
	s.write("mended", "")
	s.batch("by day", 55, needsFile)
	p.Shows("#batches tr", "by day", "55 of 55")

	// Beside a healthy machine, the queue would give the broken one only a few runs.
	s.gpu.stop(syscall.SIGTERM)
	s.check(os.Remove(s.path("mended")))
	s.worker("gpu-2").prints(4, `"actor registered"`)
	s.exits(0, "", "schedule", "add", "backup", "sh", "--cron", "@every 1s", "--as", "alice", "--", "echo no tape >&2; exit 1")
	s.batch("by night", 1000, needsFile)
	p.Shows("#batches tr", "by night", "1,000 of 1,000", "failed 1,000 runs")

	p.Click("#menu a", "Overview")
	p.Shows("#attention p", "Machine gpu-2", "model/embed", "0 of 55")
	p.Keep("_overview")
	p.Click("#attention a", "gpu-2")
	p.Shows("#rates tr", "model/embed", "gpu-2", "1,000 of 1,000")
	p.Shows("#rates tr", "model/embed", "gpu-1", "0 of 55")
	p.Shows("#failures details:first-of-type summary", "1,000 runs", "ValueError: page <n> of the document is empty", "model/embed on gpu-2")
	p.Keep("_machine")

	s.write("mended", "")
	p.Click("#failures button", "Retry this group")
	p.Shows("#repeat-title", "Retry 1,000 runs?")
	p.Click("#repeat-submit")
	p.Shows("#outcome", "Queued 1,000 runs again.")
	p.Shows("#failures summary", "1,000 retried")
	p.Lacks("#failures details", "model/embed", "Retry this group")
	p.Click("#failures td a", "retried as")
	p.Shows(".heading .badge", "succeeded")
	p.Click(`#run-facts [data-key="Batch"] a`)
	p.Shows("#progress .counts", "1,000 succeeded")

	p.Click("#menu a", "Overview")
	p.Shows("#attention p", "Schedule backup", "failed")
	p.Lacks("#attention", "Machine gpu-2")
	p.Click("#attention a", "backup")
	p.Shows("#schedule", "failures in a row")
	p.Shows("#failures summary", "exit status 1: no tape")
}
