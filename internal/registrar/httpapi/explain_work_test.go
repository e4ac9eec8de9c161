package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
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
		if x := describeBatch(all, tt.doubt); x.Outcome != tt.want || x.Opener.Name != "alice" {
			t.Errorf("%s, doubt %q: %s of %v, want %s", tt.states, tt.doubt, x.Outcome, x.Opener, tt.want)
		}
	}
}

// Otherwise a gateway would show the outcome of alice's runs to anybody who adds a run to her batch.
func TestDescribeBatch_ofSeveralOwnersHasNoOpener(t *testing.T) {
	t.Parallel()
	all := []journal.Run{{ID: identity.New(), By: "eve", State: journal.RunFailed}, {ID: identity.New(), By: "alice", State: journal.RunOK}}
	if x := describeBatch(all, ""); !x.Opener.IsZero() {
		t.Errorf("the opener is %v", x.Opener)
	}
}

// The id of an actor would cancel all of its work.
func TestNameJobs_neverNamesAJobAfterAnActor(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	actor := identity.ActorID{Name: "alice", UUID: identity.New(), Node: node}
	request := identity.ActorID{Name: "alice", UUID: identity.New(), Node: node}
	contexts := []Running{
		{Context: identity.New(), Opener: request},
		{Context: identity.New(), Opener: actor},
		{Context: identity.New(), Opener: identity.ActorID{Name: "n", UUID: node.UUID, Node: node}},
	}
	s := &Server{cfg: Config{Registrar: &fake{actors: []discovery.Record{{Entry: discovery.Entry{Actor: actor}}}}}}
	s.nameJobs(contexts)
	for i, want := range []identity.UUID{request.UUID, contexts[1].Context, contexts[2].Context} {
		if got := contexts[i].Job; got != want {
			t.Errorf("the job of context %d is %v, want %v", i, got, want)
		}
	}
}

func TestListRuns_takesTheStateFailed(t *testing.T) {
	t.Parallel()
	var p past
	if status, body := p.get(t, "/v1/runs?state=failed"); status != http.StatusOK || p.asked.States != "canceled,deadline,error,lost" {
		t.Errorf("%d, %s; the history was asked for %q", status, body, p.asked.States)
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
	s, x := &Server{cfg: Config{Runs: history}}, new(journal.Explanation)
	all, _ := s.readBatch(batch)
	s.listCancels(x, all)
	if len(x.Cancels) != 2 || x.Cancels[0].Canceller.Name != "ann" || x.Cancels[1].Runs != maxBatchRuns {
		t.Errorf("got %+v", x.Cancels)
	}
}

// A shelf is a history that counts the runs that it returns.
type shelf struct {
	past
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
		s := &Server{cfg: Config{Runs: history}}
		if x := describeBatch(s.readBatch(batch)); x.Outcome != want || history.read > maxBatchRuns+1 {
			t.Errorf("the oldest run is %s: %s after reading %d runs, want %s", oldest, x.Outcome, history.read, want)
		}
	}
}

func TestWithBatch_deniesNoBatchThatMayExist(t *testing.T) {
	t.Parallel()
	const id = "abcdef12"
	for _, doubt := range []string{"", "it is catching up"} {
		s := &Server{cfg: Config{History: &past{doubt: doubt}}}
		_, err := s.withBatch(id, nil, &journal.UnknownError{ID: id})
		if !isUnknown(err) || errors.Is(err, fault.ErrUnreachable) != (doubt != "") || !strings.Contains(err.Error(), doubt) {
			t.Errorf("with the doubt %q: %v", doubt, err)
		}
	}
	s := &Server{cfg: Config{History: &past{batches: []identity.UUID{identity.New()}}}}
	if _, err := s.withBatch(id, nil, &journal.AmbiguousError{ID: id, Matches: []string{"a", "b"}}); !isAmbiguous(err) || !strings.Contains(err.Error(), "batch ") {
		t.Errorf("with other matches: %v", err)
	}
}

func TestExplainRunning_saysItsDoubt(t *testing.T) {
	t.Parallel()
	const doubt = "it has just started"
	s := &Server{cfg: Config{Locate: func(context.Context, string) (journal.Located, error) { return journal.Located{Doubt: doubt}, nil }}}
	if _, err := s.explainRunning(t.Context(), "abcdef12", new(journal.UnknownError)); err == nil || !strings.HasSuffix(err.Error(), doubt) {
		t.Errorf("got %v", err)
	}
}

func TestExplainRunning_asksASilentNodeAgain(t *testing.T) {
	t.Parallel()
	answers := []journal.Located{{Silent: []identity.NodeID{{Name: "busy"}}}, {Targets: []journal.Target{{Context: identity.New()}}}}
	s := &Server{cfg: Config{Locate: func(context.Context, string) (next journal.Located, _ error) {
		next, answers = answers[0], answers[1:]
		return next, nil
	}}}
	if x, err := s.explainRunning(t.Context(), "abcdef12", new(journal.UnknownError)); err != nil || x.Outcome != journal.OutcomeRunning {
		t.Errorf("got %+v and %v, want running work", x, err)
	}
}

func TestClient_asksForTheRunsOfATree(t *testing.T) {
	t.Parallel()
	root := identity.New()
	w := newWorld(t, Config{Runs: &shelf{runs: []journal.Run{{ID: root, State: journal.RunOK}, {ID: identity.New(), State: journal.RunOK}}}})
	if list, err := w.client.Runs(t.Context(), journal.RunQuery{Tree: root, Limit: 2}); err != nil || len(list.Runs) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
}
