package dashboard

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// maxChanges limits the changes of the registry in one message.
const maxChanges = 100

// A quota says how many events one message may have. Each class has its own limit, so that the others cannot crowd
// it out.
type quota struct {
	contexts int // Contexts that begin, and have not failed. Their ends are included.
	ends     int // Good ends of contexts that began before the message, and refusals.
	failures int
	cancels  int // Events that belong to a cancel.
	others   int
}

// The quotas of a page's first message, and of each later one.
var (
	firstQuota = quota{contexts: 200, ends: 200, failures: 500, cancels: 400, others: 200}
	nextQuota  = quota{contexts: 100, ends: 200, failures: 200, cancels: 200, others: 200}
)

// A happened is the message with new events of nodes and of the registry.
type happened struct {
	Events  []journal.Event   `json:"events,omitempty"`
	Changes []discovery.Event `json:"changes,omitempty"`
	Left    int               `json:"left,omitempty"`   // How many events were left out.
	Failed  int               `json:"failed,omitempty"` // How many of those are known to be failures.
	Until   time.Time         `json:"until,omitzero"`   // The time of the newest of those failures.
}

// choose returns the newest entries that fit into q, and counts the rest. A busy cluster opens more contexts than
// anyone can follow. If entries has both events of a context, the page never gets the opening without the end.
func choose(entries []journal.Entry[journal.Event], q quota) (msg happened) {
	began := make(map[identity.UUID]bool)
	for i := range entries {
		if e := &entries[i].Value; e.Kind == journal.ContextOpened {
			began[e.Context] = true
		}
	}
	hasEnd := make(map[identity.UUID]bool) // For each context that has ended, whether the page gets the end.
	for i := len(entries) - 1; i >= 0; i-- {
		e := &entries[i].Value
		if e.Kind == journal.ActorRegistered { // The registry shows it.
			continue
		}
		room := q.of(e, began[e.Context])
		isChosen, isDecided := hasEnd[e.Context]
		if e.Kind != journal.ContextOpened || !isDecided {
			isChosen = *room > 0
			*room--
		}
		if e.Kind == journal.ContextEnded && !e.Opener {
			hasEnd[e.Context] = isChosen
		}
		if isChosen {
			msg.Events = append(msg.Events, *e)
			continue
		}
		msg.Left++
		if room == &q.failures {
			msg.Failed++
			if e.Time.After(msg.Until) {
				msg.Until = e.Time
			}
		}
	}
	slices.Reverse(msg.Events)
	return msg
}

// of returns the limit that applies to e. began says whether its context began within the message.
func (q *quota) of(e *journal.Event, began bool) *int {
	isEnd := e.Kind == journal.ContextEnded
	switch {
	case e.Kind == journal.ContextOpened, isEnd && e.Outcome == journal.OutcomeOK && began:
		return &q.contexts
	case isEnd && (e.Outcome == journal.OutcomeOK || e.Outcome == telemetry.OutcomeRefused):
		return &q.ends
	case e.Wave != identity.UUID{}:
		return &q.cancels
	case isEnd:
		return &q.failures
	default:
		return &q.others
	}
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
