package daemon

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// stampFile is the file in the state directory that says how far the database has come.
const stampFile = "database.state"

// openDatabase opens the PostgreSQL store, or returns nil if none is configured. With a state directory, the store
// records there the last commit that it saw, so that the next start notices a database that lost commits.
func (r *registrar) openDatabase() (history.Database, error) {
	if r.cfg.Database == nil {
		return nil, nil
	}
	var stamp *statedir.File
	if r.cfg.StateDir != "" {
		dir, err := statedir.Open(r.cfg.StateDir)
		if err != nil {
			return nil, &StateError{err}
		}
		stamp = dir.File(stampFile)
		// The store reads the file itself. This trial read reports a failure as one of the state directory.
		if _, err := stamp.Load(); err != nil {
			return nil, &StateError{err}
		}
	}
	database, err := postgres.Open(postgres.Config{
		Address: r.cfg.Database, Realm: r.cfg.Realm, Age: r.cfg.HistoryAge, Size: r.cfg.HistorySize,
		Name: r.cfg.Name, ID: r.discovery.Status().ID, Logger: r.cfg.Logger, Cluster: r.fingerprints, Stamp: stamp, OnEnd: r.outcomes.Count,
		IsStateless: r.cfg.IsStateless,
		Linked:      func() []identity.UUID { return r.linked(r.discovery.Status()) },
		// After a failover of the database, the other live registrars must confirm that it lost no commit.
		Others: func() (ids []identity.UUID) {
			for _, other := range r.group().Others {
				ids = append(ids, other.ID)
			}
			return ids
		},
	})
	if r.copies != nil {
		r.copies.table = database
	}
	return database, err
}

// fingerprints returns the values by which a database recognizes this cluster.
func (r *registrar) fingerprints() []string {
	if r.keys == nil {
		return []string{postgres.NoKeys}
	}
	return keys.ClusterFingerprints(r.cfg.Keys, r.keys.rings[keys.Registrar])
}
