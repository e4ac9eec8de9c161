package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// claims stores a claim of a key for a run that has no record, as earlier releases have done.
func (w *world) claims(key byte, run identity.UUID) *journal.Claim {
	c := &journal.Claim{Key: journal.Hash{key}, Request: journal.Hash{1}, Run: run, Owner: "alice", Attempt: identity.New()}
	w.put(&store.Entry{Claim: c})
	return c
}

// looksUp makes the start only ask for the run of an earlier one.
func looksUp(a *queue.Add) { a.Way = queue.Lookup }

func TestKey_Q1_isStoredWithItsRunOrNotAtAll(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, fails := range []failure{beforeWrite, afterWrite} {
			key := withKey(byte(fails), 1)
			first := start(key)
			w.fails = fails
			w.ask(first)
			got := w.expect(0, start(key, w.withPart))
			if want := fails == afterWrite; (got.Run.ID == first.Record.Run.ID) != want {
				w.Errorf("after failure %d, the repeat gets %+v", fails, got)
			}
			w.ask(w.ends(w.takes(a, got.Run.ID)[0], journal.RunOK))
			if late := w.expect(0, first).Run; late.ID != got.Run.ID || late.State != journal.RunOK {
				w.Errorf("a late start gets %+v, want the run that has ended", late)
			}
			w.expect(queue.KeyReused, start(withKey(byte(fails), 2), w.withPart))
			w.hasParts(0)
		}
	})
}

func TestKey_Q1_goesToTheFirstOfARound(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		got := w.round(start(withKey(1, 1)), start(withKey(1, 1)), start(withKey(1, 1), atNode(a)))
		id := got[0].Run.ID
		if got[1].Run.ID != id || got[2].Refusal != queue.Repeated {
			w.Errorf("after a start, others get %+v and %+v", got[1], got[2])
		}
		got = w.round(start(withKey(2, 1), atNode(a)), start(withKey(2, 1), atNode(a)), start(withKey(2, 1)))
		if got[0].Run == nil || got[1].Refusal != queue.Repeated || got[2].Refusal != queue.Starting {
			w.Errorf("after a start at a node, the answers are %+v, %+v and %+v", got[0], got[1], got[2])
		}
		w.takes(a, id)
	})
}

func TestKey_Q1_anInterruptedStartIsCompletedWithItsID(t *testing.T) {
	inWorld(t, func(w *world) {
		id := identity.New()
		w.claims(1, id)
		w.newTerm()
		if why := w.expect(queue.KeyClaimed, start(withKey(1, 1))).Why; !strings.Contains(why, id.String()) {
			w.Errorf("the refusal %q does not name the run", why)
		}
		w.expect(queue.KeyReused, start(withKey(1, 2), withID(id)))
		w.add(withKey(1, 1), withID(id))
		w.add(withKey(1, 1), withID(id)) // The first start was only slow.
		w.takes(w.join("a"), id)
	})
}

func TestKey_needsRoomOnlyIfItIsNew(t *testing.T) {
	inWorld(t, func(w *world) {
		a, claim := w.join("a", "job"), w.claims(1, identity.New())
		direct := start(withKey(3, 1), atNode(a))
		w.expect(0, direct)
		w.noMoreKeys = true
		w.expect(queue.NoRoomForKey, start(withKey(2, 1), atNode(a)))
		w.expect(queue.NoRoomForKey, start(withKey(2, 1)))
		w.expect(0, direct)
		w.add(withKey(1, 1), withID(claim.Run))
		w.add(withKey(1, 1))
		w.add()
	})
}

func TestClaim_holdsUntilItsOwnRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		id := identity.New()
		first, second := w.claims(1, id), w.claims(1, id)
		w.put(&store.Entry{Claim: first, Released: true})
		w.expect(queue.KeyClaimed, start(withKey(1, 1)))
		w.put(&store.Entry{Claim: second, Released: true})
		w.add(withKey(1, 1))
	})
}

func TestID_Q1_repeatsOnlyTheSameRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		id := w.add(withKey(0, 1))
		w.takes(a, id)
		w.add(withID(id), withKey(0, 1), w.withPart)
		w.expect(queue.IDReused, start(withID(id), withKey(0, 2)))
		w.expect(queue.IDReused, start(withID(id), by("bob")))
		w.takes(a)
		w.hasParts(0)
	})
}

func TestClaim_Q1_thatHasLetANodeBeginAllowsNoOtherStart(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), identity.New()
		w.claims(1, id).Keeps = true
		w.expect(queue.KeyClaimed, start(withKey(1, 1), withID(id)))
		w.expect(queue.KeyClaimed, start(withKey(1, 1), withID(id), atNode(a)))
		w.takes(a)
	})
}

func TestID_ofAnOpenBatchIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		batch := identity.New()
		w.expect(queue.IDReused, start(withID(batch), inBatch(batch)))
		run := w.add(inBatch(batch))
		w.expect(queue.IDReused, start(withID(batch), by("bob")))
		w.expect(queue.IDReused, start(withID(batch), atNode(fuzzActor)))
		w.ask(cancels(run))
		if w.queueState.order.HasBatch(batch) {
			w.Error("a batch without runs takes memory")
		}
	})
}

func TestKey_startsOfOneRoundShareTheirReads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add()
		if w.keyReads != 0 {
			w.Fatalf("a start without a key takes %d reads of keys", w.keyReads)
		}
		w.round(start(withKey(1, 1)), start(withKey(2, 1)), start(withKey(3, 1), atNode(fuzzActor)))
		if w.keyReads != 2 {
			w.Errorf("three keys take %d reads, want one for their holders and one for their owner's room", w.keyReads)
		}
	})
}

func TestID_Q32AnyUUIDWaitsItsTurn(t *testing.T) {
	inWorld(t, func(w *world) {
		high, low := identity.UUID{0: 0xff, 6: 0x40}, identity.UUID{1: 1, 6: 0x40}
		future, old := identity.UUID{0: 0x03, 6: 0x70}, identity.UUID{1: 2, 6: 0x70}
		ids := []identity.UUID{w.add(withID(high)), w.add(), w.add(withID(future), inGroup), w.add(withID(old)), w.add(withID(low))}
		batch := identity.New()
		w.add(withID(identity.UUID{0: 0x80, 6: 0x10}), inBatch(batch))
		w.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Batch: batch}})
		w.newTerm()
		w.pass(time.Minute)
		w.takes(w.join("a", "job"), ids...)
		if size := w.queueState.order.Size(); size != 0 {
			w.Errorf("the empty queue takes %d bytes", size)
		}
	})
}
