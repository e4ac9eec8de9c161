package batch

import "cmp"

// firstJobs is the size with which a window begins, unless the user has chosen one.
const firstJobs = 4

// blindJobs is how far a window grows while no job has had to wait, as with actors that are not pools.
const blindJobs = 1000

// MaxJobs is the most jobs that a user may ask for at once.
//
// Limit (runs): Jobs of `--each` at once: at most {}. The others wait in the command. Setting: `-j`.
const MaxJobs = 10_000

// A window decides how many jobs may be under way. It is a pure state machine.
//
// Nobody tells a client how many workers there are until one of its jobs has to wait. So the window grows while no job
// waits, and then keeps a few more jobs under way than there are workers. These spare jobs wait in the cluster, where a
// worker that becomes free finds one without a round trip to the client.
type window struct {
	most int // The user's limit, or zero.

	limit      int
	active     int  // The jobs under way.
	waiting    int  // How many of them have had to wait, and are not known to have begun.
	workers    int  // The most workers that a waiting job has seen.
	wasRefused bool // A queue was full, so the window grows slowly.
	isPaused   bool // No job starts before the next tick.
}

func newWindow(most int) window { return window{most: most, limit: cmp.Or(most, firstJobs)} }

func (w *window) hasRoom() bool { return w.active < w.limit && !w.isPaused }

// spare returns how many jobs should wait in the cluster.
func (w *window) spare() int { return max(2, w.workers/4) }

// waits records that a job has to wait behind ahead others, for one of that many workers.
func (w *window) waits(workers, ahead int) {
	w.waiting++
	if w.most > 0 {
		return
	}
	w.workers = max(w.workers, workers)
	if ahead >= w.spare() {
		w.limit--
	}
	if !w.wasRefused {
		w.limit = max(w.limit, w.workers+w.spare())
	}
	w.limit = max(w.limit, 1)
}

// refused records that the cluster had no room for a job, which is no longer active.
func (w *window) refused() {
	w.limit = max(1, min(w.limit, w.active))
	w.wasRefused = true
	w.isPaused = true
}

// tick lets the window grow if it is full although no job waits.
func (w *window) tick() {
	w.isPaused = false
	if w.active < w.limit || w.waiting > 0 {
		return
	}
	step := w.limit
	if w.wasRefused || w.workers > 0 {
		step = max(1, w.limit/8)
	}
	w.limit = min(w.limit+step, cmp.Or(w.most, max(blindJobs, 2*w.workers)))
}
