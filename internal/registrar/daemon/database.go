package daemon

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
)

// openDatabase returns the database, or nil if there is none.
func (r *registrar) openDatabase() (history.Database, error) {
	if r.cfg.Database == nil {
		return nil, nil
	}
	return postgres.Open(postgres.Config{
		Address: r.cfg.Database, Realm: r.cfg.Realm, Age: r.cfg.HistoryAge, Size: r.cfg.HistorySize,
		Name: r.cfg.Name, ID: r.discovery.Status().ID, Logger: r.cfg.Logger,
		Others: func() (ids []identity.UUID) {
			for _, other := range r.group().Others {
				ids = append(ids, other.ID)
			}
			return ids
		},
	})
}
