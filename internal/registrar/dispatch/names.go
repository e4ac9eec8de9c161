package dispatch

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// This file keeps joined machines from acting as logins outside of their jobs (Q39).

// Machines knows the joined machines of a server. None of its methods waits.
type Machines interface {
	// Trusts reports whether node is known to be no such machine.
	Trusts(node identity.UUID) bool
	// Identify makes Trusts know the nodes, and then calls f, unless it is overloaded. isKnown is about the first node.
	Identify(nodes []identity.UUID, f func(isKnown bool))
	// NeedsProof reports whether machines may act as owner only within its jobs.
	NeedsProof(owner string) bool
	// IsTokenOf reports whether the origin of a job names a valid token of owner.
	IsTokenOf(owner, origin string) bool
}

// namesIn returns the names under which r acts, and the other nodes that have had a say in them. Any may be zero.
func namesIn(r queue.Request) (names []string, askers [2]identity.UUID) {
	switch r := r.(type) {
	case *queue.Add:
		if r.Way == queue.AtNode { // It gives work only to its sender, and proves nothing; see hasRunOf.
			break
		}
		return []string{r.Record.Run.By}, [2]identity.UUID{r.Proof.Asker}
	case queue.CancelRuns:
		return []string{r.Cancel.By.Name}, [2]identity.UUID{r.Cancel.Proof.Asker, r.Cancel.By.Node.UUID}
	case *queue.Tree:
		if r.Cancel != nil {
			return namesIn(queue.CancelRuns{Cancel: r.Cancel})
		}
	case queue.DeclareActors:
		names = []string{r.Declaration.Owner}
	case queue.Declare:
		if r.Schedules == nil {
			break
		}
		for _, all := range r.Schedules.Pools {
			for i := range all {
				names = append(names, all[i].Owner, all[i].Template.Record.Run.By)
			}
		}
	}
	return names, askers
}

// admit puts a message into the inbox, and marks those of its calls in which a machine uses the name of a login. It delays
// the message only if it has such a name, and comes from a node that has yet to be identified. sender is zero for a registrar.
func (d *Dispatcher) admit(in *inbox, sender identity.UUID, message *call) {
	m := d.cfg.Machines
	if m == nil {
		in.put(message)
		return
	}
	isMachine := func(node identity.UUID) bool { return node != identity.UUID{} && !m.Trusts(node) }
	isSenderTrusted := !isMachine(sender)
	var needsProof ownerMemo
	var doubtful []*call
	var nodes []identity.UUID
	if !isSenderTrusted {
		nodes = append(nodes, sender)
	}
	for _, c := range message.appendTo(nil) {
		names, askers := namesIn(c.request)
		isTrusted := isSenderTrusted && !slices.ContainsFunc(askers[:], isMachine)
		if isTrusted || !slices.ContainsFunc(names, func(name string) bool { return needsProof.get(m, name) }) {
			continue
		}
		doubtful = append(doubtful, c)
		for _, node := range askers {
			if node != (identity.UUID{}) && !slices.Contains(nodes, node) {
				nodes = append(nodes, node)
			}
		}
	}
	if doubtful == nil {
		in.put(message)
		return
	}
	m.Identify(nodes, func(isKnown bool) {
		if !isKnown && !isSenderTrusted { // It repeats its request.
			return
		}
		for _, c := range doubtful {
			_, askers := namesIn(c.request)
			c.needsProof = isMachine(sender) || slices.ContainsFunc(askers[:], isMachine)
		}
		in.put(message)
	})
}

// An ownerMemo has the last answer of [Machines].NeedsProof, which reads files. The starts of a message mostly have one owner.
type ownerMemo struct {
	owner      string
	needsProof bool
}

func (memo *ownerMemo) get(m Machines, name string) bool {
	if owner := spread.OwnerOf(name); owner != memo.owner {
		*memo = ownerMemo{owner, m.NeedsProof(owner)}
	}
	return memo.needsProof
}

// appendProofs appends the ids of the entries that [queueState.checkName] reads for c.
func appendProofs(ids []identity.UUID, c *call) []identity.UUID {
	if q, ok := c.request.(*queue.NameQuestion); ok && q.IsCanceller {
		return append(ids, q.Run, parent.Last(q.Job))
	}
	if c.needsProof {
		return append(ids, jobOf(c))
	}
	return ids
}

// jobOf returns the job for which c claims to act, or zero.
func jobOf(c *call) (job identity.UUID) {
	switch r := c.request.(type) {
	case queue.CancelRuns:
		return parent.Last(r.Cancel.Proof.Job)
	case *queue.Add:
		return parent.Last(r.Proof.Job)
	case *queue.Tree:
		return parent.Last(r.Cancel.Proof.Job)
	}
	return job
}

// checkName refuses the start or the cancel of a tree in c if it lacks a proof that it needs. Other cancels only lose their
// canceller, because nodes pass them on by themselves, and the work must end. It removes the proofs that could get stored.
func (s *queueState) checkName(c *call) {
	refuseUnless := func(isProved bool, name string) {
		if !isProved {
			c.request = queue.Ping{} // No later step may act on it.
			c.answer = refusal(queue.ForeignName, "%s", queue.WhyForeignName(spread.OwnerOf(name)))
		}
	}
	isInJob := func(name string, p queue.Proof) bool {
		run := s.round.ownRun(jobOf(c), name)
		return (run == nil || !run.IsOver()) && s.proves(name, p)
	}
	switch r := c.request.(type) {
	case *queue.NameQuestion:
		cancel := queue.Cancel{Run: r.Run, By: identity.ActorID{Name: r.Owner}, Proof: r.Proof}
		refuseUnless(s.hasRunOf(r.Owner, r.Job) || r.IsCanceller && s.mayNameCanceller(r.Asker, &cancel), r.Owner)
	case *queue.Add:
		refuseUnless(!c.needsProof || isInJob(r.Record.Run.By, r.Proof), r.Record.Run.By)
	case *queue.Tree:
		if cancel := r.Cancel; cancel != nil {
			isUnderWay := s.bulk.find(cancel.ID) != nil // It may have ended the job that has asked for it.
			refuseUnless(!c.needsProof || isUnderWay || isInJob(cancel.By.Name, cancel.Proof), cancel.By.Name)
			cancel.Proof = queue.Proof{}
		}
	case queue.CancelRuns:
		if c.needsProof && !s.mayNameCanceller(c.sender, r.Cancel) {
			r.Cancel.By.Name = queue.Unverified(r.Cancel.By.Name)
		}
		r.Cancel.Proof = queue.Proof{}
	}
}

// mayNameCanceller reports whether sender can know who has asked for c: it is that login's job, it has the run, or it passes the
// cancel of a job on to a run of the same owner.
func (s *queueState) mayNameCanceller(sender identity.UUID, c *queue.Cancel) bool {
	e := s.round.runAt(c.Run)
	if e == nil {
		return s.proves(c.By.Name, c.Proof)
	}
	run := &e.Record.Run
	isAtSender := func(r *journal.Run) bool { return r.Node.UUID == sender || r.Actor.Node.UUID == sender }
	// The end of a canceled job may arrive before the cancel that its node passes on.
	job := s.round.ownRun(parent.Last(c.Proof.Job), run.By)
	isParent := job != nil && job.ID == run.Parent
	if isAtSender(run) || isParent && isAtSender(job) {
		return true
	}
	return s.proves(run.By, c.Proof) || s.proves(c.By.Name, c.Proof)
}

// proves reports whether p is from a job of the owner of name.
func (s *queueState) proves(name string, p queue.Proof) bool {
	owner := spread.OwnerOf(name)
	return s.hasRunOf(owner, p.Job) || s.cfg.Machines != nil && s.cfg.Machines.IsTokenOf(owner, p.Origin)
}

// hasRunOf reports whether job has a run of owner that the queue has given to a node. Other runs are only the word of their nodes.
func (s *queueState) hasRunOf(owner string, job journal.Lineage) bool {
	return slices.ContainsFunc(job.IDs(), func(id identity.UUID) bool {
		a := s.assigned.of(id)
		isGiven := a != nil && a.isProof && !a.isLost()
		return isGiven && spread.OwnerOf(a.run.By) == owner
	})
}

// withoutLogins removes the schedules of logins from the declaration of a machine, and returns them. It may only confirm those
// that are stored as it declares them.
func (st *scheduleTable) withoutLogins(d *queue.Declared) (denied []queue.SuspectSchedule) {
	var needsProof ownerMemo
	for pool, all := range d.Pools {
		var kept []queue.Schedule
		for _, s := range all {
			isOfLogin := needsProof.get(st.cfg.Machines, s.Owner) || needsProof.get(st.cfg.Machines, s.Template.Record.Run.By)
			switch stored := st.all[s.ScheduleKey]; {
			case !isOfLogin:
				kept = append(kept, s)
			case stored != nil && withDefaults(s.Timing) == stored.Timing && stored.hasOptionsOf(&s):
				kept = append(kept, stored.Schedule)
			default:
				denied = append(denied, queue.SuspectSchedule{ScheduleKey: s.ScheduleKey, Reason: queue.WhyForeignName(needsProof.owner)})
			}
		}
		d.Pools[pool] = kept
	}
	return denied
}
