package mcpserver

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
)

func TestDescribeRun_hasAttemptAndProgressInOneLine(t *testing.T) {
	t.Parallel()
	run := journal.Run{State: journal.RunRunning, Attempt: 2, Retries: 3, Progress: &journal.Progress{Done: 3, Total: 10, Text: "a\nb"}}
	if got, want := describeRun(run), `; attempt 2 of 4; progress 3 of 10 "a\nb"`; !strings.HasSuffix(got, want) {
		t.Errorf("describeRun = %q, want the end %q", got, want)
	}
}
