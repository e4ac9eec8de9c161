// Package spread decides which of several actors of one name gets a job. It is pure: it has no goroutine,
// clock, lock or I/O.
//
// Pools pull their jobs. A job waits at its caller's node, where a [Dispatcher] keeps the waiting jobs of one owner in
// a backlog, the oldest first. The backlog subscribes to pools. Each [Subscription] is one item in the [Queue] of a
// pool, whatever the number of jobs. A pool with a free worker sends an invitation to the item that has waited
// longest, and the backlog answers with its oldest job:
//
//	backlog                          pool
//	   ── Demand: 3 jobs wait ───────▶     the backlog gets an item in the queue
//	   ◀─ Status: all workers busy ───
//	   ◀─ Status: invitation 1 ───────     a worker has become free, and is held for up to a second
//	   ── Demand: reply to 1 ────────▶
//	   ── the job, an ordinary call ─▶     the job gets the worker
//
// So callers need not guess where a worker will be free next. A waiting job costs a few messages, however many jobs and
// pools there are.
//
// # Which pools a backlog subscribes to
//
// The first job asks the actor to which its node has given the fewest jobs. If that has no free worker, the backlog
// subscribes to [Fanout] pools, and to one more for each further job. If jobs still wait after 200 ms, it scans: it
// subscribes to all other pools. Two rules keep the cost of a scan from growing with the cluster:
//
//   - A scan stops at pools where many other callers wait, because those will use the next free worker.
//   - A backlog has at most 256 subscriptions, or one for each job. If there are more pools, it moves some of its
//     subscriptions every 200 ms.
//
// While enough workers are starting, a scan does not wake the sleeping workers of other pools ([Demand].NoWake). A pool
// that refuses a subscription or a job is excluded for 500 ms. If it lacks the jobs' endpoint, it is excluded until
// the backlog is empty.
//
// # Limits of queues
//
// Each waiting job counts at exactly one pool ([Demand].Jobs), so all pools together hold as many jobs as the sum of
// their limits. If a pool refuses to count a job, the backlog asks the others. If they all refuse, the newest job
// fails. Jobs that counted at a pool that is gone are orphans. They go on waiting, even if no other pool has room.
//
// # Order
//
// When one pool gets the oldest job of a backlog, the other pools are not told, and overestimate the backlog's age. So
// an invitation says how long the next caller has waited ([Status].MinWait). If the backlog has no older job, it
// declines and corrects its age. After four declines in a row, a pool takes whatever job the next caller has.
//
// A [Policy] lets the owners of jobs take turns instead, and limits each of them. Every pool applies it by itself.
//
// # Short jobs
//
// If jobs take less than 50 ms, invitations are a large part of the work, and workers idle while they travel. Three
// rules apply to such jobs:
//
//   - Prefetch: the pool invites one more job for each worker before a worker is free ([Status].Prefetch).
//   - Credit: if few other callers wait, the pool lets a backlog send jobs without invitations ([Status].Credit). Credit
//     lasts 50 ms, and covers as many jobs as the pool runs and prefetches.
//   - Revocation: a job that was sent in either way may wait behind a long one. If it has not ended after 250 ms, the
//     backlog revokes it ([Demand].Revoke). The pool refuses the job unless it has begun, and it returns to the backlog.
//
// The table shows how much the rate of no-op jobs falls without these rules. The load is that of the row "noop" of
// tools/rivals: a Python client with 64 jobs in flight, and two workers, on two cores. Each figure is the median of 19 to
// 56 alternating rounds, and is uncertain by up to 10 percentage points.
//
//	without       gateway on the pool's node   on another node   two gateways
//	all three     20 %                         30 %              not measured
//	credit        12 %                         13 %              not measured
//	prefetch      0                            0                 13 %
//	revocation    0                            4 %               not measured
//
// Credit and prefetch partly replace each other: one busy caller gets credit, and several get prefetch. Revocation adds
// no speed, but bounds the wait that the other two can cause. Queued runs and jobs with [NoWaitKey] use it, too.
//
// # Other callers and actors
//
// The manager of runs subscribes once for each run, at [Endpoint]. Pools serve it in the same queue. Actors
// without [BacklogEndpoint] are plain: they take any job at once.
//
// # Files
//
// protocol.go has the messages. On the caller's side, dispatcher.go takes the events, actors.go picks the actor to ask,
// backlog.go holds the jobs and scans, subscription.go answers invitations, target.go uses credit, and counts.go
// applies the limits. On the pool's side, queue.go chooses what is next, item.go has its items, subscriber.go serves
// backlogs, and owners.go applies the Policy.
// Package cluster drives the Dispatcher, and the pool's scheduler drives the Queue.
package spread
