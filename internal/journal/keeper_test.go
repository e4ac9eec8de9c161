package journal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A countingKeeper counts the runs that it has copied.
type countingKeeper struct {
	runs   map[identity.UUID]Run
	copied int
	takes  bool
}

func (*countingKeeper) Output(identity.UUID, int) []byte { return nil }
func (k *countingKeeper) TakesQueued() bool              { return k.takes }

func (k *countingKeeper) Runs() []Run { return k.RunsWith(slices.Collect(maps.Keys(k.runs))) }

func (k *countingKeeper) RunsWith(ids []identity.UUID) (found []Run) {
	for _, id := range ids {
		if r, ok := k.runs[id]; ok {
			found = append(found, r)
		}
	}
	k.copied += len(found)
	return found
}

func TestAnswerRuns_copiesOnlyTheRunsThatAreNamed(t *testing.T) {
	t.Parallel()
	id, other := identity.New(), identity.New()
	for _, q := range []question{{Runs: &RunQuery{Limit: 2}, IDs: []identity.UUID{id}}, {Runs: &RunQuery{ID: id.String(), Limit: 2}}} {
		n, k := NewNode(fuzzNode), &countingKeeper{runs: map[identity.UUID]Run{id: {ID: id}, other: {ID: other}}}
		n.runs = k
		var b batch
		n.answerRuns(&q, &b)
		if len(b.Runs.Runs) != 1 || k.copied != 1 {
			t.Errorf("for %+v, it copies %d runs, and lists %+v", q, k.copied, b.Runs.Runs)
		}
	}
}

// A greetedHistory gets what each greeting says about the queue.
type greetedHistory struct {
	History
	takes chan bool
}

func (h greetedHistory) Greet(_ identity.NodeID, takesQueued bool) { h.takes <- takesQueued }

func TestKeepRuns_greetsAtOnceAndAfterEachPoll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory, h := transport.NewMemory(), greetedHistory{takes: make(chan bool, 16)}
		own, other := memory.Attach(), memory.Attach()
		defer own.Close()
		defer other.Close()
		n := NewNode(fuzzNode)
		c, err := Collect(CollectorConfig{Bus: other, History: h, Call: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		synctest.Wait()
		if err := n.Serve(own, "", nil); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var publishing sync.WaitGroup
		defer publishing.Wait()
		defer stop()
		publishing.Go(func() { n.Publish(ctx) })
		wantAfter := func(d time.Duration, what string, want ...bool) {
			<-time.After(d)
			synctest.Wait()
			var got []bool
			for len(h.takes) > 0 {
				got = append(got, <-h.takes)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, the greetings say %v, want %v", what, got, want)
			}
		}
		wantAfter(90*time.Second, "without a keeper")
		n.KeepRuns(&countingKeeper{takes: true})
		wantAfter(time.Second, "with a keeper", true)
		memory.Cut(own, other)
		n.KeepRuns(new(countingKeeper))
		wantAfter(time.Second, "after a lost message")
		memory.Heal(own, other)
		wantAfter(time.Minute, "after the next poll", false)
	})
}

func TestCheck_acceptsOnlyWhatANodeCanReport(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]bool{RunRunning: true, RunOK: true, RunUnknown: false, "": false, "other": false} {
		r := RunRecord{Run: Run{State: state, Kept: true, Attached: 1}}
		if err := r.Check(fuzzNode); (err == nil) != want || want && (r.Run.Node != fuzzNode || r.Run.Kept || r.Run.Attached != 0) {
			t.Errorf("%q gives %+v, %v", state, r.Run, err)
		}
	}
}
