package scheduler

import "time"

// A job whose files cannot be stored may be too large, or the disk may be full. So one such job changes nothing, and
// the pool fails only after maxFailures in a row. A pause delays every job, so the pool pauses only while the disk is
// full. It refuses no job for that: the waiting jobs go to other pools, or are tried here after the pause.

// storageFailed removes w, which could not store the files of its job. isFull says that the disk is full or broken.
//
// One job may simply be too large, so the pool counts as failing only after maxFailures in a row, or at once if the
// disk is full. Only a full disk pauses new starts. If the pool's program cannot start at all (down), starts are paused
// already.
func (m *Machine) storageFailed(w *worker, isFull bool) {
	g := w.gen
	g.storageFailures++
	if isFull {
		g.storageFailures = max(g.storageFailures, maxFailures)
	}
	if isFull && !g.down {
		g.backoff.until = m.now.Add(min(retryPause, pause(g.storageFailures-maxFailures)))
	}
	// Unless w was already stopped for another reason, it counts as having finished its job, so that its exit is not
	// taken for a crash.
	if w.state < stopping {
		w.state, w.reason = stopping, Done
	}
	// Handle it as an exit without surviving processes.
	m.exit(w, Input{})
}

// resetStorageFailures records that the disk has room again. At maxFailures, a full disk may have paused new starts, so
// that pause ends. If the pool's program cannot start at all (down), the pause has that other cause, and stays.
func (g *generation) resetStorageFailures() {
	if g.storageFailures >= maxFailures && !g.down {
		g.backoff.until = time.Time{}
	}
	g.storageFailures = 0
}
