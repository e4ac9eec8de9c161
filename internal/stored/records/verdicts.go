package records

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
)

// Releases 0.3 and 0.4 have stored verdicts about the runs of dead nodes. No upgrade changes those runs, because their
// versions would change, too.

// DeclaredVersion returns the version of a run that an operator has declared lost. That is final, so the top bit beats all
// other versions. If two registrars declared it at once, the checksum picks one of their entries.
func DeclaredVersion(r *journal.Run) uint32 {
	return 1<<31 | crc32.ChecksumIEEE(fmt.Append(nil, r.Ended.Round(time.Millisecond).UnixMilli(), r.Reason))
}

// AsLost returns an open run with the verdict that it is lost, as users see it.
func AsLost(r journal.Run, isRestored bool) journal.Run {
	r.Reason = fmt.Sprintf("its node %v has died or was cut off", r.Node)
	switch {
	// A run from a backup may have begun since, whatever its state says.
	case isRestored:
		r.Reason += journal.AfterBackup
	// The run had been given to the node, and was still waiting there.
	case r.State == journal.RunQueued:
		r.Reason, r.NeverBegun = "never begun: "+r.Reason, true
	}
	r.State = journal.RunLost
	return r
}
