package dashboard

import (
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/viewer"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of one message. Each class has its own, so that the others cannot crowd it out.
const (
	maxCancels = 400 // Events that belong to a cancel.
	maxOthers  = 200 // Events about links and processes.
	maxChanges = 100 // Changes of the registry.
)

// A happened is the message with new events of nodes and of the registry.
type happened struct {
	Events  []journal.Event   `json:"events,omitempty"`
	Changes []discovery.Event `json:"changes,omitempty"`
	Left    int               `json:"left,omitempty"` // How many events of cancels were left out.
}

// selectEvents returns the message with the newest events that the page shows, without the fields that need more than
// the permission "observe". Events of cancels, which have a Wave, are limited separately from those of lost links and
// processes, so that neither can crowd out the other. A Wave is the id that all events of one cancel share. Left counts
// the events of cancels that did not fit.
func selectEvents(entries []journal.Entry[journal.Event]) (msg happened) {
	cancels, others := 0, 0
	for i := range slices.Backward(entries) {
		switch e := &entries[i].Value; {
		case e.Wave != identity.UUID{} && cancels == maxCancels:
			msg.Left++
		case e.Wave != identity.UUID{}:
			cancels++
			msg.Events = append(msg.Events, *e)
		case (e.Kind == journal.LinkLost || e.Kind == journal.ProcessStep) && others < maxOthers:
			others++
			msg.Events = append(msg.Events, *e)
		}
	}
	slices.Reverse(msg.Events)
	return viewer.Show(viewer.Observer(), msg)
}

// nodeChanges returns the last maxChanges registry events that are about nodes. These are all events without an actor,
// except for resets, which only mark a gap in the stream.
func nodeChanges(events []journal.Entry[discovery.Event]) (selected []discovery.Event) {
	for i := range events {
		if e := events[i].Value; e.Actor == nil && e.Type != discovery.EventReset {
			selected = append(selected, e)
		}
	}
	return selected[max(len(selected)-maxChanges, 0):]
}
