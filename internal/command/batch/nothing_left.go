package batch

import (
	"os"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// checkWorkLeft returns an error if the command would do nothing, and cannot know that this is right (B8). The inputs of
// a job may be anywhere, so a nightly command would otherwise succeed for ever with the work of its first night.
func (r *runner) checkWorkLeft() error {
	isAllSkipped := r.skipped > 0 && r.skipped == len(r.tasks)
	hasWork := !isAllSkipped || len(r.todo) > 0 || r.isIncomplete
	if hasWork || slices.ContainsFunc(r.tasks, r.hasFileToSend) {
		return nil
	}
	hint := "add --again to run the jobs again, or --print-skipped to print their saved output"
	if r.cfg.Job.Detach {
		hint = "add --again to queue the jobs again"
		if r.lastBatch != (identity.UUID{}) {
			hint += ", or see their batch with: tandem batch " + r.lastBatch.String()
		}
	}
	return cli.Errorf(cli.Failed, hint, "nothing was run: %s had succeeded before, and no sent file shows that nothing has changed since", jobs(r.skipped))
}

// hasFileToSend reports whether the job of t sends a file that still exists. One that is gone shows nothing.
func (p *plan) hasFileToSend(t task) bool {
	return len(p.cfg.Job.Send) > 0 && slices.ContainsFunc(p.job(t).Send, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}
