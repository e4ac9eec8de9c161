// Package scheduler makes all decisions of a pool: which worker runs which job, when a worker is stopped, and when
// a new one starts. It is pure: it has no goroutine, clock, lock or I/O. [Machine.Step] takes an event with its
// time and returns orders, which package pool carries out.
//
// These invariants always hold:
//
//  1. Every job ends exactly once, by an [End] order.
//  2. A worker has no job before it is ready, and never more than [Rules].Concurrency.
//  3. A worker that was ordered to stop gets no more jobs, and its jobs end only when it has exited.
//  4. A job is given to at most one worker.
//  5. No two live workers share a slot. The only exception is a reload of a pool whose slots have no variables:
//     a new worker then starts beside the old one of its slot.
//
// The files divide the subject: machine.go handles events, worker.go those of one worker, deadlines.go acts when time
// has passed, stats.go reports the state, dispatch.go assigns jobs, cancel.go decides whether a
// worker survives a cancel, damage.go finds those that a cancel has broken, slots.go starts workers, health.go finds
// those that keep failing, storage.go handles a full disk, reload.go changes the rules, and loans.go finds workers for
// the work that jobs of the pool wait for.
package scheduler
