package postgres

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestHolders_P4_preferAStartedRunToAClaim(t *testing.T) {
	t.Parallel()
	leaderTerm, keyed := lead(t, open(t, pgtest.URL(t), Config{})), waiting()
	keyed.Record.Key = journal.Hash{0x59, 4}
	claim := &store.Entry{Claim: &journal.Claim{Key: keyed.Record.Key, Run: identity.New(), Attempt: identity.New()}}
	wantHolder := func(run identity.UUID) {
		t.Helper()
		holders, err := leaderTerm.Holders(t.Context(), []journal.Hash{keyed.Record.Key})
		check(t, err)
		if holders[0] == nil || holders[0].Run != run {
			t.Errorf("the holder is %+v, want run %v", holders[0], run)
		}
	}
	check(t, commit(t, leaderTerm, claim))
	wantHolder(claim.Claim.Run)
	check(t, commit(t, leaderTerm, keyed))
	wantHolder(keyed.ID())
}
