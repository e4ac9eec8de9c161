package directory

import "sync"

// Limit (cluster): Changes that a registrar keeps for watches in Go: {}. A slower watch gets only the difference.
const maxChanges = 8192

// A Log has the latest changes of a registry. The zero value is ready, and keeps nothing until somebody has asked for a
// list. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex // Guards what follows.
	isUsed  bool
	first   uint64        // The index of changes[0].
	changes []Item        // Its elements never change, so readers need no copy.
	changed chan struct{} // The next change closes it. It is nil while nobody waits.
}

// Add appends a change. It does not block.
func (l *Log) Add(change Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isUsed {
		return
	}
	l.changes = append(l.changes, change)
	if len(l.changes) > maxChanges {
		l.changes = l.changes[1:]
		l.first++
	}
	l.wake()
}

// Reset stands for changes that are too many to add. All watches then list again.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first += uint64(len(l.changes)) + 1
	l.changes = nil
	l.wake()
}

// wake ends all waits for a change. l.mu is held.
func (l *Log) wake() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// end returns the index of the next change.
func (l *Log) end() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isUsed = true
	return l.first + uint64(len(l.changes))
}

// since returns the changes from an index on, and a channel that the next one closes. ok is false if some are missing.
func (l *Log) since(index uint64) (changes []Item, changed <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index < l.first || index-l.first > uint64(len(l.changes)) {
		return nil, nil, false
	}
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changes[index-l.first:], l.changed, true
}
