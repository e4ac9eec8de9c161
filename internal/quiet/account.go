package quiet

import "time"

// Brief is how long work may take without a second thread that listens meanwhile. Decoding a message and
// sending an answer fit in.
const Brief = 150 * time.Microsecond

const (
	// saving is about what it costs to wake a thread.
	saving = 20 * time.Microsecond
	// maxWait is the longest wait that pays. With rarer work, the seat's timer costs more than it saves.
	maxWait = 500 * time.Microsecond
	// A goroutine leaves its seat after patience to twice as long.
	patience = 5 * time.Millisecond

	// maxCredit bounds what a seat may waste when the work changes. maxDebt is what a long turn
	// is charged: after once to twice as long, the runtime polls the network by itself.
	maxCredit = 2 * time.Millisecond
	maxDebt   = 10 * time.Millisecond
)

// An account says whether a seat pays. It has no clock.
//
// A turn lasts from a pass until the next take. For so long, the process may not have heard the
// network. Each turn earns a saving and costs the time by which it was not brief, whether the seat
// was used or not. The seat is used while there is credit. Rare work and work of several goroutines
// at once cost credit, too.
type account struct {
	credit time.Duration
	last   time.Duration // When the wait or the turn began.
	inTurn bool
}

// take records that a goroutine is about to wait, and reports whether it should sit down.
func (a *account) take(now time.Duration, isTaken bool) bool {
	if a.inTurn {
		a.add(saving - max(0, now-a.last-Brief))
	}
	if !a.inTurn || isTaken {
		a.add(-2 * saving)
	}
	a.last, a.inTurn = now, false
	return a.credit > 0 && !isTaken
}

// pass records that a goroutine has been given work.
func (a *account) pass(now time.Duration) {
	if a.inTurn {
		return
	}
	if now-a.last > maxWait {
		a.add(-2 * saving)
	}
	a.last, a.inTurn = now, true
}

func (a *account) add(d time.Duration) { a.credit = min(max(a.credit+d, -maxDebt), maxCredit) }
