package runs

import (
	"context"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/uncertain"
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
	// Anybody can give that reason, but only the queue cancels without a node.
	isByQueue := run.State == journal.RunCanceled && run.Canceller.Node == identity.NodeID{}
	return isByQueue && run.Group != "" && strings.HasPrefix(run.Reason, "replaced by run ")
}

// lookUpInSteps answers q with the questions that registrars of release 0.4 know.
func (c Client) lookUpInSteps(ctx context.Context, q idQuestion) (idAnswer, error) {
	return q.answer(ctx, c.List, func(digits, _ string) ([]identity.UUID, error) {
		type question struct { // This and the answer are parts of those of package batches.
			Digits string `cbor:"4,keyasint"`
		}
		var answer struct {
			IDs   []identity.UUID `cbor:"1,keyasint"`
			Doubt string          `cbor:"3,keyasint"`
		}
		topic := idTopic
		topic.Name = "batches"
		if err := topic.Ask(ctx, c.queueClient(), question{digits}, &answer); err != nil {
			return nil, err
		}
		return answer.IDs, uncertain.Because(answer.Doubt)
	})
}
