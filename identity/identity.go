// Package identity defines the names and ids of nodes and actors. Programs meet its types in errors, events
// and lookups, and can use it to validate a name before they register it.
//
// A node gets a new UUID each time it starts. That UUID identifies it everywhere, in subjects and as a key,
// so a message for an earlier instance of the node cannot reach a new one.
package identity

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"
)

// A UUID distinguishes one node, actor or context from every other, for all time. It is comparable
// and can be a map key.
type UUID = uuid.UUID

// last is the timestamp of the newest UUID, in units of 1/4096 ms since 1970.
var last atomic.Int64

// New returns a new UUID. Later ones of one process sort after earlier ones (RFC 9562, version 7,
// method 3), so logs and tables can be sorted by age. Every context has a UUID, so New neither
// locks nor allocates, unlike the library's function.
func New() (id UUID) {
	now := time.Now()
	ticks := now.UnixMilli()<<12 | int64(now.Nanosecond()%1e6)<<12/1e6
	for {
		old := last.Load()
		// Keep the timestamps rising, even if the clock stands still or goes back.
		if ticks <= old {
			ticks = old + 1
		}
		if last.CompareAndSwap(old, ticks) {
			break
		}
	}
	// The layout is 48 bits of milliseconds, the version 7, 12 bits of fraction, the variant, and 62 random
	// bits.
	binary.BigEndian.PutUint64(id[:], uint64(ticks>>12)<<16|0x7000|uint64(ticks&0xFFF))
	binary.BigEndian.PutUint64(id[8:], rand.Uint64()>>2|1<<63)
	return id
}

// Born returns when id was made by [New], by the clock of that process.
func Born(id UUID) time.Time {
	ms := int64(binary.BigEndian.Uint64(id[:8]) >> 16)
	part := int64(binary.BigEndian.Uint16(id[6:]) & 0xFFF) // The fraction, in units of 1/4096 ms.
	return time.UnixMilli(ms).Add(time.Duration(part * 1e6 >> 12))
}

// A NodeID identifies one instance of a node. A node that restarts keeps its name and gets a new UUID.
type NodeID struct {
	Name string `json:"name"`
	UUID UUID   `json:"uuid"`
}

// String returns the node's name.
func (n NodeID) String() string { return n.Name }

// An ActorID identifies one actor. Several actors of a cluster may have the same name, so only the UUID
// decides equality.
type ActorID struct {
	Name string `json:"name"`
	UUID UUID   `json:"uuid"`
	Node NodeID `json:"node"`
}

// Equal reports whether a and b are the same actor.
func (a ActorID) Equal(b ActorID) bool { return a.UUID == b.UUID }

// IsZero reports whether a is the zero ActorID.
func (a ActorID) IsZero() bool { return a.UUID == UUID{} }

// String returns name@node for people to read. It is not unique.
func (a ActorID) String() string {
	if a.IsZero() {
		return "nobody"
	}
	isNode := a.UUID == a.Node.UUID && a.Name == a.Node.Name // A node that cancels for a user has that user's name.
	if a.Node.Name == "" || isNode {
		return a.Name
	}
	return a.Name + "@" + a.Node.Name
}

// MaxName is the length in bytes of the longest allowed name.
//
// Limit (calls): Name of an actor or a node: {bytes}. The name is refused.
const MaxName = 255

// A NameError says why a text is not a valid name of a node, actor or endpoint.
type NameError struct {
	Name string
	Why  string
}

// Error quotes the name, so that invisible characters can be seen.
func (e *NameError) Error() string { return fmt.Sprintf("name %.64q %s", e.Name, e.Why) }

// DefaultRealm is used where no realm is given.
const DefaultRealm = "default"

// CheckRealm returns an error unless realm consists of 1 to 63 lower-case ASCII letters, digits and hyphens.
// Clusters in different realms can share a broker without receiving each other's messages.
func CheckRealm(realm string) error {
	if realm == "" || len(realm) > 63 {
		return fmt.Errorf("realm %.64q is %d bytes long, want 1 to 63", realm, len(realm))
	}
	for _, r := range realm {
		isLetter, isDigit := 'a' <= r && r <= 'z', '0' <= r && r <= '9'
		if !isLetter && !isDigit && r != '-' {
			return fmt.Errorf("realm %q contains %q, want only a-z, 0-9 and hyphens", realm, r)
		}
	}
	return nil
}

// CheckName returns a [*NameError] unless name is 1 to [MaxName] bytes of printable UTF-8 without a space at
// either end. Names never become parts of subjects, paths or commands, so nothing else needs escaping.
func CheckName(name string) error {
	switch {
	case name == "":
		return &NameError{name, "is empty"}
	case len(name) > MaxName:
		return &NameError{name, fmt.Sprintf("is %d bytes long, more than %d", len(name), MaxName)}
	case !utf8.ValidString(name):
		return &NameError{name, "is not valid UTF-8"}
	case name[0] == ' ' || name[len(name)-1] == ' ':
		return &NameError{name, "begins or ends with a space"}
	}
	for _, r := range name {
		if !unicode.IsPrint(r) {
			return &NameError{name, fmt.Sprintf("contains %U", r)}
		}
	}
	return nil
}

// CheckNewName returns a [*NameError] unless a name that is being assigned passes [CheckName]. Such a name also needs a
// visible character. CheckName does not require one, so that stored runs and schedules with such names can still be
// found and canceled.
func CheckNewName(name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if !strings.ContainsFunc(name, isVisible) {
		return &NameError{name, fmt.Sprintf("has only invisible characters, like %U", []rune(name)[0])}
	}
	return nil
}

// isVisible reports whether printing r leaves a visible mark. Some printable characters are only fillers, or
// only modify their neighbors.
func isVisible(r rune) bool {
	const blank = '\u2800' // Braille without a dot.
	return r != ' ' && r != blank && !unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}
