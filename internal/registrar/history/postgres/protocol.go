package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// This file gives the tables to the registrars of one protocol at a time (P13).

// ErrOtherProtocol says that registrars with a lower number of the protocol still use the tables.
var ErrOtherProtocol = errors.New("servers of another release still use it")

// copiesMigration is the one that makes tandem_copies.
const copiesMigration = 7

// CheckProtocol returns an error that matches [ErrOtherProtocol] while this registrar must wait for the tables. It changes
// nothing.
func CheckProtocol(ctx context.Context, a *Address) error {
	return withConnection(ctx, a, defaultTimeout, func(db executor) error {
		t, err := versionOf(ctx, db, math.MaxInt)
		if err != nil {
			return err
		}
		return t.checkProtocol(ctx, db)
	})
}

// changesProtocol reports whether the tables were last used by registrars of another protocol.
func (t tableState) changesProtocol() bool {
	return t.migration > 0 && t.build.Protocol != release.Protocol
}

// checkProtocol returns an error unless this registrar may use the tables, or take them over.
func (t tableState) checkProtocol(ctx context.Context, db executor) error {
	switch {
	case !t.changesProtocol():
		return nil
	case t.build.Protocol > release.Protocol:
		return t.build.Check("its cluster", "this server")
	}
	users := `SELECT coalesce(name, '') FROM tandem_term WHERE ` + leaderIsAlive
	if t.migration >= copiesMigration { // They renew their rows every second, also while none of them leads.
		// After a restart or a failover of the database, they need longer to return. One that stops deletes its row.
		users += ` UNION SELECT name FROM tandem_copies WHERE ` + ageOfCopy + ` < CASE WHEN server = ` + thisServer + ` THEN 5e6 ELSE 120e6 END`
	}
	var name string
	switch err := db.Query(ctx, users+` ORDER BY 1 LIMIT 1`).Scan(&name); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: %w", ErrOtherProtocol, t.build.Check("server "+name, "this process"))
}

// lockTerm fails if the tables are still in use by registrars of another protocol. Otherwise none of those begins a leader
// term before tx has ended.
func (t tableState) lockTerm(ctx context.Context, tx executor) error {
	if !t.changesProtocol() {
		return nil
	}
	if _, err := tx.Exec(ctx, `SELECT FROM tandem_term FOR UPDATE`); err != nil {
		return err
	}
	return t.checkProtocol(ctx, tx)
}
