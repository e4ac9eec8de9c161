package postgres

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/journal"
)

func TestCommit_P4_yieldsToAClaimOfTheLastRelease(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s, keyed := open(t, url, Config{}), waiting()
	keyed.Record.Key = journal.Hash{0x59, 4}
	claim := &store.Entry{Claim: &journal.Claim{Key: keyed.Record.Key, Run: identity.New(), Attempt: identity.New()}}
	ask := func() *leaderTerm {
		leaderTerm := lead(t, s)
		_, err := leaderTerm.Holders(t.Context(), []journal.Hash{keyed.Record.Key})
		check(t, err)
		return leaderTerm
	}
	racing, committed := ask(), make(chan error, 1)
	check(t, s.readers.transact(t.Context(), func(tx executor) error {
		var pid string
		check(t, tx.Query(t.Context(), `SELECT pg_backend_pid()::text FROM pg_advisory_xact_lock($1)`, int64(0x5904<<47)).Scan(&pid))
		go func() { committed <- commit(t, racing, keyed) }()
		testkit.Eventually(t, "the commit waits", func() bool {
			return len(committed) > 0 || pgtest.Exec(t, url, `SELECT pid FROM pg_locks WHERE NOT granted AND `+pid+` = ANY (pg_blocking_pids(pid))`) != ""
		})
		return saver{db: tx}.save(t.Context(), []*store.Entry{claim})
	}))
	if err := testkit.Receive(t, "the commit", committed); !errors.Is(err, errDeposed) || read(t, s, keyed) != nil {
		t.Errorf("two runs have the key, error %v", err)
	}
	check(t, commit(t, ask(), keyed)) // A leader term may take over a claim that it knows.
}
