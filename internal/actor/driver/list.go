package driver

import "iter"

// A List is an intrusive linked list of sides. Each side has one pair of pointers for each [Sort], so the list
// allocates nothing. The zero value is an empty list of sort ByLink. The lock of its owner guards it.
type List struct {
	Sort  Sort // A side can be in only one list of each sort.
	first *Side
	size  int
}

// A Sort selects which of a side's pointer pairs a list uses.
type Sort uint8

// The sorts of lists.
const (
	ByLink  Sort = iota // The sides of a link.
	ByActor             // The tasks of an actor.
	numSorts
)

// neighbors are a side's position in a list.
type neighbors struct {
	prev, next *Side
	in         bool // The side is in the list. The pointers of a sole member are both nil.
}

// Len returns how many sides are in the list.
func (l *List) Len() int { return l.size }

// Add puts s at the beginning. s must not be in a list of this sort.
func (l *List) Add(s *Side) {
	s.in[l.Sort] = neighbors{next: l.first, in: true}
	if l.first != nil {
		l.first.in[l.Sort].prev = s
	}
	l.first = s
	l.size++
}

// Remove takes s out, and reports whether it was in.
func (l *List) Remove(s *Side) bool {
	at := s.in[l.Sort]
	if !at.in {
		return false
	}
	if at.prev == nil {
		l.first = at.next
	} else {
		at.prev.in[l.Sort].next = at.next
	}
	if at.next != nil {
		at.next.in[l.Sort].prev = at.prev
	}
	s.in[l.Sort] = neighbors{}
	l.size--
	return true
}

// All returns the sides in the list, the newest first. The list must not change meanwhile.
func (l *List) All() iter.Seq[*Side] {
	return func(yield func(*Side) bool) {
		for s := l.first; s != nil && yield(s); s = s.in[l.Sort].next {
		}
	}
}
