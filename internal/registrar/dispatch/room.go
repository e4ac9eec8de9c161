package dispatch

import (
	"cmp"
	"math"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	entryCost = 768                                     // Roughly the bytes that a run takes in the store, without its request.
	maxWeight = journal.MaxRecordArgs + queue.MaxInline // The bytes of the largest run, without the parts of its request.
	// Limit (runs): Room for queued runs: three quarters of the history, with {entryCost bytes} and the request for each
	// run, less what a full history keeps for steps. The start gets 429; the last eighth is kept for owners with few runs.
	// Setting: `--history-size`, `limits.max_queued`.
	//
	// Limit (runs): A registrar's memory for queued runs: a quarter of their room or of its memory limit, whichever is less,
	// and at least {bytes}. The start gets 429. Setting: `--history-size`.
	minMemory = 64 << 20 // Enough for 2.7 million runs, or 120,000 with groups.
	timerCost = 160      // What a run adds to that if it needs a reader.
	// An owner whose runs take at most fewRuns bytes in the store may use an eighth more of the memory.
	fewRuns = 1024 * entryCost
)

// A usage says how many bytes waiting runs take in the store.
type usage struct {
	total      int64
	byOwner    map[string]int64
	bySubqueue map[queue.Subqueue]int64
	largest    map[queue.Subqueue]int // The highest weight of a run since the subqueue was last empty.
}

func newUsage() usage {
	return usage{byOwner: make(map[string]int64), bySubqueue: make(map[queue.Subqueue]int64), largest: make(map[queue.Subqueue]int)}
}

// costOf returns the bytes of a waiting run. Its record has a copy of the arguments, and an index has its ancestors
// once more. Only the attempts that it has had count, since few runs use their retries. Those cannot be refused, so they
// may overfill the queue, which then takes no new runs.
func costOf(r *journal.Run, w *queue.Waiting) int64 {
	request := w.Size + min(w.Size, journal.MaxRecordArgs)
	attempts := attemptCost * len(r.Earlier())
	return int64(entryCost + request + attempts + len(r.Unique) + 2*len(r.Ancestors))
}

// count adds the bytes of the waiting run e to the total, to its owner and to its subqueue (the owner's runs for one
// actor name) if sign is 1, and subtracts them if sign is -1. Counts that reach zero are deleted.
func (u *usage) count(e *store.Entry, sign int64) {
	subqueue, bytes := subqueueOf(&e.Record.Run), sign*costOf(&e.Record.Run, e.Waiting)
	u.total = max(0, u.total+bytes)
	if u.byOwner[subqueue.Owner] += bytes; u.byOwner[subqueue.Owner] <= 0 {
		delete(u.byOwner, subqueue.Owner)
	}
	if u.bySubqueue[subqueue] += bytes; u.bySubqueue[subqueue] <= 0 {
		delete(u.bySubqueue, subqueue)
		delete(u.largest, subqueue)
	} else if sign > 0 {
		u.largest[subqueue] = max(u.largest[subqueue], weightOf(e))
	}
}

// weightIn returns a weight that no waiting run of subqueue exceeds. So a round knows how many fit before it reads them.
func (u *usage) weightIn(subqueue queue.Subqueue) int { return cmp.Or(u.largest[subqueue], maxWeight) }

// bytes returns how much of the room of the queue is taken. The requests of assigned runs count as at most half of it,
// so that the room does not limit how many runs can work (Q9). The memory of the nodes bounds those requests.
func (s *queueState) bytes() int64 {
	room, _ := s.cfg.Room()
	return s.usage.total + min(s.retries.reservedBytes(), room/2) + s.needed().Sum()
}

// needed returns how many bytes the store spares for open steps.
func (s *queueState) needed() store.NeededBytes {
	if s.cfg.Needed == nil {
		return nil
	}
	return s.cfg.Needed()
}

// freeBytes returns how much of the room of the queue is left.
func (s *queueState) freeBytes() int64 {
	room, _ := s.cfg.Room()
	return room - s.bytes()
}

// maxMemory returns how many bytes of memory the waiting runs may take. It grows with the room, so that options such as
// groups leave most of the queue usable.
func (s *queueState) maxMemory() int {
	room, _ := s.cfg.Room()
	bytes := min(room, cmp.Or(s.cfg.MemoryLimit, room)) / 4
	return int(min(max(bytes, minMemory), math.MaxInt/2))
}

// memory returns roughly how many bytes of memory the waiting runs take.
func (s *queueState) memory() int {
	return s.order.Size() + s.alarms.memory() + s.readers.memory() + s.uniques.memory() + s.waits.memory()
}

// checkRoom returns a refusal if the new run would exceed the queue's storage, the dispatcher's memory, or a limit of
// its pool, and otherwise the zero Answer. The last eighth of the storage, and an extra eighth of memory, are reserved
// for owners who use little, so that one owner cannot lock out the others.
func (s *queueState) checkRoom(a *queue.Add, pool *queue.Pool) (refused queue.Answer) {
	subqueue, cost := subqueueOf(&a.Record.Run), costOf(&a.Record.Run, &a.Waiting)
	room, _ := s.cfg.Room()
	needed, maxMemory := s.needed(), s.maxMemory()
	all, own := s.bytes()+cost, s.usage.byOwner[subqueue.Owner]+cost
	isFull := all > room || all > room-room/8 && own+needed[store.AccountOf(subqueue.Owner)] > room/64
	// An owner uses little with at most a 64th of the storage or, for the memory check, fewRuns bytes. A pool's limit
	// of zero means no limit.
	switch {
	case isFull && needed.Sum() > room/8:
		return refusal(queue.Full, "the history is full: it keeps %d bytes for runs that wait for earlier results; let those runs end, cancel some, or raise --history-size of the registrars", needed.Sum())
	case isFull:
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
