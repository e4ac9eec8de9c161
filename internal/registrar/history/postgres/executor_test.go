package postgres

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestLongExecutor_P10LeavesNothingAtAPooler(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	server.Admin(t, `ALTER ROLE tandem SET default_transaction_isolation = serializable`)
	url := server.Pooler(t).URL
	// A server process lists the defaults of PL/pgSQL once it has run a function.
	const state = `SELECT string_agg(name || '=' || setting, ' ') || (SELECT count(*) FROM pg_prepared_statements)
		FROM pg_settings WHERE source <> 'default'`
	before := pgtest.Exec(t, url, state)
	_, _, err := Restore(t.Context(), address(t, url), source(store.Backup{}, nil, waiting()), false)
	check(t, err)
	first, second := open(t, url, Config{}), open(t, url, Config{})
	for _, s := range []*Store{first, second, first} {
		commitOnce(t, s, waiting())
		write(t, s, run("alice", journal.RunOK))
		_, err := s.prune(t.Context())
		check(t, err)
	}
	wantOpen(t, second, 4, 1)
	for range 10 {
		if after := pgtest.Exec(t, url, state); after != before {
			t.Fatalf("another program finds %v", union(strings.Fields(before), strings.Fields(after))[len(strings.Fields(before)):])
		}
	}
	freeze(lead(t, first))
	if got := pgtest.Exec(t, url, `UPDATE tandem_term SET renewed = 'infinity' RETURNING pid IS NULL AND `+leaderIsAlive); got != "t" {
		t.Error("the tenure depends on a process of the server")
	}
}

func TestExecutor_P10SetsOnlyItsTransaction(t *testing.T) {
	t.Parallel()
	a := address(t, pgtest.URL(t)+"%20-cdefault_transaction_isolation%3Dserializable")
	const sql = `SELECT concat_ws(' ', current_setting('transaction_isolation'), current_setting('enable_seqscan'), EXISTS (TABLE pg_prepared_statements))`
	var during, after string
	check(t, withConnection(t.Context(), a, testkit.Timeout, func(db executor) error {
		return errors.Join(db.Query(t.Context(), sql).Scan(&during), db.conn.QueryRow(t.Context(), sql).Scan(&after))
	}))
	if during != "read committed off t" || after != "serializable on t" {
		t.Errorf("it has %q, and then %q", during, after)
	}
}

func TestLongStore_P10FollowsANewPassword(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := pgtest.Start(t, "")
	url := server.URL(t)
	var file atomic.Value
	file.Store(url[:strings.Index(url, "&options")])
	a := address(t, url)
	a.Reread = func() (string, error) { return file.Load().(string), nil }
	s := open(t, url, Config{Address: a})
	awaitProblem(t, s, "is not used")
	commitOnce(t, s, waiting())
	server.Admin(t, `ALTER ROLE tandem PASSWORD 'new'`)
	server.Restart(t)
	file.Store("postgres://tandem:new" + url[strings.LastIndex(url, "@"):])
	wantOpen(t, s, 1, 0)
	awaitProblem(t, s, "<nil>")
}

func TestUseURL_P7_keepsToTheTablesOfItsCluster(t *testing.T) {
	t.Parallel()
	url, foreign := pgtest.URL(t), pgtest.URL(t)
	open(t, foreign, cluster("other"))
	s := open(t, url, cluster("own"))
	for _, text := range []string{"", "postgr", url[:len(url)-1], foreign} {
		if s.useURL(text) == nil || s.cfg.Address.url.Load().text != url {
			t.Errorf("it takes %q", text)
		}
	}
}

func TestAddress_P10ReadsItsFilesAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	put := func(name, text string) { check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	put("passwords", "*:*:*:*:old")
	testkit.NewAuthority(t).Equip(dir, time.Hour)
	url := fmt.Sprintf("postgres://u@db/d?sslmode=verify-full&passfile=%[1]s/passwords&sslrootcert=%[1]s/ca.crt", dir)
	a, err := parseAddress(url, "")
	check(t, err)
	old := a.fresh()
	if b, err := parseAddress(url, "variable"); err != nil || b.fresh().Password != "variable" {
		t.Errorf("the file overrides the variable, error %v", err)
	}
	put("passwords", "*:*:*:*:new")
	testkit.NewAuthority(t).Equip(dir, time.Hour)
	for _, broken := range []string{"none", "passwords", "ca.crt"} {
		put(broken, "*:")
		if got := a.fresh(); got.Password != "new" || got.TLSConfig.RootCAs.Equal(old.TLSConfig.RootCAs) {
			t.Errorf("with half of %s, it has the password %q, or the old authority", broken, got.Password)
		}
	}
}
