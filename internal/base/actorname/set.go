package actorname

import "strings"

// A Set limits a request to some actors. The zero value has all actors. It is a string, so that the messages and options
// that carry it stay comparable.
type Set string

// SetOf returns the set of the named actors, which is empty without names. "entity:KIND" stands for all keys of a kind.
func SetOf(names ...string) Set {
	var b strings.Builder
	for _, name := range names {
		b.WriteString("\n" + canonicalEntry(name)) // No name has a control character.
	}
	return Set(b.String() + "\n")
}

// Has reports whether s has the actor or the queue with that name.
func (s Set) Has(name string) bool {
	if s == "" {
		return true
	}
	name = canonicalEntry(name)
	for entry := range strings.SplitSeq(string(s), "\n") {
		if entry != "" && (entry == name || entry == Queue(name)) {
			return true
		}
	}
	return false
}

// canonicalEntry spells the name of an entity or of its queue as the registry does.
func canonicalEntry(name string) string {
	if !IsEntity(name) && strings.HasPrefix(name, entityPrefix) {
		return Queue(Canonical(name + ":"))
	}
	return Canonical(name)
}
