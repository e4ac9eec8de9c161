package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
)

// NoKeys is the fingerprint of every cluster without keys.
const NoKeys = "no-keys"

// strangerTime is how long gossip may take to tell of the registrar that has the leader term.
const strangerTime = 15 * time.Second

const ownDatabase = "give each cluster a database or a schema of its own"

// NewCopies stands for the fingerprint of a cluster that copies without state have yet to found.
const NewCopies = "copies"

// ErrNeedsSecret says that a registrar with keys of its own has come to the database of copies without state.
var ErrNeedsSecret = errors.New("it belongs to copies that share a secret; give this server that secret in $TANDEM_SECRET, or " + ownDatabase)

// An OtherClusterError says that the tables belong to a cluster with other keys.
type OtherClusterError struct {
	Fingerprint string // Of the cluster that was refused.
}

// Error says how that cluster can get the tables.
func (e *OtherClusterError) Error() string {
	return fmt.Sprintf("it belongs to another cluster, whose keys differ; %s, or, if that cluster is gone for good, "+
		"run: tandem database assign %s --database-file DATABASE", ownDatabase, e.Fingerprint)
}

// isOfOtherCluster reports whether tables with the stored fingerprints belong to a cluster that has none of ours.
func isOfOtherCluster(stored, ours []string) bool {
	return len(stored) > 0 && !slices.ContainsFunc(ours, func(f string) bool { return slices.Contains(stored, f) })
}

// CheckCluster returns [ErrNeedsSecret] or an [*OtherClusterError] if a server with a directory and these fingerprints
// will never get the tables. It changes nothing.
func CheckCluster(ctx context.Context, a *Address, fingerprints []string) error {
	return withConnection(ctx, a, defaultTimeout, func(db executor) error {
		var cluster []string
		var isSealed bool
		// Through to_jsonb, a column that old tables lack reads as NULL.
		const sql = `SELECT coalesce(to_jsonb(m) -> 'cluster', '[]'), coalesce((to_jsonb(m) ->> 'sealed')::boolean, false) FROM tandem_meta m`
		switch err := db.Query(ctx, sql).Scan(&cluster, &isSealed); {
		case codeOf(err) == codeNoTable:
			return nil
		case err != nil:
			return err
		case isSealed:
			return ErrNeedsSecret
		case isOfOtherCluster(cluster, fingerprints):
			return &OtherClusterError{fingerprints[0]}
		}
		return nil
	})
}

// A member decides whether the tables are those of a registrar's cluster (P7).
type member struct {
	fingerprints []string  // All since the start, the present ones first. The database may have missed a rotation.
	isAdmitted   bool      // It has used the tables.
	strangeSince time.Time // Since when an unknown registrar has had the leader term.
	stranger     error     // Names that registrar, after strangerTime.
}

// admit returns an error if the tables belong to another cluster. They are ours if the queue's leader is among
// registrars, the known members of this cluster, or if the stored key fingerprints match ours. Clusters without keys
// all share one fingerprint, so there a newcomer, which has never passed this check, yields to a leader that it does
// not know. Gossip may lag, so such a leader is recorded in m.stranger only after strangerTime.
func (m *member) admit(now time.Time, sum *summary, registrars []identity.UUID) error {
	// holder is the latest leader, and isHeld says that it still leads.
	isKnown := slices.Contains(registrars, sum.holder)
	hasUnknownLeader := sum.isHeld && !isKnown
	stranger := finding.About(finding.UnknownLeader, sum.name).Errorf(
		"registrar %s dispatches its queue, and this registrar does not know it; if it is of another cluster, %s", sum.name, ownDatabase)
	switch {
	case !hasUnknownLeader:
		m.strangeSince = time.Time{}
		// A newcomer remembers a foreign leader after its term ends, so that it does not take the tables during a
		// restart of that cluster.
		if isKnown || m.isAdmitted {
			m.stranger = nil
		}
	case m.strangeSince.IsZero():
		m.strangeSince = now
	case now.Sub(m.strangeSince) > strangerTime:
		m.stranger = stranger
	}
	// m.fingerprints has the current keys first, and then those from before a rotation.
	matches := slices.ContainsFunc(m.fingerprints, func(f string) bool { return slices.Contains(sum.cluster, f) })
	isServedByOurs := isKnown && sum.isHeld
	hasOurKeys := matches && m.fingerprints[0] != NoKeys
	// Without any fingerprint configured, there is nothing to check.
	if len(m.fingerprints) == 0 || isServedByOurs || hasOurKeys {
		m.isAdmitted = true
		return nil
	}
	switch {
	// Tables without stored fingerprints belong to no cluster yet.
	case !matches && len(sum.cluster) > 0:
		return &OtherClusterError{m.fingerprints[0]}
	case m.isAdmitted: // From here on no key proves anything, so the cluster that uses the tables keeps them.
		return nil
	case hasUnknownLeader:
		return stranger
	case m.stranger != nil:
		return fmt.Errorf("registrar %s of another cluster has used it; %s, or restart this registrar if that cluster is gone for good", sum.name, ownDatabase)
	}
	m.isAdmitted = true
	return nil
}

// checkRealm returns an error if the tables belong to another realm than the wanted one. A realm is the name that keeps
// clusters apart. has is empty if the tables have none yet.
func checkRealm(has, wanted string) error {
	if has != "" && has != wanted {
		return fmt.Errorf("it belongs to the realm %q, not to %q; %s", has, wanted, ownDatabase)
	}
	return nil
}

// Assign transfers an unused database to the cluster with the given key fingerprint. It returns the number of queued
// runs. Like runs from a backup, these do not start until an operator releases them.
func Assign(ctx context.Context, a *Address, fingerprint string) (queued int, err error) {
	// The tables must exist already. transact would create them, even in a database that was named by mistake.
	if err := withConnection(ctx, a, commandTimeout, func(db executor) error { return needTables(ctx, db) }); err != nil {
		return 0, err
	}
	err = transact(ctx, a, func(tx executor) error {
		// Sealed keys stay, so that a mistake can be undone. Their copies claim the tables again when they start.
		const assign = `UPDATE tandem_meta SET cluster = $1, sealed = false`
		cluster := []string{fingerprint}
		if fingerprint == NewCopies {
			cluster = []string{}
			if _, err := tx.Exec(ctx, `DELETE FROM tandem_shared`); err != nil {
				return err
			}
		}
		if _, err := tx.Exec(ctx, assign, cluster); err != nil {
			return err
		}
		// The argument is a lower bound for the sequence number of this commit, and none is needed.
		return tx.Query(ctx, holdAll, 0).Scan(&queued)
	})
	return queued, err
}

// CheckUnused returns an error that matches [ErrInUse] if a registrar serves the queue of a database. It changes nothing.
func CheckUnused(ctx context.Context, a *Address) error {
	return withConnection(ctx, a, commandTimeout, func(db executor) error {
		var hasTables, isInUse bool
		if err := db.Query(ctx, `SELECT to_regclass('tandem_term') IS NOT NULL`).Scan(&hasTables); err != nil || !hasTables {
			return err
		}
		if err := db.Query(ctx, `SELECT `+leaderIsAlive+` FROM tandem_term`).Scan(&isInUse); err != nil || !isInUse {
			return err
		}
		return ErrInUse
	})
}
