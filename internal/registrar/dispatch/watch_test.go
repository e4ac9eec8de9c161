package dispatch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A watcher is a node with a session.
type watcher struct {
	w    *world
	node identity.UUID
}

func (w *world) watches(added ...queue.Watched) *watcher {
	n := &watcher{w, identity.New()}
	n.send(&queue.Watch{Session: 1, IsFirst: true, Add: added})
	return n
}

func (n *watcher) send(r *queue.Watch) queue.Answer {
	c := &call{request: r, sender: n.node, reply: "reply"}
	n.w.step([]*call{c}, false)
	return c.answer
}

// news takes the last news of n, or returns nil.
func (n *watcher) news() (news *queue.News) {
	subject := queue.NewsSubject("", n.node)
	if data := n.w.sent[subject]; data != nil {
		n.w.check(queue.Unmarshal(data, &news))
	}
	delete(n.w.sent, subject)
	return news
}

// awaitsEnd begins a wait for the run id. The result returns the last news since its previous call.
func (w *world) awaitsEnd(id identity.UUID) func() *queue.News {
	return w.watches(queue.Watched{Run: id}).news
}

// returns42 returns the report that the run r has begun, and has returned 42.
func (w *world) returns42(r journal.Run) *queue.Exchange {
	x := w.ends(r, journal.RunOK)
	x.Ended[0].Run.Begun, x.Ended[0].Result = time.Now(), []byte("42")
	x.Ended[0].NoArgs = false
	return x
}

// wantSentOn checks that a reader is told to look for the end elsewhere.
func (w *world) wantSentOn(when string, got *queue.News) {
	w.Helper()
	if got == nil || len(got.Ends) > 0 || len(got.Elsewhere) != 1 {
		w.Errorf("%s, the reader gets %+v, want it to look elsewhere", when, got)
	}
}

func TestQ38_theCommitOfAnEndAnswersItsReaders(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		first := w.awaitsEnd(id)
		w.live(keepSession)
		if got := first(); got != nil {
			w.Fatalf("while the run waits, the reader gets %+v", got)
		}
		run := w.takes(a, id)[0]
		second := w.awaitsEnd(id)
		for i, got := range []*queue.News{first(), second()} {
			if got == nil || len(got.Ends)+len(got.Elsewhere) > 0 || !slices.Contains(got.Final, id) {
				w.Fatalf("reader %d gets %+v, want to hear that the last attempt is at a node", i, got)
			}
		}
		w.ask(w.returns42(run))
		for i, got := range []*queue.News{first(), second(), w.awaitsEnd(id)()} {
			if got == nil || len(got.Ends) != 1 || string(got.Ends[0].Result) != "42" {
				w.Errorf("reader %d gets %+v, want the result", i, got)
			}
		}
		if n := w.queueState.watches.count; n != 0 {
			w.Errorf("%d watches are left", n)
		}
	})
}

func TestQ38_anAttemptThatMayBeRetriedIsNoNews(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(withPlan(queue.Plan{Retries: new(1)}))
		news := w.awaitsEnd(id)
		w.ask(w.ends(w.takes(a, id)[0], journal.RunFailed))
		if got := news(); got != nil {
			w.Errorf("the reader gets %+v, although a retry follows", got)
		}
	})
}

func TestQ38_anEndThatLacksSomethingIsNotGiven(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for lack, change := range map[string]func(*journal.RunRecord){
			"a partial report": func(r *journal.RunRecord) { r.Partial = true },
			"a private run":    func(r *journal.RunRecord) { r.NoArgs = true },
			"a dropped result": func(r *journal.RunRecord) { r.NoResult = true },
			"a large result":   func(r *journal.RunRecord) { r.Result = make([]byte, journal.MaxRecordResult) },
			"dropped output":   func(r *journal.RunRecord) { r.Frames = 1 },
			"long output": func(r *journal.RunRecord) {
				r.Frames, r.Output = 1, []journal.RunFrame{{Data: make([]byte, journal.MaxRecordOutput)}}
			},
			"cut output": func(r *journal.RunRecord) { r.Cut = true },
		} {
			id := w.add()
			answer, x := w.awaitsEnd(id), w.returns42(w.takes(a, id)[0])
			change(&x.Ended[0])
			w.ask(x)
			w.wantSentOn("with "+lack, answer())
			w.wantSentOn("after "+lack, w.awaitsEnd(id)())
		}
	})
}

func TestQ38_aReportThatChangesNothingIsNoEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add()
		run := w.takes(a, id)[0]
		w.tells(w.report(run, journal.RunRunning))
		news, x := w.awaitsEnd(id), w.returns42(run)
		news()
		x.Node = b.Node
		w.ask(x)
		if got := news(); got != nil {
			w.Errorf("after the report of another node, the reader gets %+v", got)
		}
	})
}

func TestQ38_everyEndWakesItsReaders(t *testing.T) {
	inWorld(t, func(w *world) {
		a, canceled := w.join("a", "job"), w.add()
		answer := w.awaitsEnd(canceled)
		w.ask(cancels(canceled))
		w.wantSentOn("after a cancel in the queue", answer())

		id := w.add()
		answer = w.awaitsEnd(id)
		w.ask(loses(w.takes(a, id)[0]))
		w.wantSentOn("after an end without an exchange", answer())
	})
}

func TestQ38_onlyTheOwnerOfAKnownRunWaitsHere(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add()
		owner := w.entries[id].Record.Run.By
		w.wantSentOn("for another owner", w.watches(queue.Watched{Run: id, Owner: owner + "2"}).news())
		w.wantSentOn("for an unknown run", w.awaitsEnd(identity.New())())
		if got := w.watches(queue.Watched{Run: id, Owner: owner}).news(); got != nil {
			w.Errorf("the owner gets %+v", got)
		}
		w.queueState.watches.count = maxWatches
		w.wantSentOn("beyond the limit", w.awaitsEnd(id)())
	})
}

func TestQ38_aSessionShowsWhatItsNodeHasMissed(t *testing.T) {
	inWorld(t, func(w *world) {
		n, again := w.watches(queue.Watched{Run: identity.New()}), &queue.Watch{Session: 1}
		if a := n.send(again); a.Refusal != 0 || a.Count != 1 {
			w.Errorf("got %+v, want the count of one news", a)
		}
		n.send(&queue.Watch{Session: 2, IsFirst: true})
		if a := n.send(&queue.Watch{Session: 1, IsFirst: true}); a.Refusal != queue.Unknown {
			w.Errorf("a late request of an earlier session gets %+v", a)
		}
		w.newTerm()
		if a := n.send(&queue.Watch{Session: 2}); a.Refusal != queue.Unknown {
			w.Errorf("a new term answers %+v", a)
		}
	})
}

func TestQ38_aWatchEndsWithItsDropOrItsSession(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add()
		run := queue.Watched{Run: id}
		dropper, replaced := w.watches(run), w.watches(run)
		quiet, staying := w.watches(run), w.watches(run)
		dropper.send(&queue.Watch{Session: 1, Drop: []identity.UUID{id}})
		replaced.send(&queue.Watch{Session: 2, IsFirst: true})
		if n := w.queueState.watches.count; n != 2 {
			w.Errorf("got %d watches, want 2", n)
		}
		w.live(keepSession)
		staying.send(&queue.Watch{Session: 1})
		w.live(2 * maintainEvery)
		w.ask(cancels(id))
		if dropper.news() != nil || replaced.news() != nil || quiet.news() != nil {
			w.Error("a node that no longer waits gets news")
		}
		w.wantSentOn("in a live session", staying.news())
	})
}

func TestQ38_manyEndsAreSplitIntoMessagesThatFit(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		var all []queue.Watched
		for range 40 {
			id := w.add()
			x := w.returns42(w.takes(a, id)[0])
			x.Ended[0].Result = make([]byte, 40<<10)
			w.ask(x)
			all = append(all, queue.Watched{Run: id})
		}
		n := w.watches(all...)
		if size := len(w.sent[queue.NewsSubject("", n.node)]); size > w.cfg.Bus.MaxPayload() || n.send(&queue.Watch{Session: 1}).Count < 2 {
			w.Errorf("the news are one message of %d bytes", size)
		}
	})
}

func TestQ38_onlyTheWholeEndOfANodeIsGiven(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for what, change := range map[string]func(*store.Entry){
			"a run that the registrars have given up": func(e *store.Entry) { e.Verdict = store.Given },
			"a run that has never begun":              func(e *store.Entry) { e.Record.Run.Begun = time.Time{} },
			"a run that is known only from a list":    func(e *store.Entry) { e.Source = store.FromList },
		} {
			id := w.add()
			e := &store.Entry{Record: &w.returns42(w.takes(a, id)[0]).Ended[0], Source: store.FromReport}
			change(e)
			w.entries[id] = e
			w.newTerm()
			w.wantSentOn("for "+what, w.awaitsEnd(id)())
		}
	})
}
