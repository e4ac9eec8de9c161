package daemon

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
)

// idOf returns the id of the copy with a name of one letter. Earlier letters are older.
func idOf(name string) identity.UUID { return identity.UUID{name[0]} }

func rowOf(name string, age time.Duration, record copyRecord) postgres.CopyRow {
	record.ID, record.Gossip = idOf(name), name+":7946"
	data, _ := json.Marshal(record)
	return postgres.CopyRow{Name: name, Data: data, Age: age}
}

var admitted = copyRecord{IsAdmitted: true}

// A tableReader is the copy m.
type tableReader struct {
	copyView

	t   *testing.T
	now time.Time
}

// read reads rows after a pause, while gossip finds the copies alive whose letters are in alive.
func (r *tableReader) read(pause time.Duration, alive string, rows ...postgres.CopyRow) {
	ids := make(map[identity.UUID]bool)
	for _, name := range alive {
		ids[idOf(string(name))] = true
	}
	r.now = r.now.Add(pause)
	r.copyView = r.next(r.now, rows, ids)
}

func (r *tableReader) has(listed, stale string) {
	r.t.Helper()
	gotListed, gotStale := strings.Join(r.list("m", true).Names, ""), ""
	for _, c := range r.stale {
		gotStale += c.name
	}
	if gotListed != listed || gotStale != stale {
		r.t.Fatalf("%q are listed and %q stale, want %q and %q", gotListed, gotStale, listed, stale)
	}
}

func TestCopyView_S1_S6_aCopyCountsWhileTheTableOrGossipHearsIt(t *testing.T) {
	t.Parallel()
	r := tableReader{t: t}
	r.read(0, "", rowOf("a", 0, admitted), rowOf("b", 0, admitted), rowOf("c", 0, admitted), rowOf("d", 0, admitted), rowOf("e", 0, copyRecord{}))
	r.has("abcdm", "")
	r.read(time.Second, "b", rowOf("a", 0, admitted), rowOf("b", listedFor, admitted), rowOf("c", listedFor, admitted))
	r.has("abm", "")
	r.read(time.Second, "b", rowOf("b", staleAfter, admitted), rowOf("c", staleAfter, admitted), postgres.CopyRow{Name: "damaged", Age: staleAfter})
	r.has("bm", "cdamaged")
	r.read(time.Second, "", rowOf("c", 0, admitted))
	r.has("cm", "")
}

func TestCopyView_S2_anInheritedRowNamesNobody(t *testing.T) {
	t.Parallel()
	r, row := tableReader{t: t}, rowOf("a", 0, admitted)
	row.IsInherited = true
	r.read(0, "", row)
	r.has("m", "")
	if len(r.fresh) > 0 {
		t.Error("it would be probed and waited for")
	}
}

func TestCopyView_S3_nobodyIsForgottenRightAfterAnOutage(t *testing.T) {
	t.Parallel()
	r := tableReader{t: t}
	r.read(0, "", rowOf("a", 0, copyRecord{IsAdmitted: true, Works: true}), rowOf("b", 0, admitted))
	r.copyView = r.unread()
	if r.otherWorks() {
		t.Error("what the table has said still counts")
	}
	r.has("abm", "")
	r.read(time.Hour, "", rowOf("a", time.Hour, admitted))
	for range listedFor / time.Second {
		r.has("abm", "")
		r.read(time.Second, "", rowOf("a", time.Hour, admitted))
	}
	r.has("m", "a")
}

func TestCopyView_S4_S5_admission(t *testing.T) {
	t.Parallel()
	probed := func(isAdmitted bool, why string) copyRecord {
		return copyRecord{IsAdmitted: isAdmitted, Probes: map[identity.UUID]string{idOf("m"): why}}
	}
	type rows = []postgres.CopyRow
	const yes, wait = "true <nil>", "false <nil>"
	const no = "false the other copies cannot reach this one; a says: refused"
	for what, test := range map[string]struct {
		rows rows
		want string
	}{
		"alone":                        {nil, yes},
		"beside the row of a dead one": {rows{rowOf("a", freshFor, admitted)}, yes},
		"not yet probed":               {rows{rowOf("z", 0, admitted)}, wait},
		"by an older new one":          {rows{rowOf("a", 0, copyRecord{})}, wait},
		"missed":                       {rows{rowOf("a", 0, probed(true, "refused"))}, no},
		"missed by one of two":         {rows{rowOf("a", 0, probed(true, "refused")), rowOf("b", 0, admitted)}, wait},
		"reached by one of two":        {rows{rowOf("a", 0, probed(true, "refused")), rowOf("b", 0, probed(true, ""))}, yes},
		"missed by a dead one":         {rows{rowOf("a", freshFor, probed(true, "refused"))}, yes},
		"missed by a younger new one":  {rows{rowOf("z", 0, probed(false, "refused"))}, yes},
	} {
		r := tableReader{t: t}
		r.read(0, "", test.rows...)
		r.read(joinPoll, "", test.rows...)
		if isAdmitted, err := r.admission(idOf("m")); fmt.Sprint(isAdmitted, err) != test.want {
			t.Errorf("%s: got %t, %v; want %s", what, isAdmitted, err, test.want)
		}
		if seeds := r.list("m", false).Seeds; len(seeds) > 0 {
			t.Errorf("%s: it gossips with %v before it is admitted", what, seeds)
		}
	}
	r := tableReader{t: t}
	r.read(0, "")
	if isAdmitted, _ := r.admission(idOf("m")); isAdmitted {
		t.Error("one read may have missed a copy that has written at the same time")
	}
}
