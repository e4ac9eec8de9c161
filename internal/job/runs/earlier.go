package runs

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// Records that release 0.4 has stored have some facts only as texts for people. This file alone reads these texts.

// HasNeverBegun reports whether a lost run is known to have waited until its node died.
func HasNeverBegun(run *journal.Run) bool {
	return run.NeverBegun || run.Begun.IsZero() && strings.HasPrefix(run.Reason, "never begun: ")
}

// IsReplaced reports whether a newer run of its group has canceled run.
func IsReplaced(run *journal.Run) bool {
	if run.Replaced {
		return true
	}
	// Records of release 0.4 lack the flag, so the text of the reason decides. Anybody can give that reason, but only
	// the queue cancels without a node.
	isByQueue := run.State == journal.RunCanceled && run.Canceller.Node == identity.NodeID{}
	return isByQueue && run.Group != "" && strings.HasPrefix(run.Reason, "replaced by run ")
}
