package postgres

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func voterTable(t *testing.T, s *Store) *VoterTable {
	table := s.VoterTable()
	t.Cleanup(table.Close)
	return table
}

func view(t *testing.T, table *VoterTable) (v lease.View) {
	t.Helper()
	testkit.Retry(t, func() (err error) {
		v, err = table.Read(t.Context(), true)
		return err
	})
	return v
}

// writeAfter writes row as the successor of v, and reports whether that has happened.
func writeAfter(t *testing.T, table *VoterTable, v lease.View, row lease.Row) bool {
	t.Helper()
	row.Version = v.Version + 1
	isWritten, err := table.Write(t.Context(), v.Run, row)
	check(t, err)
	return isWritten
}

func TestVoterTable_rule20_ofTwoWritesOneSucceeds(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	a, b := voterTable(t, open(t, url, Config{})), voterTable(t, open(t, url, Config{}))
	before := view(t, a)
	row := lease.Row{Version: before.Version + 1, Host: 7, Name: "a", Promise: 49 * time.Hour / 2, Ceiling: 1 << 53}
	if !writeAfter(t, a, before, row) || writeAfter(t, b, before, lease.Row{Host: 9}) {
		t.Fatal("the first write has failed, or the second has not")
	}
	if got := view(t, b); !reflect.DeepEqual(got.Row, row) || got.HasState || got.Clock.IsZero() {
		t.Errorf("the row is %+v, want %+v", got, row)
	}
	view(t, a)
	if a.conn == nil || b.conn != nil {
		t.Error("the host lacks a connection of its own, or the other copy has one")
	}
	writeAfter(t, b, view(t, b), lease.Row{Host: 9})
	view(t, a)
	if a.conn != nil {
		t.Error("the earlier host keeps its connection")
	}
}

func TestVoterTable_rule25_onlyANewClusterBeginsWithAState(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	table := voterTable(t, open(t, url, Config{IsStateless: true}))
	if view(t, table).HasState {
		t.Error("new tables have a state, although the cluster may be an old one")
	}
	shared, err := OpenShared(address(t, url))
	check(t, err)
	defer shared.Close()
	check(t, shared.Claim(t.Context(), Claim{Fingerprints: []string{"f"}}))
	if view(t, table).HasState {
		t.Error("a cluster that has moved has a state")
	}
	check(t, shared.Claim(t.Context(), Claim{Fingerprints: []string{"f"}, Rows: map[string][]byte{"keys": {1}}, IsNew: true}))
	if v := view(t, table); !v.HasState || len(v.State) > 0 {
		t.Errorf("a new cluster has %+v", v)
	}
	writeAfter(t, table, view(t, table), lease.Row{Host: 1})
	if view(t, table).HasState {
		t.Error("the state outlasts the take")
	}
	writeAfter(t, table, view(t, table), lease.Row{State: []byte("state")})
	if v, err := table.Read(t.Context(), false); err != nil || !v.HasState || v.State != nil || string(view(t, table).State) != "state" {
		t.Errorf("a read gives %+v and %v, or the state is missing", v, err)
	}
}

func TestVoterTable_showsWhoDispatches(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	leader := open(t, url, Config{})
	a, b := voterTable(t, leader), voterTable(t, open(t, url, Config{}))
	if got := view(t, a).Dispatcher; got != lease.NoCopy {
		t.Errorf("without a leader term, the dispatcher is %d", got)
	}
	lead(t, leader)
	for table, want := range map[*VoterTable]lease.Dispatcher{a: lease.ThisCopy, b: lease.OtherCopy} {
		testkit.Retry(t, func() error {
			if got := view(t, table).Dispatcher; got != want {
				return fmt.Errorf("the dispatcher is %d, want %d", got, want)
			}
			return nil
		})
	}
}

func TestVoterTable_anotherClusterCannotTakeTheRow(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	v := view(t, voterTable(t, open(t, url, Config{})))
	v.Version++
	if isWritten, err := voterTable(t, start(t, url, Config{Realm: "other"})).Write(t.Context(), v.Run, v.Row); isWritten || err == nil {
		t.Errorf("it has written: %v, with the error %v", isWritten, err)
	}
}

func TestLongVoterTable_rules20And25_nothingOutlastsAFailoverBehindAPooler(t *testing.T) {
	t.Parallel()
	testkit.Long(t)
	primary := pgtest.Start(t, "")
	pooler := primary.Pooler(t)
	table := voterTable(t, open(t, pooler.URL, Config{}))
	writeAfter(t, table, view(t, table), lease.Row{Host: 1})
	writeAfter(t, table, view(t, table), lease.Row{State: []byte("state")})
	replica := primary.Replica(t)
	if row := pgtest.Exec(t, pgtest.URLAt(replica.Addr), strings.NewReplacer("$1", "true", "$2", "NULL").Replace(readVoter)); row != "" {
		t.Errorf("a standby shows the row %s", row)
	}
	saved := primary.Snapshot(t)
	before := view(t, table)
	writeAfter(t, table, before, lease.Row{Host: 2}) // The failover loses this.
	primary.Crash()
	saved.Restart(t)
	pooler.Switch(t, saved)
	if after := view(t, table); after.Version != before.Version || after.Run == before.Run || after.HasState {
		t.Errorf("the row was %+v, and is %+v", before, after)
	}
	table.host = 2 // A host asks nobody but the database.
	if writeAfter(t, table, before, lease.Row{Host: 2}) {
		t.Error("a write of the earlier run succeeds")
	}
}
