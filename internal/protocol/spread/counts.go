package spread

import "cmp"

// counts says at which pools the jobs of a backlog count. Only the numbers matter: any pool may get any job.
type counts struct {
	counted int                // The sum of the counts of all subscriptions. The other jobs count nowhere yet.
	unacked int                // How many of those their pools have not acknowledged yet.
	loaded  list[Subscription] // The subscriptions whose count is not 0.

	open, full list[target] // The subscribed targets, by whether the pool has refused to count more. They take turns.
	hasRetried bool         // Full pools have been asked again for the jobs that count nowhere.
	refusal    error        // The latest error of a full pool.
	// orphans is how many jobs may wait although they count nowhere, because the subscription that counted them is
	// gone.
	orphans int
}

// count lets every job count at some pool. If all refuse, the newest jobs fail.
func (b *backlog) count() {
	for n := b.jobs.len() - b.counted; n > 0; n = b.jobs.len() - b.counted {
		if t := b.open.first(); t != nil {
			t.count((n + b.open.len - 1) / b.open.len)
			b.open.pushBack(&t.inTurn, t)
			continue
		}
		if n <= b.orphans && b.subs.len > 0 {
			return
		}
		if b.subscribeMore(Fanout) == 0 && !b.retryFullPools() {
			b.refuse(n)
			return
		}
	}
	b.hasRetried = b.hasRetried && b.unacked > 0
}

// retryFullPools gives some of the pools that were full one more try, because jobs of others may have left them since.
// It reports false if there are none, or if they have had that try.
func (b *backlog) retryFullPools() bool {
	if b.hasRetried || b.full.len == 0 {
		return false
	}
	b.hasRetried = true
	for range min(b.full.len, Fanout) {
		t := b.full.first()
		b.open.pushBack(&t.inTurn, t)
	}
	return true
}

// refuse gives up on the newest of the n jobs that count nowhere, unless a plain actor takes them.
func (b *backlog) refuse(n int) {
	var err, unfit error
	for t := range b.excluded.all() {
		unfit = cmp.Or(t.unfit, unfit)
	}
	if b.d.now.Sub(b.failedAt) < failureFor {
		err = b.failure
	}
	if b.subs.len > 0 {
		n, err = n-b.orphans, cmp.Or(b.refusal, err)
	}
	for range n {
		if j := b.newest.first(); !b.usePlain(j) {
			b.remove(j, nil)
			b.d.order(Order{Act: Fail, Job: j, Err: err, Unfit: unfit})
		}
	}
	b.hasRetried = false
}

// count lets n more jobs count at the pool of t.
func (t *target) count(n int) {
	t.sub.setCount(t.sub.count+n, t.sub.acked)
	t.sub.send()
}

// uncount stops counting a job that leaves, if need be, so that at most left jobs count. from is as for remove.
func (b *backlog) uncount(from *Subscription, left int) {
	if from == nil || from.count == 0 {
		if b.counted <= left {
			return
		}
		from = b.loaded.first()
	}
	from.setCount(from.count-1, from.acked-1)
	if t := from.target; t.inTurn.list == &b.full {
		b.open.pushFront(&t.inTurn, t)
	}
	from.send()
}

// setCount sets how many jobs count at sub, and how many of those the pool has acknowledged.
func (sub *Subscription) setCount(count, acked int) {
	b := sub.target.backlog
	acked = min(max(0, acked), count)
	b.counted += count - sub.count
	b.unacked += count - acked - (sub.count - sub.acked)
	sub.target.actor.counted += count - sub.count
	sub.count, sub.acked = count, acked
	if count > 0 {
		b.loaded.pushBack(&sub.inLoaded, sub)
	} else {
		sub.inLoaded.remove()
	}
}

// setFull records that the pool of t counts no more jobs, because of err.
func (t *target) setFull(err error) {
	if t.sub != nil {
		b := t.backlog
		b.full.pushBack(&t.inTurn, t)
		b.refusal = err
	}
}
