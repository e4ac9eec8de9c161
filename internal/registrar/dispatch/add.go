package dispatch

import (
	"log/slog"
	"slices"
	"strings"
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
	// Setting: `--history-size`, `--max-queued`.
	maxMemory = 64 << 20 // Bytes of the dispatcher's own memory: 2.7 million runs, or 120,000 with groups.
	timerCost = 96       // What a run adds to that if it needs a reader.
)

// A usage says how many bytes waiting runs take in the store.
type usage struct {
	total   int64
	byOwner map[string]int64
	byLine  map[queue.Line]int64
}

func newUsage() usage {
	return usage{byOwner: make(map[string]int64), byLine: make(map[queue.Line]int64)}
}

// costOf returns the bytes of a waiting run. Its record has a copy of the arguments.
func costOf(w *queue.Waiting) int64 {
	return int64(entryCost + w.Size + min(w.Size, journal.MaxRecordArgs))
}

func lineOf(r *journal.Run) queue.Line {
	return queue.Line{Actor: r.Actor.Name, Owner: spread.OwnerOf(r.By)}
}

// count adds the waiting run e if sign is 1, and subtracts it if sign is -1.
func (u *usage) count(e *store.Entry, sign int64) {
	line, bytes := lineOf(&e.Record.Run), sign*costOf(e.Waiting)
	u.total = max(0, u.total+bytes)
	if u.byOwner[line.Owner] += bytes; u.byOwner[line.Owner] <= 0 {
		delete(u.byOwner, line.Owner)
	}
	if u.byLine[line] += bytes; u.byLine[line] <= 0 {
		delete(u.byLine, line)
	}
}

// wait lets the run e wait. The caller has written it, or read it.
func (s *session) wait(e *store.Entry) {
	s.order.Add(orderOf(e))
	s.usage.count(e, +1)
	if d := e.Waiting.Unattended; d > 0 {
		s.readers.due[e.ID()] = s.now.Add(d)
	}
}

// unwait undoes wait. The order may have given up e already.
func (s *session) unwait(e *store.Entry) {
	s.order.Remove(orderOf(e))
	s.usage.count(e, -1)
	delete(s.readers.due, e.ID())
}

// add adds a run, unless the store has it.
func (s *session) add(a *queue.Add) queue.Answer {
	r := &a.Record.Run
	if e := s.runAt(r.ID); e != nil && (e.Record.Run.Moves >= r.Moves || !e.IsOpen()) {
		if isQueued(e) && s.decisions[r.ID] == nil { // It may be left from a commit that has failed.
			s.state(e)
		}
		return queue.Answer{Run: publicRun(e)}
	}
	if a.Pool != nil {
		s.declare(*a.Pool)
	}
	pool := s.poolOf(r.Actor.Name)
	if refused := s.check(a, pool); refused.Refusal != 0 {
		s.releaseLoose(a.Waiting.Parts...)
		return refused
	}
	if pool == nil {
		s.declare(queue.Pool{Name: r.Actor.Name})
	}
	r.State = journal.RunQueued
	r.Stored = true
	r.Kept = false
	r.Node = identity.NodeID{}
	r.To = identity.NodeID{}
	a.Record.HideStdin() // Clients of earlier releases leave it in.
	e := &store.Entry{Record: &a.Record, Source: store.FromReport, Waiting: &a.Waiting}
	if a.Waiting.Private = a.Waiting.Private || pool != nil && pool.Private; a.Waiting.Private {
		a.Record.Args = nil
		a.Record.NoArgs = true
		r.Summary = ""
	}
	if r.Group != "" {
		a.Waiting.Order = s.order.NextOrder(orderOf(e), s.now.UnixMicro())
	}
	for _, id := range a.Waiting.Parts {
		delete(s.notes.loose, id)
	}
	s.state(e)
	s.wait(e)
	s.joinSweeps(e)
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
	return &r
}

// check returns the refusal of a, or the zero Answer. pool is nil if the name is not known.
func (s *session) check(a *queue.Add, pool *queue.Pool) (refused queue.Answer) {
	isStored := func(id identity.UUID) bool { return !s.notes.loose[id].IsZero() }
	switch r := &a.Record.Run; {
	case r.ID == identity.UUID{} || r.Actor.Name == "" || s.entries[r.ID] != nil && s.runAt(r.ID) == nil:
		return refusal(queue.Invalid, "a queued run needs a new id, and the name of an actor")
	case slices.ContainsFunc(a.Waiting.Parts, func(id identity.UUID) bool { return !isStored(id) }):
		return refusal(queue.Full, "the request of the run has taken more than %v to arrive; start it again", keepLoose)
	case a.Accepted:
		return refused
	case s.cfg.HasOld():
		return refusal(queue.Old, "%v", queue.ErrOld)
	case !a.Checked:
		refused = s.checkName(a, pool)
	}
	if refused.Refusal != 0 {
		return refused
	}
	return s.checkRoom(a, pool)
}

// checkName returns a refusal if no actor may be able to do the run. What is known about the name may be out of date,
// so a live actor has the last word.
func (s *session) checkName(a *queue.Add, pool *queue.Pool) (refused queue.Answer) {
	line, endpoint := lineOf(&a.Record.Run), a.Waiting.Endpoint
	switch {
	case pool == nil:
		return refusal(queue.Unknown, "the cluster has had no actor %q", line.Actor)
	case pool.Allow != nil && !slices.Contains(pool.Allow, line.Owner):
		refused = refusal(queue.NotAllowed, "%q may not use this pool; the pool's operator can add that name to its setting allow", line.Owner)
	case pool.Endpoints != nil && !slices.Contains(pool.Endpoints, endpoint):
		refused = refusal(queue.NoEndpoint, "actor %q has last declared %q, but not %q", line.Actor, pool.Endpoints, endpoint)
	case pool.NoPrograms && strings.HasSuffix(endpoint, spread.ProgramSuffix):
		refused = refusal(queue.NoEndpoint, "actor %q is no pool of programs", line.Actor)
	case pool.Endpoints != nil && s.hasTaker():
		return refused
	}
	if len(s.actorsOf(line.Actor)) > 0 {
		return refusal(queue.AskNode, "a node must check this run")
	}
	return refused
}

// checkRoom returns a refusal if the queue has no room for the run. Its last eighth is for owners with few runs.
func (s *session) checkRoom(a *queue.Add, pool *queue.Pool) (refused queue.Answer) {
	line, cost := lineOf(&a.Record.Run), costOf(&a.Waiting)
	room, _ := s.cfg.Room()
	switch all, own := s.usage.total+cost, s.usage.byOwner[line.Owner]+cost; {
	case all > room || all > room-room/8 && own > room/64:
		return refusal(queue.Full, "the queue is full: its runs take %d of %d bytes; wait, cancel some, or raise --history-size of the registrars", s.usage.total, room)
	case s.order.Size()+timerCost*len(s.readers.due) > maxMemory:
		return refusal(queue.Full, "the queue is full: it has too many runs, or too many different batches, groups and priorities; wait, or cancel some")
	case pool == nil:
	case pool.MaxQueued > 0 && s.order.Waiting(line.Actor) >= pool.MaxQueued:
		return refusal(queue.Full, "%d runs wait for %q, which is the limit of its node (limits.max_queued)", s.order.Waiting(line.Actor), line.Actor)
	case pool.OwnerBytes > 0 && s.usage.byLine[line]+cost > int64(pool.OwnerBytes):
		return refusal(queue.Full, "the queued runs of %s for %q would take more than %d bytes (limits.owner_memory)", line.Owner, line.Actor, pool.OwnerBytes)
	}
	return refused
}

// status describes the queue.
func (s *session) status(isGlance bool) *queue.Status {
	status := &queue.Status{Bytes: s.usage.total, Dispatcher: s.cfg.Name}
	status.MaxBytes, status.Lasts = s.cfg.Room()
	counts, names := s.order.Counts(), s.knownNames()
	for name := range counts {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		c, oldest := counts[name], time.Time{}
		if c.Waiting > 0 {
			oldest = identity.Born(c.Oldest)
		}
		actors := 0
		if !isGlance { // It takes a search of the registry.
			actors = len(s.actorsOf(name))
		}
		status.Queues = append(status.Queues, queue.Queue{
			Actor: name, Waiting: c.Waiting, Ready: c.Ready, Held: c.Held, Running: c.Working, Oldest: oldest,
			Actors: actors, Failing: s.health.Failing(name),
		})
	}
	return status
}
