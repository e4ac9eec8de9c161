package remote

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestExec_withoutAMachinePointsToTheQueue(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		job  Job
		want bool
	}{
		"detached":   {Job{Detach: true}, true},
		"attached":   {Job{}, false},
		"queued":     {Job{Detach: true, Queue: true}, false},
		"with files": {Job{Detach: true, Send: []string{"a"}}, false},
	} {
		var line string
		e := &execution{Job: tt.job}
		e.Note = func(text string) { line = text }
		e.noteWait(work.Waiting{Jobs: 1})
		failure, _ := errors.AsType[*cli.Error](e.refused(job.CodeActorNotFound, false, cluster.ErrNotFound, hints{actor: hintNames}))
		if strings.Contains(line, "--queue") != tt.want || strings.Contains(failure.Hint, "--queue") != tt.want {
			t.Errorf("%s: the line is %q, and the hint %q", name, line, failure.Hint)
		}
	}
}
