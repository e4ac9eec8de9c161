package dashboard

import (
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Limits of one message. Each class has its own, so that the others cannot crowd it out.
const (
	maxLosses  = 200 // Events about links and processes.
	maxChanges = 100 // Changes of the registry.
)

// A happened is the message with new events of nodes and of the registry.
type happened struct {
	Events  []journal.Event   `json:"events,omitempty"`
	Changes []discovery.Event `json:"changes,omitempty"`
}

// selectEvents returns the message with the newest events of lost links and ended processes, with only their
// status, because all users share the message.
func selectEvents(entries []journal.Entry[journal.Event]) (msg happened) {
	for i := range slices.Backward(entries) {
		if e := &entries[i].Value; (e.Kind == journal.LinkLost || e.Kind == journal.ProcessStep) && len(msg.Events) < maxLosses {
			msg.Events = append(msg.Events, *e)
		}
	}
	slices.Reverse(msg.Events)
	return viewer.Show(viewer.Viewer{}, msg)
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
