package lease

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A node may have a million terms, and ticks for each claim and answer.
func TestHolder_visitsNoTermBeforeOneIsDue(t *testing.T) {
	t.Parallel()
	h := newHolder(identity.NodeID{}, Default, 0)
	held := &term{name: "held", state: holding, until: time.Second}
	h.join(held)
	h.terms[held.name], h.expiry = held, held.until
	held.until = time.Minute // It outlasts its cohort, so only a visit shows when it ends.
	claim := h.take(2*time.Second, "claimed", false)

	// The holder does not learn of this, so only a visit would end the two.
	held.until, claim.deadline = 0, 0
	h.tick(3 * time.Second)
	if held.state != holding || claim.state != taking {
		t.Errorf("a tick has visited the held term: %v, and the claim: %v", held.state != holding, claim.state != taking)
	}
}
