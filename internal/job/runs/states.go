package runs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// stateFailed is the name for every end of a run but ok.
const stateFailed = "failed"

var failedStates = []string{journal.RunFailed, journal.RunCanceled, journal.RunDeadline, journal.RunLost}

// ParseStates reads names of states, separated by commas, as commands and routes take them. It returns the value for
// States of [journal.RunQuery], which has only the states that runs can have. An empty text selects all runs.
func ParseStates(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	var states []string
	for name := range strings.SplitSeq(text, ",") {
		switch {
		case name == stateFailed:
			states = append(states, failedStates...)
		case slices.Contains(journal.RunStates, name):
			states = append(states, name)
		default:
			return "", fmt.Errorf("%.40q is not a state of runs; the states are %s, and %s for every end but ok", name, strings.Join(journal.RunStates, ", "), stateFailed)
		}
	}
	slices.Sort(states)
	return strings.Join(slices.Compact(states), ","), nil
}

// IsInDoubt reports whether nobody knows if run goes on, or how it has ended. That includes a run that is lost without
// a time of its end, as after a restore.
func IsInDoubt(run *journal.Run) bool {
	return run.State == journal.RunUnknown || run.State == journal.RunLost && run.Ended.IsZero()
}

// IsInQueue reports whether run waits in the queue of the registrars, where no node has it.
func IsInQueue(run *journal.Run) bool {
	return run.Stored && run.Node == identity.NodeID{} && !run.IsOver()
}
