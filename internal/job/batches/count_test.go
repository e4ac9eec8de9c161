package batches

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A history lists runs.
type history struct {
	runs   []journal.Run
	doubt  string
	oldest time.Time
	read   int // How many runs it has listed.
}

func (h *history) list(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
	return q.List(func(q journal.RunQuery) (journal.RunList, error) {
		page := q.Page(slices.Clone(h.runs))
		page.Doubt, page.Oldest = h.doubt, h.oldest
		h.read += len(page.Runs)
		return page, nil
	})
}

// add adds a run of alice.
func (h *history) add(batch identity.UUID, label, state string) *journal.Run {
	h.runs = append(h.runs, journal.Run{ID: identity.New(), Batch: batch, Label: label, State: state, By: "alice/laptop", Since: time.Now()})
	run := &h.runs[len(h.runs)-1]
	if run.IsOver() {
		run.Ended = run.Since
	}
	return run
}

func TestCount_agreesWithWait(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		h, batch := new(history), identity.New()
		for i := range rapid.IntRange(1, 12).Draw(t, "runs") {
			run := h.add(batch, "", rapid.SampledFrom(journal.RunStates).Draw(t, "state"))
			run.By = rapid.SampledFrom([]string{"alice", "alice/bob", "bob"}).Draw(t, "by")
			if earlier := rapid.IntRange(-1, i-1).Draw(t, "repeats"); earlier >= 0 {
				run.Repeats = h.runs[earlier].ID
			}
		}
		var want RunCounts
		last := runs.WithoutRepeated(h.runs)
		for _, run := range last {
			*want.Of(run.State)++
		}
		b, err := Finder{List: h.list}.Describe(context.Background(), Selection{ID: batch})
		if err != nil || b.Counts != want || b.Total != len(last) || b.Repeated != len(h.runs)-len(last) || b.Over != (want.Open() == 0) {
			t.Fatalf("got %+v, %v; want %+v", b, err, want)
		}
	})
}

// A sized is a store in which alice has given each batch a size.
type sized struct {
	listed
	size  queue.Size
	age   time.Duration
	doubt string
}

func (s sized) Size(_ identity.UUID, owner string) (queue.Size, time.Duration, error) {
	if owner != "alice" {
		return queue.Size{}, 0, nil
	}
	return s.size, s.age, uncertain.Because(s.doubt)
}

func TestCount_neverGuessesAnEndOrASuccess(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		history history
		store   sized
		pause   time.Duration // After the last run.
		want    string
	}{
		"no size":                {want: "ok true 0"},
		"all are queued":         {store: sized{size: queue.Size{Jobs: 2}}, want: "ok true 0"},
		"more are queued":        {store: sized{size: queue.Size{Jobs: 1}}, want: "ok true 0"},
		"a node is silent":       {history: history{doubt: "silent"}, want: "unknown false 0"},
		"the size is unreadable": {store: sized{doubt: "down"}, want: "unknown false 0"},
		"runs have expired":      {history: history{oldest: time.Now()}, store: sized{size: queue.Size{Jobs: 3, Stopped: true}}, want: "unknown true 0"},
		"runs still come":        {store: sized{size: queue.Size{Jobs: 3}, age: AddPause}, want: "unknown false 1"},
		"the size still comes":   {store: sized{size: queue.Size{Jobs: 3}}, pause: 2 * AddPause, want: "unknown false 1"},
		"the client has died":    {store: sized{size: queue.Size{Jobs: 3}, age: AddPause}, pause: 2 * AddPause, want: "unknown true 1"},
		"the client has stopped": {store: sized{size: queue.Size{Jobs: 3, Stopped: true}}, want: "unknown true 1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, batch := &tt.history, identity.UUID{1}
			for _, state := range []string{journal.RunFailed, journal.RunOK, journal.RunOK, journal.RunOK} {
				id := &h.add(batch, "", state).ID
				binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16|uint64(len(h.runs)))
			}
			h.runs[1].Repeats = h.runs[0].ID
			h.runs[2].By = "bob"
			time.Sleep(tt.pause)
			tt.store.listed = newListed(t.Context(), (&history{runs: h.runs}).list)
			b, err := (&Source{List: h.list, Store: tt.store}).Count(t.Context(), Selection{ID: batch})
			if got := fmt.Sprintf("%s %t %d", b.State, b.Over, b.Missing); err != nil || got != tt.want || h.read != 1 {
				t.Errorf("%s: got %q, %v, after listing %d runs; want %q", name, got, err, h.read, tt.want)
			}
		})
	}
}

func TestFind_saysWhatALabelStandsFor(t *testing.T) {
	t.Parallel()
	var none identity.UUID
	h := new(history)
	ids := make([]identity.UUID, 8)
	for i := range ids {
		ids[i] = identity.New()
	}
	h.add(ids[0], "ended", journal.RunFailed)
	h.add(ids[1], "ended", journal.RunOK)
	h.add(ids[2], "open", journal.RunQueued)
	h.add(ids[3], "open", journal.RunOK)
	h.add(ids[3], "open", journal.RunRunning).By = "bob"
	h.add(ids[4], "twice", journal.RunUnknown)
	h.add(none, "twice", journal.RunRunning)
	h.add(none, "loose", journal.RunOK)
	h.add(ids[5], "part", journal.RunOK)
	h.add(ids[5], "", journal.RunRunning)
	h.add(ids[6], ids[0].String(), journal.RunOK)
	h.add(ids[7], "20301231", journal.RunOK)
	for _, tt := range []struct {
		ref  Ref
		want Selection
		err  error
	}{
		{Ref{Text: "ended"}, Selection{ID: ids[1], OnlyBy: "alice"}, nil},
		{Ref{Text: "open"}, Selection{ID: ids[2], OnlyBy: "alice"}, nil},
		{Ref{Text: "open", By: "bob"}, Selection{ID: ids[3], OnlyBy: "bob"}, nil},
		{Ref{Text: "ended", By: "bob"}, Selection{}, ErrUnknown},
		{Ref{Text: "twice"}, Selection{}, ErrAmbiguous},
		{Ref{Text: "loose"}, Selection{OnlyLabel: "loose", OnlyBy: "alice"}, nil},
		{Ref{Text: "part"}, Selection{ID: ids[5], OnlyLabel: "part", OnlyBy: "alice"}, nil},
		{Ref{Text: ids[0].String()}, Selection{ID: ids[0]}, nil},
		{Ref{Text: ids[0].String(), Kind: KindLabel}, Selection{ID: ids[6], OnlyBy: "alice"}, nil},
		{Ref{Text: ids[0].String(), Kind: KindID, By: "bob"}, Selection{}, ErrUnknown},
		{Ref{Text: none.String()}, Selection{}, ErrUnknown},
		{Ref{Text: "20301231", Kind: KindLabel}, Selection{ID: ids[7], OnlyBy: "alice"}, nil},
		{Ref{Text: "20301231"}, Selection{}, ErrNoDigits},
		{Ref{}, Selection{}, ErrInvalid},
	} {
		tt.ref.Me = "alice"
		if got, err := (Finder{List: h.list}).Find(t.Context(), tt.ref); got != tt.want || !errors.Is(err, tt.err) {
			t.Errorf("Find(%+v) = %+v, %v; want %+v, %v", tt.ref, got, err, tt.want, tt.err)
		}
	}
}

func TestFind_takesNoEndedBatchWhileAnotherMayGoOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, batch := &history{doubt: "node a does not answer"}, identity.New()
		run := h.add(batch, "night", journal.RunOK)
		f, ref := Finder{List: h.list}, Ref{Text: "night", Me: "alice"}
		if s, err := f.Find(t.Context(), ref); !errors.Is(err, cluster.ErrUnreachable) {
			t.Errorf("an ended batch: %+v, %v", s, err)
		}
		run.State = journal.RunUnknown
		if s, err := f.Find(t.Context(), ref); err != nil || s.ID != batch || s.IsBatch() {
			t.Errorf("an open batch, which may have other runs: %+v, %v", s, err)
		}
		if _, err := findFailures(t.Context(), h.list, Selection{ID: batch}, "alice"); !errors.Is(err, cluster.ErrUnreachable) {
			t.Errorf("a retry, for which a repeat may be missing: %v", err)
		}
	})
}

func TestRecent_listsEachBatchOnce(t *testing.T) {
	t.Parallel()
	h, ids := new(history), []identity.UUID{identity.New(), identity.New(), identity.New(), {}}
	for _, i := range []int{0, 1, 2, 3, 1} {
		h.add(ids[i], "", journal.RunOK)
	}
	list, err := Finder{List: h.list}.Recent(t.Context(), "", "", "", 2)
	if b := list.Batches; err != nil || len(b) != 2 || b[0].ID != ids[1] || b[0].Total != 2 || b[1].ID != ids[2] || !list.More {
		t.Errorf("got %+v, %v", list, err)
	}
}

func TestFindFailures_takesTheLastRunsOfOneOwner(t *testing.T) {
	t.Parallel()
	h, batch := new(history), identity.New()
	repeated := h.add(batch, "", journal.RunFailed).ID
	h.add(batch, "", journal.RunDeadline).Repeats = repeated
	h.add(batch, "", journal.RunOK)
	h.add(batch, "", journal.RunQueued)
	h.add(batch, "", journal.RunLost).NeverBegun = true
	h.add(batch, "", journal.RunLost)
	h.add(batch, "", journal.RunCanceled)
	replaced := h.add(batch, "", journal.RunCanceled)
	replaced.Group, replaced.Replaced = "main", true
	stranger := h.add(batch, "", journal.RunFailed)
	stranger.By, stranger.Repeats = "bob", h.runs[1].ID

	f, err := findFailures(t.Context(), h.list, Selection{ID: batch}, "alice")
	var kinds []string
	for _, run := range f.runs {
		kinds = append(kinds, run.kind)
	}
	if got, want := strings.Join(kinds, ","), ",,lost,canceled,replaced"; err != nil || got != want || f.repeated != 1 || f.OnlyBy != "alice" {
		t.Errorf("got %q in %+v, %v; want %q", got, f, err, want)
	}
	if _, err := findFailures(t.Context(), h.list, Selection{ID: batch}, "carol"); !errors.Is(err, ErrAmbiguous) {
		t.Errorf("for somebody without a run in it: %v", err)
	}
}
