package lookup

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/viewer"
)

func TestDescribeBatch_takesTheOutcomeOfTheRunThatDecides(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ states, doubt, want string }{
		{"ok ok", "", "ok"},
		{"ok ok", "a node is silent", "unknown"},
		{"ok error", "", "error"},
		{"error canceled ok", "", "canceled"},
		{"canceled unknown", "", "unknown"},
		{"canceled queued", "", "queued"},
		{"queued running error", "", "running"},
	} {
		var all []journal.Run
		for state := range strings.FieldsSeq(tt.states) {
			all = append(all, journal.Run{ID: identity.New(), By: "alice", State: state})
		}
		if x := describeBatch(all, uncertain.Because(tt.doubt)); x.Outcome != tt.want || x.Opener.Name != "alice" {
			t.Errorf("%s, doubt %q: %s of %v, want %s", tt.states, tt.doubt, x.Outcome, x.Opener, tt.want)
		}
	}
}

// Otherwise a gateway would show the outcome of alice's runs to anybody who adds a run to her batch.
func TestDescribeBatch_ofSeveralOwnersHasNoOpener(t *testing.T) {
	t.Parallel()
	all := []journal.Run{{ID: identity.New(), By: "eve", State: journal.RunFailed}, {ID: identity.New(), By: "alice", State: journal.RunOK}}
	if x := describeBatch(all, nil); !x.Opener.IsZero() {
		t.Errorf("the opener is %v", x.Opener)
	}
}

func TestHidesBatch_onlyIfItHadTheIDFirst(t *testing.T) {
	t.Parallel()
	as := func(name string) identity.ActorID { return identity.ActorID{Name: name, UUID: identity.New()} }
	id := identity.New()
	carol := as("carol")
	since := time.Now()
	all := []journal.Run{{ID: identity.New(), Batch: id, By: "alice", Since: since, State: journal.RunCanceled, Canceller: carol}}
	for name, tt := range map[string]struct {
		known journal.Explanation
		want  bool
	}{
		"the cancel of its runs":      {journal.Explanation{Of: "cancel", Origin: carol}, false},
		"an earlier cancel of carol":  {journal.Explanation{Of: "cancel", Origin: as("carol")}, true},
		"a later cancel of carol":     {journal.Explanation{Of: "cancel", Origin: as("carol"), Time: since.Add(time.Second)}, false},
		"a later trace":               {journal.Explanation{Of: "trace", Time: since.Add(time.Second)}, false},
		"another cancel of its owner": {journal.Explanation{Of: "cancel", Origin: as("alice/x")}, false},
		"a request of its owner":      {journal.Explanation{Of: "actor", Job: id, Actor: as("alice/x")}, false},
		"a request of bob":            {journal.Explanation{Of: "actor", Job: id, Actor: as("bob"), Origin: carol}, true},
	} {
		if got := hidesBatch(&tt.known, all); got != tt.want {
			t.Errorf("%s hides the batch: %t, want %t", name, got, tt.want)
		}
	}
}

func TestListCancels_findsThoseOfOlderRuns(t *testing.T) {
	t.Parallel()
	batch, history := identity.New(), new(shelf)
	for i, who := range []string{"ann", "ops"} {
		for range maxBatchRuns {
			history.runs = append(history.runs, journal.Run{
				ID: identity.New(), Batch: batch, State: journal.RunCanceled, Canceller: identity.ActorID{Name: who}, Ended: time.Unix(int64(i), 0),
			})
		}
	}
	s, x := search{Explainer: &Explainer{Runs: history.Find}}, new(journal.Explanation)
	all, _ := s.readBatch(batch)
	s.listCancels(x, all)
	if len(x.Cancels) != 2 || x.Cancels[0].Canceller.Name != "ann" || x.Cancels[1].Runs != maxBatchRuns {
		t.Errorf("got %+v", x.Cancels)
	}
}

// Otherwise eve would read the reasons of ann's older runs, after adding enough runs to ann's batch.
func TestExplainBatch_ofSeveralOwnersHasNoOpenerHoweverLarge(t *testing.T) {
	t.Parallel()
	for older, want := range map[string]string{"ann": "", "eve/x": "eve"} {
		batch := identity.New()
		history := &shelf{runs: []journal.Run{{ID: identity.UUID{1}, Batch: batch, By: older, State: journal.RunCanceled, Reason: "WHY"}}}
		for range maxBatchRuns {
			history.runs = append(history.runs, journal.Run{ID: identity.New(), Batch: batch, By: "eve", State: journal.RunOK})
		}
		s := search{Explainer: &Explainer{Runs: history.Find}}
		x := s.explainBatch(s.readBatch(batch))
		if len(x.Cancels) != 1 || viewer.SubjectOf(x).Name != want {
			t.Errorf("with an older run of %s, the cancels %+v belong to %v", older, x.Cancels, viewer.SubjectOf(x))
		}
	}
}

func TestExplain_namesTheCancelOfAQueuedRun(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), Batch: identity.New(), By: "alice", State: journal.RunCanceled}
	history, wave := &shelf{runs: []journal.Run{run}}, identity.New()
	withFlags := func(flags byte) *journal.RunRecord {
		d := queue.CancelDetails{Wave: wave, Span: [25]byte{0: 7, 16: 2, 24: flags}}
		return &journal.RunRecord{Details: must.Get(json.Marshal(d))}
	}
	onNode := withFlags(1)
	onNode.Run.Node.Name = "worker"
	for name, tt := range map[string]struct {
		record *journal.RunRecord
		wave   identity.UUID
		trace  journal.TraceID
	}{
		"a sampled span":    {withFlags(1), wave, journal.TraceID{7}},
		"an unsampled span": {record: withFlags(0), wave: wave},
		"an end on a node":  {record: onNode},
		"no details":        {record: new(journal.RunRecord)},
		"no record":         {},
	} {
		records := map[identity.UUID]*journal.RunRecord{run.ID: tt.record}
		e := &Explainer{Journal: emptyJournal{}, Runs: history.Find}
		e.Record = func(id identity.UUID) (*journal.RunRecord, error) { return records[id], nil }
		for of, id := range map[string]identity.UUID{"run": run.ID, "batch": run.Batch} {
			x, err := search{Explainer: e}.explainStored(id.String())
			if err != nil || x.Wave != tt.wave || x.Trace != tt.trace {
				t.Errorf("the %s with %s: %+v, %v, want cancel %v and trace %v", of, name, x, err, tt.wave, tt.trace)
			}
		}
	}
}

// A shelf is a history that counts the runs that it returns.
type shelf struct {
	runs []journal.Run
	read int
}

func (s *shelf) Find(q journal.RunQuery) journal.RunList {
	list, _ := q.List(func(q journal.RunQuery) (journal.RunList, error) { return q.Page(slices.Clone(s.runs)), nil })
	s.read += len(list.Runs)
	return list
}

func TestReadBatch_readsFewRunsAndGuessesNothing(t *testing.T) {
	t.Parallel()
	batch := identity.New()
	for oldest, want := range map[string]string{"ok": "ok", "running": "running", "queued": "queued", "error": "unknown"} {
		history := &shelf{runs: []journal.Run{{ID: identity.UUID{1}, Batch: batch, State: oldest}}}
		for range 2 * maxBatchRuns {
			history.runs = append(history.runs, journal.Run{ID: identity.New(), Batch: batch, State: journal.RunOK})
		}
		s := search{Explainer: &Explainer{Runs: history.Find}}
		if x := describeBatch(s.readBatch(batch)); x.Outcome != want || history.read > maxBatchRuns+1 {
			t.Errorf("the oldest run is %s: %s after reading %d runs, want %s", oldest, x.Outcome, history.read, want)
		}
	}
}

func TestWithBatch_deniesNoBatchThatMayExist(t *testing.T) {
	t.Parallel()
	const id = "abcdef12"
	for _, doubt := range []string{"", "it is catching up"} {
		s := search{Explainer: &Explainer{History: &past{doubt: doubt}}}
		_, err := s.withBatch(id, nil, &journal.UnknownError{ID: id})
		if !isUnknown(err) || errors.Is(err, fault.ErrUnreachable) != (doubt != "") || !strings.Contains(err.Error(), doubt) {
			t.Errorf("with the doubt %q: %v", doubt, err)
		}
	}
	s := search{Explainer: &Explainer{History: &past{batches: []identity.UUID{identity.New()}}}}
	if _, err := s.withBatch(id, nil, &journal.AmbiguousError{ID: id, Matches: []string{"a", "b"}}); !isAmbiguous(err) || !strings.Contains(err.Error(), "batch ") {
		t.Errorf("with other matches: %v", err)
	}
}

func TestExplainRunning_saysItsDoubt(t *testing.T) {
	t.Parallel()
	const doubt = "it has just started"
	s := search{Explainer: &Explainer{Locate: func(context.Context, string) (journal.Located, error) { return journal.Located{Doubt: doubt}, nil }}}
	if _, err := s.explainRunning(t.Context(), "abcdef12", new(journal.UnknownError)); err == nil || !strings.HasSuffix(err.Error(), doubt) {
		t.Errorf("got %v", err)
	}
}

func TestExplainRunning_asksASilentNodeAgain(t *testing.T) {
	t.Parallel()
	answers := []journal.Located{{Silent: []identity.NodeID{{Name: "busy"}}}, {Targets: []journal.Target{{Context: identity.New()}}}}
	s := search{Explainer: &Explainer{Locate: func(context.Context, string) (next journal.Located, _ error) {
		next, answers = answers[0], answers[1:]
		return next, nil
	}}}
	if x, err := s.explainRunning(t.Context(), "abcdef12", new(journal.UnknownError)); err != nil || x.Outcome != journal.OutcomeRunning {
		t.Errorf("got %+v and %v, want running work", x, err)
	}
}

// A past is a history with a fixed answer about batches.
type past struct {
	EventHistory
	batches []identity.UUID
	doubt   string
}

func (p *past) Batches(_, _ string) ([]identity.UUID, error) {
	return p.batches, uncertain.Because(p.doubt)
}

// A node may die when it has reported the context of a run, but not yet the run.
func TestRuns_areExplainedWithoutTheirEvents(t *testing.T) {
	t.Parallel()
	s := search{Explainer: &Explainer{Journal: emptyJournal{}, Runs: func(journal.RunQuery) journal.RunList {
		return journal.RunList{Runs: []journal.Run{{By: "alice/bob", State: journal.RunRunning}}}
	}}}
	run := identity.ActorID{Name: "alice", UUID: identity.New()}
	for _, events := range [][]journal.Event{nil, {{Kind: journal.ContextOpened, Context: identity.New(), Peer: run}}} {
		if x, err := s.explainWith(events, run.UUID.String()); err != nil || x.Of != "run" {
			t.Errorf("with %d events: %+v, %v, want the run", len(events), x, err)
		}
	}
}

type emptyJournal struct{}

func (emptyJournal) Ring() *journal.Ring[journal.Event] { return journal.NewRing[journal.Event](0, 0) }
func (emptyJournal) Cancels() []journal.Event           { return nil }
