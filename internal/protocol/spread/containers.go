package spread

import "iter"

// A heap holds values of which the first, by the order O, is at hand. Any value can be removed, because each knows its
// position. Unlike container/heap, it needs no methods for each order and no type assertions. The zero heap is empty.
type heap[T any, O order[T]] struct{ all []*T }

// An order says how a heap sorts its values, and where they keep their position: an index from 1, or 0 for none.
type order[T any] interface {
	before(a, b *T) bool
	position(v *T) *int
}

func (h *heap[T, O]) len() int { return len(h.all) }

// first returns the first value, or nil.
func (h *heap[T, O]) first() *T {
	if len(h.all) == 0 {
		return nil
	}
	return h.all[0]
}

// firstBut returns the first value other than v, or nil.
func (h *heap[T, O]) firstBut(v *T) (first *T) {
	for _, other := range h.all[:min(3, len(h.all))] { // The second value is a child of the first.
		if other != v {
			first = earlier[T, O](first, other)
		}
	}
	return first
}

// earlier returns whichever of a and b comes first. Either may be nil.
func earlier[T any, O order[T]](a, b *T) *T {
	var o O
	if a == nil || b != nil && o.before(b, a) {
		return b
	}
	return a
}

func (h *heap[T, O]) add(v *T) {
	h.all = append(h.all, v)
	h.sift(len(h.all)-1, v)
}

// remove removes v, which must be in this heap or in none of its order.
func (h *heap[T, O]) remove(v *T) {
	var o O
	i, end := *o.position(v)-1, len(h.all)-1
	if i < 0 {
		return
	}
	last := h.all[end]
	*o.position(v) = 0
	h.all[end] = nil
	h.all = h.all[:end]
	if i < end {
		h.sift(i, last)
	}
}

// sift puts v at the index i, or as far above or below it as the order demands.
func (h *heap[T, O]) sift(i int, v *T) {
	var o O
	put := func(v *T) { h.all[i], *o.position(v) = v, i+1 }
	for ; i > 0 && o.before(v, h.all[(i-1)/2]); i = (i - 1) / 2 {
		put(h.all[(i-1)/2])
	}
	for child := 2*i + 1; child < len(h.all); i, child = child, 2*child+1 {
		if child+1 < len(h.all) && o.before(h.all[child+1], h.all[child]) {
			child++
		}
		if !o.before(h.all[child], v) {
			break
		}
		put(h.all[child])
	}
	put(v)
}

// A list is a linked list whose values contain their links, so that moving one allocates nothing. The zero list is
// empty.
type list[T any] struct {
	head *link[T] // The links form a circle.
	len  int
}

// A link is the part of a value by which it is in one list at a time, or in none.
type link[T any] struct {
	prev, next *link[T]
	list       *list[T]
	value      *T
}

// first returns the first value, or nil.
func (s *list[T]) first() *T {
	if s.head == nil {
		return nil
	}
	return s.head.value
}

// pushBack moves v, which contains l, to the end of s.
func (s *list[T]) pushBack(l *link[T], v *T) {
	l.remove()
	if s.head == nil {
		l.prev, s.head = l, l
	}
	*l = link[T]{prev: s.head.prev, next: s.head, list: s, value: v}
	l.prev.next, l.next.prev = l, l
	s.len++
}

// pushFront moves v, which contains l, to the start of s.
func (s *list[T]) pushFront(l *link[T], v *T) {
	s.pushBack(l, v)
	s.head = l
}

// remove takes l out of its list, if it is in one.
func (l *link[T]) remove() {
	s := l.list
	if s == nil {
		return
	}
	l.prev.next, l.next.prev = l.next, l.prev
	if s.len--; s.len == 0 {
		s.head = nil
	} else if s.head == l {
		s.head = l.next
	}
	*l = link[T]{}
}

// all yields the values in order. The loop may remove the present value, or move it to the end.
func (s *list[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for l, n := s.head, s.len; n > 0; n-- {
			next := l.next
			if !yield(l.value) {
				return
			}
			l = next
		}
	}
}
