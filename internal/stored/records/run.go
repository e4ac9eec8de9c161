// Package records upgrades the parts of an entry of the history to today's forms. A store calls it where it decodes an entry.
// No upgrade changes the id, the version, the owner or the keywords of an entry, so indexes stay valid.
package records

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/journal"
)

// UpgradeRun sets the fields of r for the facts that earlier releases have stored only in its reason. These texts are those of
// stored data, and must not follow today's messages.
func UpgradeRun(r *journal.Run) {
	switch r.State {
	case journal.RunLost:
		// Release 0.5 has added the first field, and 0.7 the second.
		r.NeverBegun = r.NeverBegun || r.Begun.IsZero() && strings.HasPrefix(r.Reason, "never begun: ")
		r.LostByTime = r.LostByTime || strings.HasSuffix(r.Reason, "; it may have succeeded")
	case journal.RunCanceled:
		// Release 0.5 has added Replaced. Anybody can give that reason, but only the queue cancels without a node.
		isByQueue := r.Canceller.Node == identity.NodeID{} && r.Group != ""
		r.Replaced = r.Replaced || isByQueue && strings.HasPrefix(r.Reason, "replaced by run ")
		// Release 0.7 has added CanceledAfter.
		if rest, hasWaited := strings.CutPrefix(r.Reason, "it has waited for "); hasWaited && r.CanceledAfter == "" {
			r.CanceledAfter, _, _ = strings.Cut(rest, " ")
		}
	}
}

// CleanSummary removes two things that earlier releases have left in the summary of r, and that users must not see: the tags
// for Python types, such as "$tuple", and the job's standard input. It is for a copy that is about to be shown.
func CleanSummary(r *journal.Run) {
	r.Summary = string(tagged.Summary(r.Format, []byte(r.Summary)))
	r.HideStdin()
}

// Clean is like [CleanSummary], and also removes the standard input from the arguments of r.
func Clean(r *journal.RunRecord) {
	CleanSummary(&r.Run)
	r.HideStdin()
}
