package queue

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// Records and answers of earlier releases have some facts only as texts for people. This file reads these texts, and
// [InheritCancel] reads one more. Servers must keep them, because programs of those releases read them.

const (
	// MayHaveSucceeded ends the reason of a run that has [journal.Run].LostByTime.
	MayHaveSucceeded = "; it may have succeeded"
	// WaitedFor begins the reason of a run that has [journal.Run].CanceledAfter, which follows it.
	WaitedFor = "it has waited for "
)

// IsLostByTime reports whether run is lost only because its time has passed. Its true end may still come.
func IsLostByTime(run *journal.Run) bool {
	return run.State == journal.RunLost && (run.LostByTime || strings.HasSuffix(run.Reason, MayHaveSucceeded))
}

// CanceledAfter returns the kind of the work for which run has waited in vain, or "".
func CanceledAfter(run *journal.Run) string {
	rest, hasWaited := strings.CutPrefix(run.Reason, WaitedFor)
	if run.CanceledAfter != "" || !hasWaited {
		return run.CanceledAfter
	}
	kind, _, _ := strings.Cut(rest, " ")
	return kind
}

// IsRefusedList reports whether the servers have refused list to a machine.
func IsRefusedList(list *journal.RunList) bool {
	return list.IsRefused || strings.HasPrefix(list.Doubt, runapi.RefusedToMachine)
}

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
