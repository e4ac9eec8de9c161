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
	// Further actors are `_OTHER`, or have `#` for each number.
	maxNames    = 1024
	maxNumbered = 16
)

// A nameTable keeps the names of actors few, for spans and labels. Nothing tells a name that a program has declared from
// one that it has generated, so a name stays as it is until there are too many like it. The zero value is ready, and is
// safe for concurrent use.
type nameTable struct {
	mu    sync.Mutex            // Guards the writes of state.
	state atomic.Pointer[names] // Calls only read it, so it is replaced as a whole.
}

type names struct {
	short    map[string]string // What stands for each known name.
	families map[string]int    // How many names have had each result of withoutNumbers.
}

// short returns what stands for the actor with that name.
func (t *nameTable) short(name string) string {
	if actorname.IsEntity(name) {
		return actorname.Queue(name)
	}
	if short, ok := t.state.Load().find(name); ok {
		return short
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	old := cmp.Or(t.state.Load(), &names{map[string]string{}, map[string]int{}})
	if short, ok := old.find(name); ok {
		return short
	}
	next := &names{maps.Clone(old.short), maps.Clone(old.families)}
	family, hasID := withoutNumbers(name)
	next.short[name] = name
	next.families[family]++
	if hasID || next.families[family] > maxNumbered {
		next.families[family] = maxNumbered + 1
		for member := range next.short {
			if other, _ := withoutNumbers(member); other == family {
				next.short[member] = family
			}
		}
	}
	t.state.Store(next)
	return next.short[name]
}

// find returns what stands for name, unless name must be added first. n may be nil.
func (n *names) find(name string) (short string, ok bool) {
	if n == nil {
		return "", false
	}
	if short, ok = n.short[name]; ok {
		return short, true
	}
	if family, _ := withoutNumbers(name); n.families[family] > maxNumbered {
		return family, true
	}
	return telemetry.Other, len(n.short) >= maxNames
}

// withoutNumbers replaces each number and hex id in name by "#". hasID reports an id that is so long that nobody
// types it into a declaration.
func withoutNumbers(name string) (family string, hasID bool) {
	const hex = "0123456789abcdefABCDEF"
	const minHex, minID = 8, 16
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
		hasID = hasID || n >= minID
	}
	return string(b), hasID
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
