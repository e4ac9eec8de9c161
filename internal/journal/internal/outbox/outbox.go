// Package outbox holds what a node has to send until a receiver has confirmed it.
package outbox

import (
	"container/list"
	"context"
	"sync"

	"github.com/tandem-actors/tandem/identity"
)

// A Letter is a value that waits for its confirmation.
type Letter struct {
	ID      identity.UUID
	Version int // A letter replaces one with the same ID, unless that has a higher version.
	Size    int // In bytes.
	Value   any
}

// A Box holds letters, up to a size. Beyond that it drops the oldest. It is safe for concurrent use.
type Box struct {
	limit int
	wake  chan struct{}

	mu      sync.Mutex // Guards what follows.
	letters *list.List // Of *Letter, the oldest first.
	byID    map[identity.UUID]*list.Element
	size    int
	emptied chan struct{} // Closed when the last letter is confirmed. Nil while nobody waits for that.
}

// New returns an empty box for limit bytes.
func New(limit int) *Box {
	return &Box{limit: limit, wake: make(chan struct{}, 1), letters: list.New(), byID: make(map[identity.UUID]*list.Element)}
}

// Woken returns the channel on which the sender waits for letters.
func (b *Box) Woken() <-chan struct{} { return b.wake }

// Wake wakes the sender.
func (b *Box) Wake() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Add adds l, and wakes the sender.
func (b *Box) Add(l *Letter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.byID[l.ID]; old != nil {
		if old.Value.(*Letter).Version > l.Version {
			return
		}
		b.remove(old)
	}
	b.byID[l.ID], b.size = b.letters.PushBack(l), b.size+l.Size
	for b.size > b.limit {
		b.remove(b.letters.Front())
	}
	b.Wake()
}

// remove drops a letter. b.mu is held.
func (b *Box) remove(e *list.Element) {
	l := b.letters.Remove(e).(*Letter)
	delete(b.byID, l.ID)
	b.size -= l.Size
}

// Next returns the oldest letters: at most n, and size bytes unless the first has more. They stay in the box.
func (b *Box) Next(n, size int) (letters []*Letter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for e := b.letters.Front(); e != nil && len(letters) < n; e = e.Next() {
		l := e.Value.(*Letter)
		if size -= l.Size; size < 0 && len(letters) > 0 {
			break
		}
		letters = append(letters, l)
	}
	return letters
}

// Confirm drops letters, but not those that have replaced them meanwhile.
func (b *Box) Confirm(letters []*Letter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range letters {
		if e := b.byID[l.ID]; e != nil && e.Value == l {
			b.remove(e)
		}
	}
	if len(b.byID) == 0 && b.emptied != nil {
		close(b.emptied)
		b.emptied = nil
	}
}

// Get returns the letter with that id, or nil.
func (b *Box) Get(id identity.UUID) *Letter {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.byID[id]; e != nil {
		return e.Value.(*Letter)
	}
	return nil
}

// Await waits until the box is empty and returns zero, or until ctx is done and returns how many letters are left.
func (b *Box) Await(ctx context.Context) (left int) {
	b.mu.Lock()
	if len(b.byID) == 0 {
		b.mu.Unlock()
		return 0
	}
	if b.emptied == nil {
		b.emptied = make(chan struct{})
	}
	emptied := b.emptied
	b.mu.Unlock()
	select {
	case <-emptied:
		return 0
	case <-ctx.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		return len(b.byID)
	}
}
