package vault

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

var (
	oldSecret = must.Get(secret.Parse("5f1c09be7a3d48e2b6c0917fd4a85e23"))
	newSecret = must.Get(secret.Parse("c7e2a91d04b85f36e9d1704a2bc8f561"))
	both      = secret.Set{newSecret[0], oldSecret[0]}
	ours      = []string{"ours"}
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, url string) *postgres.Shared {
	t.Helper()
	db, err := postgres.OpenShared(must.Get(postgres.ParseAddress(url)))
	check(t, err)
	t.Cleanup(db.Close)
	testkit.Retry(t, func() error { return db.Migrate(t.Context()) })
	return db
}

// filled returns a database whose vault oldSecret opens.
func filled(t *testing.T) (db *postgres.Shared, url string) {
	t.Helper()
	url = pgtest.URL(t)
	db = connect(t, url)
	check(t, Fill(t.Context(), db, oldSecret, []byte("the keys"), ours, true))
	return db, url
}

// run opens the vault as a copy does that starts.
func run(t *testing.T, db *postgres.Shared, secrets secret.Set) *Vault {
	t.Helper()
	v, _, err := Open(t.Context(), db, secrets)
	check(t, err)
	check(t, v.Claim(t.Context(), ours))
	return v
}

func TestFill_V1_oneOfSeveralWins(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	var all []*postgres.Shared
	for range 4 {
		all = append(all, connect(t, url))
	}
	var winners atomic.Int32
	var wg sync.WaitGroup
	for i, db := range all {
		wg.Go(func() {
			own := fmt.Sprint("keys ", i)
			failure := Fill(t.Context(), db, oldSecret, []byte(own), []string{own}, true)
			_, content, err := Open(t.Context(), db, oldSecret)
			if failure == nil {
				winners.Add(1)
			} else if !errors.Is(failure, postgres.ErrChanged) {
				t.Error(failure)
			}
			if err != nil || (string(content) == own) != (failure == nil) {
				t.Errorf("after %v, copy %d finds %q, %v", failure, i, content, err)
			}
		})
	}
	wg.Wait()
	if winners.Load() != 1 {
		t.Errorf("%d copies have filled the vault", winners.Load())
	}
}

func TestFill_V2_storesNothingInTheClear(t *testing.T) {
	t.Parallel()
	db, _ := filled(t)
	v := run(t, db, oldSecret)
	for _, name := range []string{sealsRow, contentRow} {
		row, err := db.Load(t.Context(), name, 0)
		check(t, err)
		if bytes.Contains(row.Sealed, []byte("the keys")) {
			t.Errorf("the row %s has the content", name)
		}
	}
	if bytes.Contains(v.own.Seals[0], v.dataKey) {
		t.Error("a seal has the data key")
	}
}

func TestOpen_V6_sealsAgainWhatAByteOrderMarkHasSealed(t *testing.T) {
	t.Parallel()
	db := connect(t, pgtest.URL(t))
	saved := must.Get(secret.Parse("\uFEFF5f1c09be7a3d48e2b6c0917fd4a85e23\r\n"))
	check(t, Fill(t.Context(), db, saved.Undecoded(), []byte("the keys"), ours, true))
	if _, _, err := Open(t.Context(), db, newSecret); !errors.Is(err, ErrWrongSecret) {
		t.Errorf("another secret gives %v", err)
	}
	v := run(t, db, saved)
	if own := []holding{v.own}; string(v.content) != "the keys" || findDataKey(own, oldSecret) == nil || findDataKey(own, saved.Undecoded()) != nil {
		t.Errorf("it has %q, or has not sealed that with the visible text alone", v.content)
	}
}

func TestOpen_V3_V4_followsAChangeOfTheSecret(t *testing.T) {
	t.Parallel()
	db, _ := filled(t)
	wantOpen := func(when string, byOld, byNew bool) {
		t.Helper()
		for i, secrets := range []secret.Set{oldSecret, newSecret} {
			_, _, err := Open(t.Context(), db, secrets)
			if want := []bool{byOld, byNew}[i]; want && err != nil || !want && !errors.Is(err, ErrWrongSecret) {
				t.Fatalf("%s, secret %d gets %v", when, i, err)
			}
		}
	}
	first := run(t, db, oldSecret)
	wantOpen("at first", true, false)
	second := run(t, db, both)
	check(t, first.Leave(t.Context()))
	third := run(t, db, newSecret)
	wantOpen("while a copy has both", true, true)
	check(t, second.Leave(t.Context()))
	check(t, third.renew(t.Context(), true))
	wantOpen("after the change", false, true)
	check(t, third.Leave(t.Context()))
	wantOpen("while no copy runs", false, true)
}

func TestRenewed_V4_forgetsCopiesThatHaveCrashed(t *testing.T) {
	t.Parallel()
	var all []holding
	now := time.Now()
	for i := range 1000 {
		now = now.Add(renewInterval)
		all = renewed(all, holding{Copy: fmt.Sprint(i), Renewed: now}, now)
	}
	if len(all) != 5 || all[0].Copy != "995" {
		t.Errorf("the seals are those of %v", all)
	}
}

func TestStore_needsTheLatestContent(t *testing.T) {
	t.Parallel()
	db, _ := filled(t)
	a, b := run(t, db, oldSecret), run(t, db, oldSecret)
	if !must.Get(a.Store(t.Context(), []byte("of a"))) || must.Get(b.Store(t.Context(), []byte("of b"))) {
		t.Fatal("want only the first write to count")
	}
	if got := must.Get(b.Load(t.Context())); string(got) != "of a" || must.Get(b.Load(t.Context())) != nil {
		t.Errorf("got %q, want the new content once", got)
	}
}

func TestLoad_V5_putsBackALostVault(t *testing.T) {
	t.Parallel()
	db, url := filled(t)
	v := run(t, db, oldSecret)
	pgtest.Exec(t, url, `DELETE FROM tandem_shared`)
	must.Get(v.Load(t.Context()))
	if _, content, err := Open(t.Context(), db, oldSecret); string(content) != "the keys" {
		t.Errorf("got %q, %v", content, err)
	}
}

func TestVault_leavesThatOfAnotherClusterAlone(t *testing.T) {
	t.Parallel()
	db, url := filled(t)
	v := run(t, db, oldSecret)
	must.Get(postgres.Assign(t.Context(), must.Get(postgres.ParseAddress(url)), postgres.NewCopies))
	check(t, Fill(t.Context(), db, newSecret, []byte("other keys"), []string{"other"}, true))
	if _, err := v.Load(t.Context()); err == nil || v.Leave(t.Context()) == nil || must.Get(v.Store(t.Context(), nil)) {
		t.Error("a copy of the earlier cluster uses the vault")
	}
	if _, content, err := Open(t.Context(), db, newSecret); string(content) != "other keys" {
		t.Errorf("got %q, %v", content, err)
	}
}

func FuzzSeals_openOnlyWithTheirSecret(f *testing.F) {
	f.Add(must.Get(json.Marshal([]holding{newVault(nil, oldSecret, make([]byte, keySize)).own})))
	f.Add([]byte(`[{"seals":["","AA=="]}]`))
	otherKey := newSecret[0].Key("another data key")
	f.Fuzz(func(t *testing.T, data []byte) {
		var all []holding
		if json.Unmarshal(data, &all) == nil && (findDataKey(all, newSecret) != nil || isFor(all, otherKey)) {
			t.Error("they open")
		}
	})
}
