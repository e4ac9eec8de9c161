package queue

import "github.com/tandem-actors/tandem/journal"

// IsOverdue reports whether the Go handler of r goes on after the grace period of a cancel, a timeout or a lease. Only
// then does a running run have a reason.
func IsOverdue(r *journal.Run) bool { return r.State == journal.RunRunning && r.Reason != "" }
