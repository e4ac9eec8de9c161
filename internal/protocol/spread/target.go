package spread

import "time"

const (
	// creditTime is how long credit is valid. Callers that wait in the queue may be overtaken for that long.
	creditTime = shortJob
	// minStream is how much weight of recent short jobs makes a stream. That takes about 40 jobs a second.
	minStream = 2
	// proofTime is how long the end of a job proves that its pool lives, as an answer to a question would.
	proofTime = 5 * time.Millisecond
)

// A target is what a backlog knows of one pool. The methods that report something accept a nil target.
type target struct {
	backlog  *backlog
	actor    *actor
	sub      *Subscription // By which the backlog waits there, or nil.
	position Position      // From the latest Status.
	soon     bool          // Status.Soon of the same.

	running  int       // Jobs of the backlog that the pool has.
	workedAt time.Time // When one of them last succeeded.
	credit   int       // See Status.Credit.
	creditAt time.Time // When the credit came.

	excludedAt time.Time // When the pool refused, if it is in the list of excluded targets. Zero: it always will.
	unfit      error     // Says that the pool lacks the endpoint of the jobs, or is nil.

	inAll, inExcluded, inTurn link[target]
}

// target returns the target for a, which may be new.
func (b *backlog) target(a *actor) *target {
	t := b.targets[a]
	if t == nil {
		t = &target{backlog: b, actor: a}
		b.targets[a] = t
		b.allTargets.pushBack(&t.inAll, t)
	}
	return t
}

// forget leaves a pool and drops its target, which may be nil.
func (b *backlog) forget(t *target) {
	if t != nil {
		t.leave()
		t.inAll.remove()
		t.inExcluded.remove()
		delete(b.targets, t.actor)
	}
}

// leave ends the subscription to the pool, and gives up its credit. The jobs that it had accepted go on waiting for
// the others.
func (t *target) leave() {
	t.credit = 0
	if sub := t.sub; sub != nil {
		t.backlog.orphans += sub.acked
		sub.leave()
	}
	t.record(&Status{})
}

// exclude keeps the backlog from the pool for excludeFor, or until the backlog is empty if isFinal is set.
func (t *target) exclude(isFinal bool) {
	t.leave()
	t.excludedAt = t.backlog.d.now
	if isFinal {
		t.excludedAt = time.Time{}
	}
	t.backlog.excluded.pushBack(&t.inExcluded, t)
}

func (t *target) isExcluded() bool { return t != nil && t.inExcluded.list != nil }

// record keeps the figures of a Status.
func (t *target) record(status *Status) {
	b := t.backlog
	b.sum.Ahead += status.Ahead - t.position.Ahead
	b.sum.Busy += status.Busy - t.position.Busy
	b.sum.Of += status.Of - t.position.Of
	t.position = Position{status.Ahead, status.Busy, status.Of}
	t.setSoon(status.Soon)
}

// setSoon records whether the pool is starting a worker.
func (t *target) setSoon(soon bool) {
	b := t.backlog
	switch {
	case soon && !t.soon:
		b.soon, b.wokeAt = b.soon+1, b.d.now
	case !soon && t.soon:
		b.soon--
	}
	t.soon = soon
}

// hasCredit reports whether the pool's credit is valid, and is for a stream of short jobs.
func (t *target) hasCredit() bool {
	if t == nil || t.credit == 0 {
		return false
	}
	now := t.backlog.d.now
	return now.Sub(t.creditAt) < creditTime && t.actor.decayed(now) >= minStream
}

// isStreaming reports whether jobs go to the pool on credit. An invitation also proves that the pool lives. So without
// one, the pool must be on this node, or have just ended a job, or run one whose failure would take the credit away.
func (t *target) isStreaming() bool {
	if !t.hasCredit() {
		return false
	}
	d := t.backlog.d
	return t.running > 0 || t.actor.id.Node.UUID == d.Node || d.now.Sub(t.workedAt) < proofTime
}

// hasRoom reports whether the credit allows another job.
func (t *target) hasRoom() bool { return t.isStreaming() && t.running < t.credit }

// useCredit sends the pool as many jobs as its credit allows, and asks for invitations again if there is no credit.
func (t *target) useCredit() {
	b := t.backlog
	for j := b.jobs.first(); j != nil && t.hasRoom(); j = b.jobs.first() {
		b.remove(j, nil)
		b.d.use(UseCredit, j, t.actor, t, true)
	}
	if sub := t.sub; sub != nil && sub.usesCredit != t.isStreaming() {
		sub.send()
	}
}

// tick renews the credit, ends an exclusion that has expired, and drops t if it holds nothing of use.
func (t *target) tick() {
	b := t.backlog
	switch {
	case t.sub != nil:
		t.useCredit()
		if t.sub != nil && t.sub.usesCredit {
			t.sub.send()
		}
	case t.isExcluded():
		// A backlog that waits nowhere must run out of actors, so that its jobs fail.
		if !t.excludedAt.IsZero() && b.d.now.Sub(t.excludedAt) >= excludeFor && b.subs.len > b.asking {
			t.inExcluded.remove()
		}
	case t.hasCredit():
		b.trySubscribe(t.actor)
	case t.running == 0:
		b.forget(t)
	}
}
