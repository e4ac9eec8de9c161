package manager

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

func TestRecordedEnd_hasBothEndsOfALongFailure(t *testing.T) {
	t.Parallel()
	for _, filler := range []string{"x", "é", "<"} { // JSON needs six bytes for the last.
		long := "first" + strings.Repeat(filler, 60<<10) + "last"
		var end runs.End
		setOutcome(&end, &cluster.RemoteError{Type: "KeyError", Message: long, Stack: long})
		d := runs.DetailsOf(&end)
		record := journal.RunRecord{Details: d.Encode()}
		end = runs.RecordedEnd(journal.Run{State: journal.RunFailed, Reason: "its start"}, &record)
		f := end.Failure()
		if f.Type != "KeyError" || len(record.Details) > 96<<10 {
			t.Errorf("%s: the type is %q, and the details have %d bytes", filler, f.Type, len(record.Details))
		}
		for _, text := range []string{f.Message, f.Stack} {
			if !strings.Contains(text, "first") || !strings.HasSuffix(text, filler+"last") {
				t.Errorf("%s: a text of %d bytes lacks an end", filler, len(text))
			}
		}
	}
}
