package failures

import (
	"cmp"
	"slices"
)

// No rule can tell by one message whether a word in it is a name. So, like the miners of log templates, a family looks at
// how many different words it sees in a slot. Unlike them, it never merges by similarity, which would join "connection
// refused" and "connection reset". And evidence only grows, so the order of the failures does not matter.

// A slot holds names once the weights of its different words add up to enough. That takes two words with two signs of a
// name, or three with one.
const enough = 6

var weights = [...]int{0, 2, 3} // By signs.

// manyWords is how many different words without a sign make a slot one of names, if the messages are otherwise equal.
const manyWords = 8

// A family has the groups whose keys differ only in the slots of their messages.
type family struct {
	names  slotSet            // The slots that are known to hold names.
	groups map[string]*member // By their other words.
}

// A member is a group while failures are added.
type member struct {
	Group
	key     key
	shape   shape   // That of key. Each slot has the most signs that any failure has had.
	varying slotSet // The slots in which the failures differ.
	message string  // That of all failures, unless isMixed.
	isMixed bool
	order   int // That of the first failure.
}

// add adds m, and reports whether it is a new group. If it would be, but there is no room, m is left out.
func (f *family) add(m *member, examples int, hasRoom bool) (isNew bool) {
	words := m.shape.words(f.names)
	if old := f.groups[words]; old != nil {
		old.absorb(m, examples)
		return false
	}
	if hasRoom {
		f.groups[words] = m
	}
	return hasRoom
}

// merge joins the groups that differ only in names.
func (f *family) merge(examples int) {
	for found := f.findNames(); found != 0; found = f.findNames() {
		f.names |= found
		old := f.groups
		f.groups = make(map[string]*member)
		for _, m := range old {
			f.add(m, examples, true)
		}
	}
}

// findNames returns further slots that hold names.
func (f *family) findNames() (found slotSet) {
	if len(f.groups) < 2 {
		return 0
	}
	for i := range maxSlots {
		if !f.names.has(i) && f.holdsNames(i) {
			found |= 1 << i
		}
	}
	for _, m := range f.groups {
		if found != 0 { // The length of a name decides where its message is cut.
			found |= m.shape.tail
		}
	}
	return found
}

func (f *family) holdsNames(i int) bool {
	weight, weightOf := 0, make(map[string]int)
	alike := make(map[string]int) // How many different words have the same other words.
	seen := make(map[[2]string]bool)
	for _, m := range f.groups {
		if i >= len(m.shape.slots) {
			return false
		}
		slot, others := m.shape.slots[i], m.shape.words(f.names|m.shape.tail|1<<i)
		more := max(0, weights[min(slot.signs, len(weights)-1)]-weightOf[slot.word])
		weight += more
		weightOf[slot.word] += more
		alike[others] += count(!seen[[2]string{others, slot.word}])
		seen[[2]string{others, slot.word}] = true
		if weight >= enough || alike[others] == manyWords {
			return true
		}
	}
	return false
}

// absorb adds the failures of other, which is of the same family, to m.
func (m *member) absorb(other *member, examples int) {
	m.varying |= other.varying
	for i, theirs := range other.shape.slots {
		ours := &m.shape.slots[i]
		ours.signs = max(ours.signs, theirs.signs)
		if ours.word != theirs.word {
			m.varying |= 1 << i
		}
	}
	m.isMixed = m.isMixed || other.isMixed || m.message != other.message
	m.order = min(m.order, other.order)
	m.addCounts(&other.Group)

	all := append(m.Runs, other.Runs...) //nolint:gocritic // It is filtered in place.
	slices.SortFunc(all, func(a, b FailedRun) int { return cmp.Compare(a.order, b.order) })
	m.Runs = all[:0]
	for _, f := range all {
		// Several attempts of a run are one example.
		if len(m.Runs) < examples && !slices.ContainsFunc(m.Runs, func(r FailedRun) bool { return r.ID == f.ID }) {
			m.Runs = append(m.Runs, f)
		}
	}
}
