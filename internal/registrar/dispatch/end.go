package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	keepBulkChange = queue.AnswerTimeout // How long a bulk change that is done waits for its request to be repeated.
	maxChanged     = 2048                // How many ids an answer names.
)

// An ending is how a run ends that has not begun.
type ending struct {
	state      string
	canceller  identity.ActorID
	reason     string
	isReplaced bool
}

func canceledBy(c *journal.KeptCancel) ending {
	return ending{journal.RunCanceled, c.By, c.Reason, c.Replaces}
}

// A bulkChange changes more runs than fit into a round. The order no longer has them, so none begins meanwhile.
type bulkChange struct {
	ids   []identity.UUID         // Those that are left.
	apply func(*store.Entry) bool // Changes one of them, and reports whether that counts.
	done  func()                  // Is called after the last one. It may be nil.

	isInOrder bool // The order still has its runs, and they are not due.

	// Only the bulk change of a request has the following fields.
	key     any                 // The same for a repeat of the request.
	cancel  *journal.KeptCancel // It also takes the runs that are added and that this selects. It may be nil.
	count   int                 // How many runs it has changed since the last answer.
	changed []identity.UUID     // Some of them.
	touched time.Time           // When it was last answered.
}

// A bulkTable has the bulk changes that are under way, and gives them a share of each round.
type bulkTable struct {
	round *round
	order *order.Machine

	active []*bulkChange
}

func newBulkTable(rd *round, o *order.Machine) *bulkTable {
	return &bulkTable{round: rd, order: o}
}

// start adds change, and returns it.
func (bt *bulkTable) start(change *bulkChange) *bulkChange {
	bt.active = append(bt.active, change)
	return change
}

func (bt *bulkTable) isEmpty() bool { return len(bt.active) == 0 }

// hasWork reports whether any change has runs left.
func (bt *bulkTable) hasWork() bool {
	return slices.ContainsFunc(bt.active, func(change *bulkChange) bool { return len(change.ids) > 0 })
}

// end ends the waiting run e.
func (s *queueState) end(e *store.Entry, how ending) {
	s.dequeue(e)
	s.parts.release(e.Waiting.Parts)
	e = revise(e, 1)
	r := &e.Record.Run
	r.State = how.state
	r.Canceller = how.canceller
	r.Reason = how.reason
	r.Replaced = how.isReplaced
	r.Ended = s.round.now.UTC()
	e.Waiting = nil
	e.Restored = false
	s.round.write(e)
	s.closed(r)
}

// endAll ends runs that the order no longer has. It returns their bulk change, or nil if there are none.
func (s *queueState) endAll(ids []identity.UUID, how ending) *bulkChange {
	if len(ids) == 0 {
		return nil
	}
	return s.bulk.start(&bulkChange{ids: ids, apply: func(e *store.Entry) bool {
		if isQueued(e) {
			s.end(e, how)
		}
		return true
	}})
}

// isQueued reports whether e is a whole run that waits.
func isQueued(e *store.Entry) bool { return e.IsWaiting() && e.Waiting != nil }

// cancel cancels the runs that c selects, as far as they have not begun. One run is canceled in this round. The cancel of
// a batch or an owner may take several rounds.
func (s *queueState) cancel(c *journal.KeptCancel) queue.Answer {
	switch e := s.round.runAt(c.Run); {
	case c.Run == identity.UUID{} && c.Batch == identity.UUID{} && c.Owner == "":
		return refusal(queue.Invalid, "a cancel needs a run, a batch or an owner")
	case c.Run == identity.UUID{}:
		return s.cancelMany(c)
	case e == nil:
		return refusal(queue.Unknown, "the queue has no run %v", c.Run)
	case s.cancelOne(e, c):
		return queue.Answer{Run: publicRun(s.round.runAt(c.Run)), Count: 1}
	default:
		return queue.Answer{Run: publicRun(s.round.runAt(c.Run))}
	}
}

// cancelMany starts the cancel of a batch or an owner, unless c is a repeat. It stores a marker, so that the jobs on nodes
// start no further runs, and leaves the runs that have not begun to a bulk change.
func (s *queueState) cancelMany(c *journal.KeptCancel) queue.Answer {
	if s.bulk.find(c.ID) != nil {
		return queue.Answer{}
	}
	var ids, onNodes []identity.UUID
	for id, a := range s.assigned.all() {
		if !c.Selects(&a.run) {
			continue
		}
		onNodes = append(onNodes, id)
		if a.isUnbegun() {
			ids = append(ids, id)
		}
	}
	s.markers.add(c, false, onNodes)
	onTheirWay := len(ids)
	ids = append(ids, s.order.Extract(func(k *order.Kind) bool { return c.Selects(&journal.Run{By: k.By, Batch: k.Batch}) })...)
	s.bulk.start(&bulkChange{ids: ids, key: c.ID, cancel: c, apply: func(e *store.Entry) bool { return s.cancelOne(e, c) }})
	return queue.Answer{OnTheirWay: onTheirWay}
}

// cancelOne ends the run e if it waits, and reports whether it has. If e is on its way to a node, it notes the cancel. If
// a node has e, no further attempt follows.
func (s *queueState) cancelOne(e *store.Entry, c *journal.KeptCancel) bool {
	s.retries.forbid(e.ID(), c)
	switch {
	case !e.IsOpen() || e.Waiting == nil: // It is over, or has begun.
		return false
	case e.IsWaiting():
		s.end(e, canceledBy(c))
		return true
	case e.Waiting.Cancel == nil:
		e = revise(e, queue.CancelVersionStep)
		e.Waiting.Cancel = cancelFor(e.ID(), c)
		s.round.write(e)
		s.assigned.cancelLater(e.ID(), e.Waiting.Cancel)
	}
	return false
}

// cancelFor returns c as the cancel of one run.
func cancelFor(run identity.UUID, c *journal.KeptCancel) *journal.KeptCancel {
	return &journal.KeptCancel{ID: c.ID, Run: run, By: c.By, Reason: c.Reason, Kill: c.Kill, Wave: c.Wave}
}

// stopRun cancels the run e wherever it is.
func (s *queueState) stopRun(e *store.Entry, c *journal.KeptCancel) {
	s.discover(e)
	s.cancelOne(e, c)
	if a := s.assigned.of(e.ID()); a != nil && e.IsOpen() {
		s.assigned.cancelNow(a, c)
	}
}

// cancelNow passes c to the node of a, until the run or the term is over. It reports whether c is its first cancel.
func (at *assignmentTable) cancelNow(a *assignment, c *journal.KeptCancel) (isFirst bool) {
	isFirst = a.cancel == nil
	if isFirst || c.Kill {
		a.cancel = cancelFor(a.run.ID, c)
	}
	a.sendAt = time.Time{}
	at.sendCancel(a)
	return isFirst
}

// joinCancel hands a run that has begun to wait to a cancel that is under way and selects it, if there is one.
func (bt *bulkTable) joinCancel(e *store.Entry) bool {
	for _, change := range bt.active {
		if change.cancel != nil && change.key != nil && change.cancel.Selects(&e.Record.Run) {
			bt.order.Remove(orderOf(e))
			change.ids = append(change.ids, e.ID())
			return true
		}
	}
	return false
}

// replace ends or cancels the runs that newer ones of their groups replace.
func (s *queueState) replace() {
	for _, r := range s.order.Replacements() {
		c := journal.KeptCancel{By: identity.ActorID{Name: r.By, UUID: r.Run}, Reason: "replaced by run " + journal.Short(r.Run), Wave: identity.New(), Replaces: true}
		if change := s.endAll(r.Waiting, canceledBy(&c)); change != nil {
			change.done = func() { s.order.Replaced(r) }
		}
		for _, id := range r.Working {
			if a := s.assigned.of(id); a != nil && a.cancel == nil {
				c.ID, c.Run = identity.New(), id
				a.cancel = new(c)
				s.assigned.sendCancel(a)
			}
		}
	}
}

// release lets the selected runs begin that are on hold. One run is released at once, and more of them by a bulk change.
func (s *queueState) release(of queue.Selection) queue.Answer {
	selects := func(k *order.Kind) bool { return k.Held && matches(of, k) }
	if of.Run == (identity.UUID{}) {
		if s.bulk.find(of) == nil {
			s.bulk.start(&bulkChange{ids: s.order.List(selects), key: of, apply: s.releaseOne})
		}
		return queue.Answer{}
	}
	e := s.round.runAt(of.Run)
	if e == nil {
		return refusal(queue.Unknown, "the queue has no run %v", of.Run)
	}
	if selects(&orderOf(e).Kind) && s.order.Has(orderOf(e)) && s.releaseOne(e) {
		return queue.Answer{Count: 1}
	}
	return queue.Answer{}
}

// matches reports whether the runs of k have the batch, the actor and the owner of a selection, as far as these are set.
func matches(of queue.Selection, k *order.Kind) bool {
	if of.Batch != (identity.UUID{}) && k.Batch != of.Batch {
		return false
	}
	if of.Actor != "" && k.Actor != of.Actor {
		return false
	}
	return of.Owner == "" || journal.IsOwnedBy(k.By, of.Owner)
}

// releaseOne lets e begin if it is on hold, and reports whether it was.
func (s *queueState) releaseOne(e *store.Entry) bool {
	s.dropHeld(e)
	if !isQueued(e) || !e.Restored || !s.order.Has(orderOf(e)) { // Otherwise a cancel has it.
		return false
	}
	s.dequeue(e)
	e = revise(e, 1)
	e.Restored = false
	e.Waiting.Released = true
	s.round.write(e)
	s.enqueue(e)
	return true
}

// find returns the bulk change of the request with that key, or nil.
func (bt *bulkTable) find(key any) *bulkChange {
	if i := slices.IndexFunc(bt.active, func(change *bulkChange) bool { return change.key == key }); i >= 0 {
		return bt.active[i]
	}
	return nil
}

// ready is always ready to receive.
var ready = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// needsRound returns a channel that is ready if a bulk change or a target needs another round.
func (s *queueState) needsRound() <-chan struct{} {
	if s.waits.hasDue() || s.bulk.hasWork() {
		return ready
	}
	return nil
}

// nextRuns returns the runs that the bulk changes change in this round. Short bulk changes come first.
func (bt *bulkTable) nextRuns() (ids []identity.UUID) {
	slices.SortStableFunc(bt.active, func(a, b *bulkChange) int { return cmp.Compare(len(a.ids), len(b.ids)) })
	for _, change := range bt.active {
		ids = append(ids, change.ids[:min(len(change.ids), roundRuns-len(ids))]...)
	}
	return ids
}

// applyNext changes the runs of sweepNext, which the round has read, and tells the calls how far their bulk changes are.
func (bt *bulkTable) applyNext() {
	room := roundRuns
	for _, change := range bt.active {
		for len(change.ids) > 0 && room > 0 && !bt.round.isFull() {
			if e := bt.round.runAt(change.ids[0]); e != nil && change.apply(e) {
				change.count++
				if change.key != nil && len(change.changed) < maxChanged {
					change.changed = append(change.changed, e.ID())
				}
			}
			change.ids = change.ids[1:]
			room--
		}
		if len(change.ids) == 0 && change.done != nil {
			change.done() // No run is taken before the next round, so these ends are committed by then.
		}
	}
}

// ofRequest returns the change that request has started, or nil.
func (bt *bulkTable) ofRequest(request queue.Request) *bulkChange {
	switch r := request.(type) {
	case queue.CancelRuns:
		return bt.find(r.Cancel.ID)
	case *queue.Tree:
		if r.Cancel != nil {
			return bt.find(r.Cancel.ID)
		}
	case queue.Release:
		return bt.find(queue.Selection(r))
	}
	return nil
}

// reportProgress tells each call what its change has done since the last answer, and whether to ask again. It then drops
// the finished changes, except those whose client may still come for the last answer.
func (bt *bulkTable) reportProgress(calls []*call) {
	for _, c := range calls {
		change := bt.ofRequest(c.request)
		if change == nil {
			continue
		}
		c.answer.Count = change.count
		c.answer.More = len(change.ids) > 0 || bt.awaitsOthers(change)
		change.count = 0
		c.answer.Ended, change.changed = change.changed, nil
		change.touched = bt.round.now
		if !c.answer.More {
			change.key = nil
		}
	}
	bt.active = slices.DeleteFunc(bt.active, func(change *bulkChange) bool {
		return len(change.ids) == 0 && (change.key == nil || bt.round.now.Sub(change.touched) > keepBulkChange)
	})
}

// awaitsOthers reports whether change is a cancel, and another bulk change may still have runs that it selects. These would wait again
// in the next term.
func (bt *bulkTable) awaitsOthers(change *bulkChange) bool {
	return change.cancel != nil && slices.ContainsFunc(bt.active, func(other *bulkChange) bool {
		if len(other.ids) == 0 {
			return false
		}
		if other.cancel == nil {
			return other.key == nil && !other.isInOrder
		}
		a, b := change.cancel.Batch, other.cancel.Batch
		return a == b || a == identity.UUID{} || b == identity.UUID{}
	})
}
