package history

import "github.com/tandem-actors/tandem/internal/journal"

// Holder returns the claim that holds an idempotency key, or nil if there is none. It implements [journal.Finder].
func (h *History) Holder(key journal.Hash) (*journal.Claim, error) {
	return h.entries.Holder(h.lifetime, key)
}
