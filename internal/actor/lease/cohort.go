package lease

import (
	"slices"
	"time"
)

// A cohort is a made-up term that stands for held terms with the same grants. None of them runs out before it does.
//
// A holder has few cohorts, so it need not visit each term to renew it. With a million terms that would take seconds, in
// which no call or hook of an entity could begin.
type cohort struct {
	term
	size int
}

// join puts the held term t into a cohort, after a change of its grants.
func (h *holder) join(t *term) {
	until := h.extend(t)
	h.leave(t)
	// A cohort may have a longer lease from a smaller group, which t must not inherit.
	i := slices.IndexFunc(h.cohorts, func(c *cohort) bool {
		return c.until <= until && c.hasGrantsOf(t) && t.hasGrantsOf(&c.term)
	})
	if i < 0 {
		i, h.cohorts = len(h.cohorts), append(h.cohorts, &cohort{term: term{until: until, ballots: slices.Clone(t.ballots)}})
	}
	t.cohort = h.cohorts[i]
	t.cohort.size++
}

// leave takes t out of its cohort, if it has one.
func (h *holder) leave(t *term) {
	c := t.cohort
	if c == nil {
		return
	}
	t.cohort = nil
	c.size--
	if c.size == 0 {
		h.cohorts = slices.DeleteFunc(h.cohorts, func(other *cohort) bool { return other == c })
	}
}

// hasGrantsOf reports whether each grant that has the name of other also has that of t.
func (t *term) hasGrantsOf(other *term) bool {
	for _, b := range other.ballots {
		if b.granted != nil && !slices.ContainsFunc(t.ballots, func(own ballot) bool { return own.granted == b.granted }) {
			return false
		}
	}
	return true
}

// extendAll extends all held terms, and returns a time before which none of them runs out.
func (h *holder) extendAll() time.Duration {
	until := never
	for _, c := range h.cohorts {
		until = min(until, h.extend(&c.term))
	}
	return until
}
