package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestMigrate_P13WaitsForTheRegistrarsOfALowerProtocol(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := openShared(t, url)
	testkit.Retry(t, func() error { return s.Migrate(t.Context()) })
	const state = `SELECT m::text || t::text FROM tandem_meta m, tandem_term t`
	for begin, end := range map[string]string{
		`UPDATE tandem_term SET name = 'far', renewed = 'infinity', pid = NULL`: `UPDATE tandem_term SET renewed = '-infinity'`,
		// Unlike the table, this view always has a fresh row.
		`ALTER TABLE tandem_copies RENAME TO aside;
		CREATE VIEW tandem_copies AS SELECT 'far'::text AS name, ` + thisServer + ` AS server, now() AS renewed`: `DROP VIEW tandem_copies;
		ALTER TABLE aside RENAME TO tandem_copies`,
		// The database has restarted, and the copy has not renewed its row yet.
		`ALTER TABLE tandem_copies RENAME TO aside;
		CREATE VIEW tandem_copies AS SELECT 'far'::text AS name, 'before'::text AS server, now() - interval '1 minute' AS renewed`: `DROP VIEW tandem_copies;
		ALTER TABLE aside RENAME TO tandem_copies`,
	} {
		pgtest.Exec(t, url, `UPDATE tandem_meta SET version = 1, migration = 7, build = '';`+begin)
		before := pgtest.Exec(t, url, state)
		for _, try := range []func() error{
			func() error { return CheckProtocol(t.Context(), address(t, url)) },
			func() error { return s.Migrate(t.Context()) },
		} {
			if err := try(); !errors.Is(err, ErrOtherProtocol) || !strings.Contains(err.Error(), "server far") {
				t.Errorf("after %s: %v", begin, err)
			}
		}
		if after := pgtest.Exec(t, url, state); after != before {
			t.Errorf("%s has changed to %s", before, after)
		}
		term := pgtest.Exec(t, url, end+`; SELECT id FROM tandem_term`)
		testkit.Retry(t, func() error { return s.Migrate(t.Context()) })
		const isTaken = `SELECT version > 7 AND build = '%s' AND id <> '%s' FROM tandem_meta, tandem_term`
		if pgtest.Exec(t, url, fmt.Sprintf(isTaken, release.Own().Word(), term)) != "t" {
			t.Errorf("the other registrars can go on with %s", pgtest.Exec(t, url, state))
		}
	}
}

func TestMigrate_P13RefusesTheTablesOfAHigherProtocol(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := openShared(t, url)
	testkit.Retry(t, func() error { return s.Migrate(t.Context()) })
	pgtest.Exec(t, url, `UPDATE tandem_meta SET build = '`+release.Build{Protocol: release.Protocol, Version: "9.0.0"}.Word()+`'`)
	check(t, s.Migrate(t.Context()))
	pgtest.Exec(t, url, `UPDATE tandem_meta SET build = '99/9.0.0'`)
	if err := s.Migrate(t.Context()); !errors.As(err, new(*release.MismatchError)) || errors.Is(err, ErrOtherProtocol) {
		t.Errorf("got %v, want a refusal for good", err)
	}
}
