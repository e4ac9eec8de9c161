package dashboard

import (
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of what a page gets.
const (
	maxBegin       = 400  // Past events, at the beginning.
	maxOpen        = 2000 // Running contexts that are remembered, so that the page also gets their end.
	maxNewContexts = 40   // New contexts in one message.
	maxNotable     = 200  // Other events in one message.
	maxChanges     = 100  // Changes of the registry in one message.
)

// A selection chooses the events that one page gets. A busy cluster opens more contexts than
// anyone can follow, so the page gets only some of them, but both events of each.
type selection struct {
	// sent and before hold the contexts whose opening was sent and whose end was not. When sent is full, it
	// replaces before. That forgets the oldest contexts, whose end may never become known.
	sent, before map[identity.UUID]bool
}

// opened records that the opening of a context is sent.
func (s *selection) opened(id identity.UUID) {
	if len(s.sent) >= maxOpen {
		s.sent, s.before = nil, s.sent
	}
	if s.sent == nil {
		s.sent = make(map[identity.UUID]bool)
	}
	s.sent[id] = true
}

// ended forgets a context, and reports whether its opening was sent.
func (s *selection) ended(id identity.UUID) bool {
	known := s.sent[id] || s.before[id]
	delete(s.sent, id)
	delete(s.before, id)
	return known
}

// begin resets the selection and returns the latest events, which a page shows first.
func (s *selection) begin(all []journal.Entry[journal.Event]) []journal.Event {
	s.sent, s.before = nil, nil
	var events []journal.Event
	for i := len(all) - 1; i >= 0 && len(events) < maxBegin; i-- {
		if e := all[i].Value; e.Kind != journal.ActorRegistered { // The registry shows it.
			events = append(events, e)
		}
	}
	slices.Reverse(events)
	for _, e := range events {
		switch e.Kind {
		case journal.ContextOpened:
			s.opened(e.Context)
		case journal.ContextEnded:
			s.ended(e.Context)
		default:
		}
	}
	return events
}

// next returns the new events that the page gets, and how many the limits left out.
func (s *selection) next(entries []journal.Entry[journal.Event]) (events []journal.Event, left int) {
	opened, notable, cancels := 0, 0, 0
	for i := range entries {
		e := &entries[i].Value
		switch {
		case e.Kind == journal.ContextOpened:
			if opened == maxNewContexts {
				left++
				continue
			}
			opened++
			s.opened(e.Context)
		// Its opening was sent, so its end is always sent.
		case e.Kind == journal.ContextEnded && s.ended(e.Context):
		case e.Kind == journal.ActorRegistered, e.Kind == journal.ContextEnded && e.Outcome == journal.OutcomeOK:
			continue // The registry shows it, or its opening was not sent.
		// Cancels have their own limit, so that other events cannot crowd them out.
		case e.Wave != (identity.UUID{}) && cancels < maxNotable:
			cancels++
		case notable == maxNotable:
			left++
			continue
		default:
			notable++
		}
		events = append(events, *e)
	}
	return events, left
}

// changes returns the newest of the events that are about nodes.
func changes(events []journal.Entry[discovery.Event]) (selected []discovery.Event) {
	for i := range events {
		if e := events[i].Value; e.Actor == nil && e.Type != discovery.EventReset {
			selected = append(selected, e)
		}
	}
	return selected[max(len(selected)-maxChanges, 0):]
}
