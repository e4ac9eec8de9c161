package postgres

import "github.com/tandem-actors/tandem/internal/registrar/history/store"

// Replication names the leader as of the last health check, unless that has failed.
func (s *Store) Replication() (r store.Replication) {
	h := &s.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failure == nil && h.summary.isHeld {
		r.LeaderID = h.summary.holder
	}
	return r
}
