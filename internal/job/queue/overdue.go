package queue

import "github.com/tandem-actors/tandem/internal/journal"

// IsOverdue reports whether the Go handler of r goes on after the grace period of a cancel, a timeout or a lease.
func IsOverdue(r *journal.Run) bool { return r.State == journal.RunRunning && r.IsOverdue }
