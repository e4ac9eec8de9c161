package observe

import (
	"cmp"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/telemetry"
)

const (
	// Limit (cluster): Names of actors in the names of a node's spans: {}, and {maxNumbered} that differ only in numbers.
	// Further actors are `_OTHER`, or have `#` for each number, but not kinds or the node's own pools.
	maxNames    = 1024
	maxNumbered = 128
	maxDeclared = 4 * maxNames // It bounds the table even if a program makes pools without end.
)

// A nameTable keeps the names of actors few, for spans. Nothing tells a name that a program has declared from one that it
// has generated, so the first ones stay as they are, for good. The zero value is ready, and is safe for concurrent use.
type nameTable struct {
	mu    sync.Mutex            // Guards the writes of state.
	state atomic.Pointer[names] // Calls only read it, so it is replaced as a whole.
}

type names struct {
	kept     map[string]bool
	families map[string]int // How many of kept have each result of withoutNumbers.
}

// short returns what stands for the actor with that name.
func (t *nameTable) short(name string) string {
	if actorname.IsEntity(name) {
		return actorname.Queue(name)
	}
	return t.bounded(name)
}

// bounded returns name, unless there are too many.
func (t *nameTable) bounded(name string) string {
	if short, ok := t.state.Load().find(name); ok {
		return short
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if short, ok := t.state.Load().find(name); ok {
		return short
	}
	t.add(name)
	return name
}

// declare keeps name as it is, however many others there are.
func (t *nameTable) declare(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.state.Load(); n == nil || !n.kept[name] && len(n.kept) < maxDeclared {
		t.add(name)
	}
}

// add keeps a new name. t.mu is held.
func (t *nameTable) add(name string) {
	old := cmp.Or(t.state.Load(), &names{map[string]bool{}, map[string]int{}})
	next := &names{maps.Clone(old.kept), maps.Clone(old.families)}
	next.kept[name] = true
	next.families[withoutNumbers(name)]++
	t.state.Store(next)
}

// find returns what stands for name, unless there is room to add it. n may be nil.
func (n *names) find(name string) (short string, ok bool) {
	if n == nil {
		return "", false
	}
	if n.kept[name] {
		return name, true
	}
	if family := withoutNumbers(name); n.families[family] >= maxNumbered {
		return family, true
	}
	return telemetry.Other, len(n.kept) >= maxNames
}

// withoutNumbers replaces each number and hex id in name by "#".
func withoutNumbers(name string) string {
	const hex = "0123456789abcdefABCDEF"
	const minHex = 8
	var b []byte
	for name != "" {
		// The hyphens of a UUID belong to it.
		n := len(name) - len(strings.TrimLeft(name, hex))
		if n == minHex && isUUID(name) {
			n = uuidLength
		}
		if n < minHex {
			n = len(name) - len(strings.TrimLeft(name, hex[:10]))
		}
		if n == 0 {
			b, name = append(b, name[0]), name[1:]
			continue
		}
		b, name = append(b, '#'), name[n:]
	}
	return string(b)
}

const uuidLength = 36

// isUUID reports whether text begins with a UUID.
func isUUID(text string) bool {
	if len(text) < uuidLength {
		return false
	}
	var id identity.UUID
	return id.UnmarshalText([]byte(text[:uuidLength])) == nil
}
