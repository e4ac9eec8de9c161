package dispatch

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

const (
	entryCost = 768 // Roughly the bytes that a run takes in the store, without its request.
	// Limit (runs): Room for queued runs: three quarters of the history, with {entryCost bytes} and the request for
	// each run; {bytes} of a registrar's memory. The start gets 429; the last eighth is kept for owners with few runs.
	// Setting: `--history-size`, `limits.max_queued`.
	maxMemory = 64 << 20 // Bytes of the dispatcher's own memory: 2.7 million runs, or 120,000 with groups.
	timerCost = 160      // What a run adds to that if it needs a reader.
	// An owner whose runs take at most fewRuns bytes in the store may use an eighth more than maxMemory.
	fewRuns = 1024 * entryCost
)

// A usage says how many bytes waiting runs take in the store.
type usage struct {
	total      int64
	byOwner    map[string]int64
	bySubqueue map[queue.Subqueue]int64
}

func newUsage() usage {
	return usage{byOwner: make(map[string]int64), bySubqueue: make(map[queue.Subqueue]int64)}
}

// costOf returns the bytes of a waiting run. Its record has a copy of the arguments, and an index has its ancestors
// once more. Its attempts count from the start, because a retry cannot be refused.
func costOf(r *journal.Run, w *queue.Waiting) int64 {
	request := w.Size + min(w.Size, journal.MaxRecordArgs)
	attempts := attemptCost * min(max(r.Retries, 0), maxAttempts)
	return int64(entryCost + request + attempts + len(r.Unique) + 2*len(r.Ancestors))
}

func subqueueOf(r *journal.Run) queue.Subqueue {
	return queue.Subqueue{Actor: r.Actor.Name, Owner: spread.OwnerOf(r.By)}
}

// count adds the waiting run e if sign is 1, and subtracts it if sign is -1.
func (u *usage) count(e *store.Entry, sign int64) {
	subqueue, bytes := subqueueOf(&e.Record.Run), sign*costOf(&e.Record.Run, e.Waiting)
	u.total = max(0, u.total+bytes)
	if u.byOwner[subqueue.Owner] += bytes; u.byOwner[subqueue.Owner] <= 0 {
		delete(u.byOwner, subqueue.Owner)
	}
	if u.bySubqueue[subqueue] += bytes; u.bySubqueue[subqueue] <= 0 {
		delete(u.bySubqueue, subqueue)
	}
}

// enqueue enters the queued run e into the order, the usage and all else in memory that follows waiting runs. The caller has
// written it, or read it.
func (s *queueState) enqueue(e *store.Entry) {
	s.order.Add(orderOf(e))
	s.usage.count(e, +1)
	s.readers.expect(e)
	s.alarms.set(e)
	s.waits.add(e)
	s.opened(&e.Record.Run)
}

// dequeue undoes wait. The order may have given up e already.
func (s *queueState) dequeue(e *store.Entry) {
	s.order.Remove(orderOf(e))
	s.usage.count(e, -1)
	s.readers.forget(e.ID())
	s.alarms.remove(e)
	s.waits.remove(e)
}

// add checks a new run, and stores it with its key. If an earlier start has its key, its id or its unique text, it answers
// with that run or a refusal. The uploaded parts of a run that is not added are removed.
func (s *queueState) add(a *queue.Add) queue.Answer {
	defer s.parts.releaseLoose(a.Waiting.Parts...)
	r := &a.Record.Run
	if answer, isRepeat := s.keys.findEarlier(a); isRepeat {
		if answer.Run != nil {
			s.trees.shareEarlier(r, answer.Run.ID)
		}
		return answer
	}
	if refused := s.trees.setAncestors(r); refused.Refusal != 0 {
		return refused
	}
	r.CallerBatch = s.trees.callerBatch(a)
	if e := s.holderOf(r); e != nil {
		s.trees.share(r, e.ID())
		return queue.Answer{Run: publicRun(e)}
	}
	if refused := s.alarms.setTimes(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	if refused := s.waits.check(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	if a.Pool != nil {
		s.pools.declare(*a.Pool)
	}
	subqueue := subqueueOf(r)
	known := s.pools.lookup(subqueue.Actor)
	pool, isDeclared := known.poolFor(subqueue.Owner, a.Waiting.Endpoint)
	if refused := s.check(a, &pool, isDeclared); refused.Refusal != 0 {
		return refused
	}
	// A client also sets Checked if no node answers. So that counts only for actors that declare nothing.
	s.pools.noteEndpoint(subqueue.Actor, a.Waiting.Endpoint, isDeclared || a.Checked && known.Variants == nil)
	a.Waiting.Private = a.Waiting.Private || pool.Private || known.Private
	return s.accept(a)
}

// accept stores a run that has passed the checks, and lets it wait. It resets the fields that only the queue may set, and
// keeps private arguments out of the record. Once in a term, it warns if the storage is temporary.
func (s *queueState) accept(a *queue.Add) queue.Answer {
	r := &a.Record.Run
	r.State = journal.RunQueued
	r.Stored = true
	r.Kept = false
	r.Node = identity.NodeID{}
	r.To = identity.NodeID{}
	r.LostAfter, r.KilledAfter = 0, 0
	s.untrack(r.ID)      // Its id may have joined a tree for a start that never happened.
	a.Record.HideStdin() // Clients of earlier releases leave it in.
	e := &store.Entry{Record: &a.Record, Source: store.FromReport, Waiting: &a.Waiting}
	if a.Waiting.Private {
		a.Record.Args = nil
		a.Record.NoArgs = true
		r.Summary = ""
	}
	if p := a.Waiting.Plan; p != nil {
		setRetries(r, queue.Policy{}.Under(p).Retries)
	}
	if s.round.now.Sub(identity.Born(r.ID)) > oldID {
		a.Waiting.Due = s.round.now.Truncate(time.Second)
	}
	if r.Group != "" {
		a.Waiting.Order = s.order.NextOrder(orderOf(e), s.round.now.UnixMicro())
	}
	s.parts.attach(a.Waiting.Parts)
	s.keys.hold(&a.Record)
	s.round.write(e)
	s.enqueue(e)
	s.bulk.joinCancel(e)
	if _, lasts := s.cfg.Room(); !lasts && !s.warned {
		s.warned = true
		// Log: The [queue](queue.md) is in temporary storage, such as a pod without a volume. See
		// [what it outlasts](guarantees.md#what-is-stored).
		s.cfg.Logger.Warn("queued runs end with the last registrar", slog.String("reason", "give the registrars --state-dir or --database"))
	}
	return queue.Answer{Run: publicRun(e)}
}

// publicRun returns the run of e without what only its owner may read.
func publicRun(e *store.Entry) *journal.Run {
	r := e.Record.Run
	r.Summary, r.Kept = "", !r.IsOver()
	r.InUTC()
	return &r
}

// check returns the refusal of a, or the zero Answer. isDeclared says that pool takes the run.
func (s *queueState) check(a *queue.Add, pool *queue.Pool, isDeclared bool) (refused queue.Answer) {
	switch r := &a.Record.Run; {
	case r.ID == identity.UUID{} || r.Actor.Name == "":
		return refusal(queue.Invalid, "a queued run needs an id, and the name of an actor")
	case !s.parts.areLoose(a.Waiting.Parts):
		return refusal(queue.Full, "the request of the run has taken more than %v to arrive; start it again", keepLoose)
	case !s.keys.hasRoomFor(&a.Record):
		return s.keys.refuseKey()
	case !a.Checked && !isDeclared:
		refused = s.pools.checkName(subqueueOf(r), a.Waiting.Endpoint)
	}
	if refused.Refusal != 0 {
		return refused
	}
	refused = s.checkRoom(a, pool)
	if refused.Refusal == 0 {
		return refused
	}
	if root, open := s.trees.sizeOf(&a.Record.Run); open >= smallTree {
		refused.Why += fmt.Sprintf("; the tree of %v has %d open runs", root, open)
	}
	return refused
}

// bytes returns how much of the room of the queue is taken.
func (s *queueState) bytes() int64 { return s.usage.total + s.retries.reservedBytes() }

// memory returns roughly how many bytes of memory the waiting runs take.
func (s *queueState) memory() int {
	return s.order.Size() + s.alarms.memory() + s.readers.memory() + s.uniques.memory() + s.waits.memory()
}

// checkRoom returns a refusal if the queue has no room for the run. Its last eighth is for owners with few runs.
func (s *queueState) checkRoom(a *queue.Add, pool *queue.Pool) (refused queue.Answer) {
	subqueue, cost := subqueueOf(&a.Record.Run), costOf(&a.Record.Run, &a.Waiting)
	room, _ := s.cfg.Room()
	switch all, own := s.bytes()+cost, s.usage.byOwner[subqueue.Owner]+cost; {
	case all > room || all > room-room/8 && own > room/64:
		return refusal(queue.Full, "the queue is full: its runs take %d of %d bytes; wait, cancel some, or raise --history-size of the registrars", s.bytes(), room)
	case s.memory() > maxMemory+maxMemory/8 || s.memory() > maxMemory && own > fewRuns:
		return refusal(queue.Full, "the queue is full: it has too many runs, or too many different batches, groups and priorities, or too many with unique or after; wait, or cancel some")
	case pool.MaxQueued > 0 && s.order.Waiting(subqueue.Actor) >= pool.MaxQueued:
		return refusal(queue.Full, "%d runs wait for %q, which is the limit of its node (limits.max_queued)", s.order.Waiting(subqueue.Actor), subqueue.Actor)
	case pool.OwnerBytes > 0 && s.usage.bySubqueue[subqueue]+cost > int64(pool.OwnerBytes):
		return refusal(queue.Full, "the queued runs of %s for %q would take more than %d bytes (limits.owner_memory)", subqueue.Owner, subqueue.Actor, pool.OwnerBytes)
	}
	return refused
}

// status describes the queue. With isSample, it does not count the actors of each name.
func (s *queueState) status(isSample bool) *queue.Status {
	status := &queue.Status{Bytes: s.bytes(), Dispatcher: s.cfg.Name, CountsUnknown: true}
	status.MaxBytes, status.Lasts = s.cfg.Room()
	counts, unserved := s.order.Counts(), s.offers.unserved()
	names := slices.Concat(s.pools.knownNames(), slices.Collect(maps.Keys(counts)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c, oldest := counts[name], time.Time{}
		if c.Waiting > c.Later {
			oldest = identity.Born(c.Oldest)
		}
		actors := 0
		if !isSample { // It takes a search of the registry.
			actors = len(s.pools.actorsOf(name))
		}
		status.Queues = append(status.Queues, queue.Queue{
			Actor: name, Waiting: c.Waiting, Ready: c.Ready, Held: c.Held, Later: c.Later, Running: c.Working, Oldest: oldest,
			Actors: actors, Failing: s.health.Failing(name), Unserved: unserved[name],
		})
	}
	s.losses.addUnknown(status)
	return status
}
