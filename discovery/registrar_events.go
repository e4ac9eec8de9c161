package discovery

import (
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// An EventType says what happened.
type EventType string

// The types of events. To keep a list up to date, call [Registrar.Watch], then [Registrar.List], and apply the
// events to the list.
const (
	EventNodeUp            EventType = "node_up"            // an instance is seen for the first time
	EventNodeSuspect       EventType = "node_suspect"       // the node does not answer; its actors are hidden
	EventNodeRestored      EventType = "node_restored"      // a suspect or evicted node is up again
	EventNodeLeft          EventType = "node_left"          // the node announced its shutdown
	EventNodeEvicted       EventType = "node_evicted"       // the node was declared dead, with its actors
	EventActorRegistered   EventType = "actor_registered"   // also sent for each actor of an evicted node that returns
	EventActorDeregistered EventType = "actor_deregistered" // the actor ended
	EventActorCanceled     EventType = "actor_canceled"     // the actor ended because the Canceller asked
	EventActorEvicted      EventType = "actor_evicted"      // the actor's node was evicted

	// EventReset means that the watcher missed events, or that very many actors changed at once. List again.
	EventReset EventType = "reset"

	// eventNodeDraining is only for the watches of nodes. No [Watcher] gets it.
	eventNodeDraining EventType = "node_draining"
)

// An Event is one change in what one registrar knows. Indexes rise by one. They start at one
// whenever the registrar starts.
type Event struct {
	Index     uint64            `json:"index"`
	Time      time.Time         `json:"time"`
	Type      EventType         `json:"type"`
	Node      identity.NodeID   `json:"node"`
	Actor     *identity.ActorID `json:"actor,omitempty"`
	Reason    string            `json:"reason,omitempty"`
	Canceller string            `json:"canceller,omitempty"`

	registered int64  // when the actor registered, in Unix nanoseconds; not set with bulk
	isMinor    bool   // only the callers of this instance need to know (rule 19)
	bulk       bool   // this actor changed together with all others of its node
	evicted    uint64 // number of evicted actors that an EventReset stands for
	isSnapshot bool   // an EventReset stands for the changes of a snapshot, which no other event reports
}

// watcherBuffer is how many unread events a watcher may have before it gets a reset.
const watcherBuffer = 256

// A history numbers events and passes them to watchers. It does not store them.
type history struct {
	mu       sync.Mutex // guards all below
	last     uint64     // index of the last event
	evicted  uint64     // number of actors evicted so far
	watchers map[*Watcher]bool
	closed   bool
}

// A Watcher receives the events that happen after it was made. Close it when you are done.
type Watcher struct {
	history *history
	ch      chan Event // holds watcherBuffer events and one reset
	lagging bool       // the last event sent was a reset for overflow; guarded by history.mu
}

// Events returns the channel of events, always the same. It holds 256 of them. A reader that is
// further behind gets one [EventReset] in place of the events that it missed, and must list again.
// The channel is closed when the watcher or the registrar is.
func (w *Watcher) Events() <-chan Event { return w.ch }

// Close ends the watch. It may be called twice.
func (w *Watcher) Close() {
	w.history.mu.Lock()
	defer w.history.mu.Unlock()
	w.history.remove(w)
}

// watch adds a watcher of future events. If the history is closed, the channel of the watcher is closed, too.
func (h *history) watch() *Watcher {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &Watcher{history: h, ch: make(chan Event, watcherBuffer+1)}
	if h.closed {
		close(w.ch)
		return w
	}
	if h.watchers == nil {
		h.watchers = make(map[*Watcher]bool)
	}
	h.watchers[w] = true
	return w
}

// remove closes w, unless it is closed already. h.mu must be held.
func (h *history) remove(w *Watcher) {
	if h.watchers[w] {
		delete(h.watchers, w)
		close(w.ch)
	}
}

// add gives e the next index, passes it to all watchers, and returns it.
func (h *history) add(e Event) Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last++
	e.Index = h.last
	h.evicted += e.evicted // A reset may stand for many evicted actors.
	if e.Type == EventActorEvicted {
		h.evicted++
	}
	for w := range h.watchers {
		w.trySend(e)
	}
	return e
}

// trySend sends e to the watcher. If the buffer is full, it sends a reset instead, and drops further events until
// the reader has emptied the channel. trySend never blocks: it is the only sender, runs under the history's lock,
// and keeps room for the reset.
func (w *Watcher) trySend(e Event) {
	if w.lagging && len(w.ch) > 0 {
		return
	}
	if w.lagging = len(w.ch) >= watcherBuffer; w.lagging {
		e = Event{Index: e.Index, Time: e.Time, Type: EventReset}
	}
	w.ch <- e
}

// close closes the channels of all watchers, and of those that are added later.
func (h *history) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for w := range h.watchers {
		h.remove(w)
	}
}
