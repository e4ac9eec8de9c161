package lag

import (
	"context"
	"sync"
	"time"
)

const (
	// Small is the size of a message that holds up no link for long. It takes half a second at 256 kbit/s.
	Small = 16 << 10

	minPiece  = 1 << 10
	minWindow = Small / 2
	maxWindow = 16 << 20
	growth    = 4 // The most by which one round trip multiplies a window.

	queueTime   = 150 * time.Millisecond // How much longer than the fastest piece another may take.
	windowLasts = 2 * time.Second        // A window that is unused for so long starts anew, because the link may have changed.
)

// A Window says how many bytes may be on their way. The transfers on one path share it, and each has one piece under
// way at a time. None waits for another. The zero value is ready, and is safe for concurrent use.
type Window struct {
	mu        sync.Mutex // Guards what follows.
	size      int
	fastest   time.Duration
	usedAt    time.Time
	transfers int
	gauge     Gauge
}

// Whole returns the size of the largest message that need not be split now.
func (w *Window) Whole() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.usedAt) > windowLasts {
		return Small
	}
	return max(Small, w.size/(w.transfers+1))
}

// Slack returns how much longer than usual an answer may take, judged by the last pieces.
func (w *Window) Slack() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gauge.Slack(time.Now())
}

// Carry calls move for one piece of size bytes after the other, until that fails. move returns when its piece has
// arrived. A piece has limit bytes at most. Carry calls [Moved] for each.
func (w *Window) Carry(ctx context.Context, size, limit int, move func(from, to int) error) error {
	w.count(+1)
	defer w.count(-1)
	for from := 0; from < size; {
		share, transfers := w.share()
		piece := min(share, limit, size-from)
		began := time.Now()
		if err := move(from, from+piece); err != nil {
			return err
		}
		w.adapt(piece*transfers, time.Since(began), piece == share)
		Moved(ctx, time.Since(began))
		from += piece
	}
	return nil
}

// count adds to the number of transfers. The first one after a pause of windowLasts resets the window.
func (w *Window) count(transfers int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.transfers == 0 && time.Since(w.usedAt) > windowLasts {
		w.size, w.fastest = minWindow, 0
	}
	w.transfers += transfers
}

// share returns how many bytes of the window each transfer gets, and how many transfers there are.
func (w *Window) share() (size, transfers int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(minPiece, w.size/w.transfers), w.transfers
}

// adapt resizes the window, so that a piece takes about queueTime longer than the fastest. About so many bytes were
// under way for the time took. isFull says that the window has limited them.
func (w *Window) adapt(bytes int, took time.Duration, isFull bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	took = max(took, 1)
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	factor := min(float64(w.fastest+queueTime)/float64(took), growth)
	size := int(min(max(float64(bytes)*factor, minWindow), maxWindow))
	if isFull || factor < 1 || size > w.size {
		w.size = size
	}
	w.usedAt = time.Now()
	w.gauge.Add(w.usedAt, took, true)
}
