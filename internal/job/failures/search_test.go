package failures

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A memory is a store whose runs are added from old to new, a millisecond apart.
type memory struct {
	all     []*journal.Run
	records map[identity.UUID]*journal.RunRecord
	failure error // Of reading records.
}

var (
	begin   = time.Now().Add(-time.Hour)
	asAdmin = Query{Reader: Reader{All: true}}
)

// add adds n runs of alice, and applies the changes to each. An empty reason stands for a success.
func (m *memory) add(n int, machine, reason string, changes ...func(*journal.RunRecord)) {
	if m.records == nil {
		m.records = make(map[identity.UUID]*journal.RunRecord)
	}
	for range n {
		r := &journal.RunRecord{Run: journal.Run{
			ID: identity.New(), By: "alice", Actor: identity.ActorID{Name: "img", Node: identity.NodeID{Name: machine}}, Endpoint: "resize",
			State: journal.RunOK, Reason: reason, Ended: begin.Add(time.Duration(len(m.all)) * time.Millisecond),
		}}
		binary.BigEndian.PutUint64(r.Run.ID[:], uint64(r.Run.Ended.UnixMilli())<<16|0x7000)
		if reason != "" {
			r.Run.State = journal.RunFailed
		}
		for _, change := range changes {
			change(r)
		}
		m.all, m.records[queue.RecordID(&r.Run)] = append(m.all, &r.Run), r
	}
}

func (m *memory) retriedBy(by string) func(*journal.RunRecord) {
	return func(r *journal.RunRecord) {
		note := queue.RetryRecord(&journal.Run{ID: identity.New(), By: by, Repeats: r.Run.ID})
		m.records[note.Run.ID] = note
	}
}

func printing(line string) func(*journal.RunRecord) {
	return func(r *journal.RunRecord) {
		r.Run.Exit, r.Output = new(1), []journal.RunFrame{{Kind: byte(runs.Stderr), Data: []byte(line)}}
	}
}

func afterAttemptOnBad(r *journal.RunRecord) {
	r.Run.Attempts = &[]journal.Attempt{{Number: 1, Node: identity.NodeID{Name: "bad"}, State: journal.RunFailed, Reason: "no GPU", Ended: r.Run.Ended}}
}

func (m *memory) Scan(q journal.RunQuery) (list journal.RunList) {
	for _, r := range slices.Backward(m.all) {
		if r.Call != q.Calls || !q.Selects(r) {
			continue
		}
		if list.More = len(list.Runs) == q.Limit; list.More {
			break
		}
		list.Runs = append(list.Runs, *r)
	}
	return list
}

func (m *memory) ScanCalls(q journal.RunQuery) journal.RunList {
	q.Calls = true
	return m.Scan(q)
}

func (m *memory) Records(ids []identity.UUID) (map[identity.UUID]*journal.RunRecord, error) {
	found := make(map[identity.UUID]*journal.RunRecord)
	for _, id := range ids {
		if r := m.records[id]; r != nil {
			found[id] = r
		}
	}
	return found, m.failure
}

func (m *memory) Tallies(q queue.TallyQuery, yield func(*queue.Tally)) error {
	for _, r := range m.all {
		if r.Batch == q.Batch {
			yield(new(queue.TallyOf(r)))
		}
	}
	return nil
}

func report(t *testing.T, s *Source, q Query) Report {
	t.Helper()
	r, err := s.Report(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAttention_namesAMachineOnlyWhileAFunctionFailsThereAndWorksElsewhere(t *testing.T) {
	t.Parallel()
	// A step is a number of runs, their machine, and how they ended.
	for steps, want := range map[string]string{
		"55 good ok, 17 bad error":                 "bad: img/resize failed 17 of 17 times here, and 0 of 55 times on good",
		"9 good ok, 90 bad ok, 5 bad error":        "bad: img/resize failed 5 of 95 times here, and 0 of 9 times on good",
		"2 a ok, 2 b ok, 9 bad error, 9 c retried": "bad: img/resize failed 9 of 9 times here, and 0 of 4 times on 2 other machines",
		"4 good second":                            "bad: img/resize failed 4 of 4 times here, and 0 of 4 times on good",
		"3 good ok, 3 bad claimed":                 "bad: img/resize failed 3 of 3 times here, and 0 of 3 times on good",
		"9 good ok, 7 bad error, 4100 good other":  "bad: img/resize failed 7 of 7 times here, and 0 of 9 times on good",
		"55 good ok, 17 bad retried":               "",
		"55 good ok, 17 bad error, 3 bad ok":       "",
		"55 good ok, 2 bad error":                  "",
		"17 bad error, 9 good other":               "",
		"55 good ok, 17 bad error, 5 good error":   "",
	} {
		var m memory
		for step := range strings.SplitSeq(steps, ", ") {
			words := strings.Fields(step)
			n, _ := strconv.Atoi(words[0])
			machine := words[1]
			switch words[2] {
			case "ok":
				m.add(n, machine, "")
			case "error":
				m.add(n, machine, "no GPU")
			case "retried":
				m.add(n, machine, "no GPU", m.retriedBy("alice/tom"))
			case "claimed":
				m.add(n, machine, "no GPU", m.retriedBy("bob"))
			case "second":
				m.add(n, machine, "", afterAttemptOnBad)
			case "other":
				m.add(n, machine, "", func(r *journal.RunRecord) { r.Run.Endpoint = "other" })
			}
		}
		found, doubt := NewSource(&m, nil).Attention(t.Context(), "")
		var got []string
		for _, a := range found {
			got = append(got, a.Machine+": "+a.Text)
		}
		if strings.Join(got, "; ") != want || (doubt != "") != (len(m.all) > maxGlanced) {
			t.Errorf("%s: got %q with the doubt %q, want %q", steps, got, doubt, want)
		}
	}
}

func TestAttention_namesFailingSchedulesAndSaysWhatItHasNotRead(t *testing.T) {
	t.Parallel()
	var m memory
	m.add(9, "bad", "") // These are older than the failures that are read, so they must not count.
	m.add(maxGlanced+1, "bad", "no GPU")
	m.add(3, "good", "")
	s := Source{Store: &m, Schedules: func(_ context.Context, owner string) ([]queue.ScheduleState, error) {
		return []queue.ScheduleState{{ScheduleKey: queue.ScheduleKey{Owner: owner, Name: "nightly"}, Failures: 20}, {}}, nil
	}}
	found, doubt := s.Attention(t.Context(), "alice")
	if len(found) != 2 || !strings.Contains(found[0].Text, "4000 of 4000") || !strings.Contains(doubt, "were not read") {
		t.Fatalf("got %+v with the doubt %q", found, doubt)
	}
	if want := (Attention{Kind: "schedule", Schedule: "nightly", Owner: "alice", Text: "its last 20 runs failed"}); found[1] != want {
		t.Errorf("got %+v, want %+v", found[1], want)
	}
}

func TestReport_countsEachKindOfFailureAndARetryTakesOnlyOpenRuns(t *testing.T) {
	t.Parallel()
	var m memory
	batch := identity.New()
	m.add(1, "bad", "no GPU", func(r *journal.RunRecord) { r.Run.Batch = batch })
	m.add(1, "good", "", func(r *journal.RunRecord) { r.Run.Batch, r.Run.Repeats = batch, m.all[0].ID })
	m.add(1001, "bad", "no GPU")
	m.add(1, "bad", "no GPU", m.retriedBy("alice"))
	m.add(3, "bad", "no GPU", func(r *journal.RunRecord) { r.Run.Call = true })
	m.add(4, "good", "", afterAttemptOnBad)
	m.add(1, "good", "no GPU")
	m.add(1, "bad", "no disk")
	s, q := NewSource(&m, nil), asAdmin
	r := report(t, s, q)
	g := r.Groups[0]
	if got, want := fmt.Sprint(len(r.Groups), g.Count, g.Open, g.Retryable, g.Retried, g.Calls, g.Attempts), "3 1010 1004 1001 2 3 4"; got != want {
		t.Errorf("the counts are %s, want %s", got, want)
	}
	if want := []MachineTotals{{"bad", 1008, 1008, 3}, {"good", 1, 6, 0}}; !slices.Equal(r.Functions[0].Machines, want) || r.Doubt != "" {
		t.Errorf("the totals are %v with the doubt %q, want %v", r.Functions, r.Doubt, want)
	}

	m.add(1, "bad", "no GPU") // It is newer than the report.
	q.Group, q.Until = g.ID, r.Until
	a := s.openRuns(q, identity.UUID{}, false)
	open := len(a.Open)
	for a.Next != (identity.UUID{}) {
		a = s.openRuns(q, a.Next, false)
		open += len(a.Open)
	}
	if open != g.Retryable {
		t.Errorf("a retry takes %d runs, want %d", open, g.Retryable)
	}
	m.failure = errors.New("the store is down")
	if a := s.openRuns(q, identity.UUID{}, false); len(a.Open) > 0 || a.Refusal == "" {
		t.Errorf("without knowing the retries, it takes %d runs, and says %q", len(a.Open), a.Refusal)
	}
}

func TestReport_tellsNoErrorsApartForOthers(t *testing.T) {
	t.Parallel()
	var m memory
	m.add(1, "a", "wrong password")
	m.add(1, "a", "disk is full")
	r := report(t, NewSource(&m, nil), Query{Reader: Reader{Owner: "mallory"}})
	if len(r.Groups) != 1 || r.Groups[0].Error != hiddenMessage || r.Total != 2 {
		t.Errorf("got %+v", r.Groups[0])
	}
}

func TestReport_selectsByTheEndOfARun(t *testing.T) {
	t.Parallel()
	var m memory
	m.add(1, "a", "late", func(r *journal.RunRecord) { r.Run.Ended = time.Now() })
	m.add(2*pageSize, "a", "early")
	if r := report(t, NewSource(&m, nil), Query{Since: begin.Add(time.Minute), Reader: asAdmin.Reader}); r.Total != 1 || r.Groups[0].Error != "late" {
		t.Errorf("got %+v", r)
	}
}

func TestReport_hasTheFailedAttemptsOfOpenAndCanceledRuns(t *testing.T) {
	t.Parallel()
	var m memory
	for _, state := range []string{journal.RunQueued, journal.RunRunning, journal.RunCanceled} {
		m.add(1, "good", "", afterAttemptOnBad, func(r *journal.RunRecord) { r.Run.State = state })
	}
	if r := report(t, NewSource(&m, nil), asAdmin); r.Total != 3 || r.Groups[0].Attempts != 3 {
		t.Errorf("got %+v", r)
	}
}

func TestReport_hasPrivateCausesOnlyForTheirReaders(t *testing.T) {
	t.Parallel()
	var m memory
	m.add(2, "a", "exit status 1", printing("secret"))
	m.add(1, "a", "exit status 1", printing("private"))
	s := NewSource(&m, nil)
	own := report(t, s, Query{Reader: Reader{Owner: "alice"}}).Groups // This also fills the cache.
	if len(own) != 2 || own[0].Error != "exit status 1: secret" {
		t.Fatalf("the owner gets %d groups, the first %+v", len(own), own[0])
	}
	for _, reader := range []Reader{{}, {Owner: "bob"}} {
		if g := report(t, s, Query{Reader: reader}).Groups[0]; g.Error != "exit status 1" || g.Count != 3 || g.Retryable != 0 {
			t.Errorf("%+v gets %+v", reader, g)
		}
		if r := report(t, s, Query{Reader: reader, Filter: Filter{Group: own[0].ID}}); r.Total != 0 {
			t.Errorf("%+v can confirm a guessed cause by its id", reader)
		}
	}
}

func TestReport_continuesWithTheCausesThatItCouldNotRead(t *testing.T) {
	t.Parallel()
	var m memory
	large := make([]byte, maxRecordBytes/recordsAtOnce)
	m.add(recordsAtOnce+7, "a", "no GPU", func(r *journal.RunRecord) { r.Args = large })
	s := NewSource(&m, nil)
	if r := report(t, s, asAdmin); r.Total != recordsAtOnce || !strings.HasPrefix(r.Doubt, "7 more failures") {
		t.Errorf("the first report has %d failures, and the doubt %q", r.Total, r.Doubt)
	}
	if r := report(t, s, asAdmin); r.Total != len(m.all) || r.Doubt != "" {
		t.Errorf("the second report has %d failures, and the doubt %q", r.Total, r.Doubt)
	}
}

func FuzzAnswer_canBeDecoded(f *testing.F) {
	var m memory
	m.add(2, "a", "no GPU")
	f.Add(queue.Marshal(question{Query: asAdmin}))
	f.Add(queue.Marshal(question{OpenBefore: new(identity.UUID)}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if encoded := NewSource(&m, nil).answer(t.Context(), data); encoded != nil && queue.Unmarshal(encoded, new(answer)) != nil {
			t.Errorf("the answer is %x", encoded)
		}
	})
}

func TestReport_hasTheRunsThatADrainHasEnded(t *testing.T) {
	t.Parallel()
	var m memory
	canceledBy := func(who string) func(*journal.RunRecord) {
		return func(r *journal.RunRecord) {
			r.Run.State, r.Run.Canceller.Name = journal.RunCanceled, who
			r.Run.Drained = who == "a"
		}
	}
	m.add(3, "a", "its node was drained", canceledBy("a"))
	m.add(1, "a", "its node was drained", canceledBy("a"), m.retriedBy("alice"))
	m.add(2, "a", "enough", canceledBy("alice"))
	m.add(5, "b", "")
	s := NewSource(&m, nil)
	r := report(t, s, asAdmin)
	if r.Total != 4 || len(r.Groups) != 1 || len(r.Attention) > 0 {
		t.Fatalf("got %+v", r)
	}
	g, q := r.Groups[0], asAdmin
	if g.Retryable != 3 || g.Retried != 1 || g.Error != "interrupted by a drain, and not started again: its node was drained" {
		t.Errorf("the group is %+v", g)
	}
	for _, q.Group = range []string{"", g.ID} {
		if a := s.openRuns(q, identity.UUID{}, false); len(a.Open) != 3 || !a.Open[0].Drained || a.Unwanted != 2 {
			t.Errorf("a retry gets %+v", a)
		}
	}
	if a := s.openRuns(q, identity.UUID{}, true); len(a.Open)+a.Unwanted > 0 {
		t.Errorf("beyond its limit, a retry reads %+v", a)
	}
}
