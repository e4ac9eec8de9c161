package discovery

import (
	"time"
)

// oldRegistrarTTL is how long a registrar's lower limit applies after its last acknowledgment. One that lags sends none.
const oldRegistrarTTL = time.Minute

// An actorLimit finds out how many actors all registrars take. One that got too many would pull the log forever.
type actorLimit struct {
	lastAck  time.Time
	oldUntil time.Time // until when a registrar with oldMaxEntries counts as present
}

// record notes an acknowledgment.
func (l *actorLimit) record(now time.Time, takesMore bool) {
	l.lastAck = now
	if !takesMore {
		l.oldUntil = now.Add(oldRegistrarTTL)
	}
}

// get returns the limit. Time alone never raises it, because a node that writes nothing gets no acknowledgments.
func (l *actorLimit) get() int {
	if l.lastAck.After(l.oldUntil) {
		return maxEntries
	}
	return oldMaxEntries
}
