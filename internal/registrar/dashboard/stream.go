package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	// minPause is the shortest pause between two updates of a page.
	minPause = 100 * time.Millisecond
	// pauseFactor makes the pause longer if an update took long. Until the pause reaches maxPause, a stream
	// uses no more than a tenth of a core.
	pauseFactor = 10
	// maxPause is the longest pause. Even without events, a page learns when nodes were last heard.
	maxPause = time.Second
	// maxBatch is how many events are read at a time.
	maxBatch = 8192
)

// These are the types of messages to a page. Each message replaces the previous one of its type, except
// eventHappened.
const (
	eventHello    = "hello"    // carries a greeting; the page resets its state
	eventHealth   = "health"   // carries a health
	eventActors   = "actors"   // carries groups
	eventHappened = "happened" // carries a happened
	eventBye      = "bye"      // the registrar stops
)

// A greeting says what users of the page can do.
type greeting struct {
	Actions bool `json:"actions"`
}

// A message is one piece of news for a page.
type message struct {
	Type string `json:"type"`
	Data any    `json:"data"`
}

// A cursor says what a page has got. The page holds it, so the server keeps nothing between requests. The zero value
// stands for a page that has got nothing.
type cursor struct {
	source            uint64 // Identifies the dashboard. The other fields mean nothing to any other.
	journal, registry uint64 // The numbers of the last events.
	health, actors    uint64 // The hashes of the last messages of these types.
}

const cursorFormat = "%x-%x-%x-%x-%x"

func (c cursor) String() string {
	return fmt.Sprintf(cursorFormat, c.source, c.journal, c.registry, c.health, c.actors)
}

// parseCursor returns the zero cursor if text is not a cursor.
func parseCursor(text string) (c cursor) {
	if _, err := fmt.Sscanf(text, cursorFormat, &c.source, &c.journal, &c.registry, &c.health, &c.actors); err != nil {
		return cursor{}
	}
	return c
}

// poll answers at once with the messages that follow a cursor, and the cursor for the next request.
func (d *Dashboard) poll(w http.ResponseWriter, at cursor) {
	messages := d.advance(&at)
	w.Header().Set("Content-Type", web.JSON)
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(struct { // The page is gone if it fails.
		Cursor   string    `json:"cursor"`
		Messages []message `json:"messages"`
	}{at.String(), messages})
}

// stream sends the state of the cluster and then its changes, until the client disconnects or the registrar stops.
// After each update, it pauses in proportion to the update's cost, so that a stream uses only a small share of a core.
// It then waits for an event or the next tick. A request with the parameter after gets a single JSON answer instead.
func (d *Dashboard) stream(w http.ResponseWriter, r *http.Request) {
	if q := r.URL.Query(); q.Has("after") {
		d.poll(w, parseCursor(q.Get("after")))
		return
	}
	release, ok := d.cfg.Admit()
	if !ok {
		web.Problemf(http.StatusServiceUnavailable, "busy", "too many streams are open").WithRetry(5).Write(w)
		return
	}
	defer release()
	// The argument false selects server-sent events rather than JSON lines.
	out := web.NewStream(w, false)
	if r.Method == http.MethodHead {
		return
	}
	// The cursor tracks what the client has. It starts at zero, so the first update has the whole state.
	var at cursor
	beat := time.NewTicker(maxPause)
	defer beat.Stop()
	for {
		began := time.Now()
		if send(out, d.advance(&at)...) != nil { // The client is gone.
			return
		}
		select {
		case <-time.After(min(max(minPause, pauseFactor*time.Since(began)), maxPause)):
		case <-d.cfg.Stop:
			_ = send(out, message{eventBye, struct{}{}}) // The client may be gone.
			return
		case <-r.Context().Done():
			return
		}
		select {
		case <-awaitEvent(d.cfg.Journal, at.journal):
		case <-awaitEvent(d.cfg.Registry, at.registry):
		case <-beat.C:
		case <-d.cfg.Stop:
			// The next iteration sends a last update, and says goodbye.
		case <-r.Context().Done():
			return
		}
	}
}

// send writes messages to out, and flushes them together.
func send(out *web.Stream, messages ...message) error {
	for _, m := range messages {
		if err := out.Send(m.Type, "", m.Data); err != nil {
			return err
		}
	}
	return out.Flush()
}

// awaitEvent returns a channel that is closed once ring has an event after number at. If the ring is closed and has
// nothing more to report, the result is nil, which blocks forever in a select.
func awaitEvent[T any](ring *journal.Ring[T], at uint64) <-chan struct{} {
	n := ring.Since(at, 1)
	// Changed is set only if there is no such event yet.
	if n.Changed != nil && !n.Closed {
		return n.Changed
	}
	if n.Closed && len(n.Entries) == 0 && !n.Missed { // There will be no more.
		return nil
	}
	// Events are waiting, or were already evicted (Missed). The caller must act on either at once.
	return closedChan
}

// closedChan is a channel that is always closed.
var closedChan = func() <-chan struct{} { c := make(chan struct{}); close(c); return c }()

// advance returns the messages that a page at the cursor at lacks, and updates the cursor. Nodes and actors are sent
// only if their hashes changed. The page is told to start over if its cursor is from another registrar process, or if
// it missed events that are no longer kept.
func (d *Dashboard) advance(at *cursor) []message {
	messages := []message{}
	events, changed := d.cfg.Journal.Since(at.journal, maxBatch), d.cfg.Registry.Since(at.registry, maxBatch)
	view := d.encoder.encode(d.cfg.Look())
	var msg happened
	if at.source != view.source || events.Missed || changed.Missed {
		*at = cursor{source: view.source}
		messages = d.firstMessages(at)
	} else {
		msg = selectEvents(events.Entries)
		msg.Changes = nodeChanges(changed.Entries)
		at.journal, at.registry = lastNumber(events.Entries, at.journal), lastNumber(changed.Entries, at.registry)
	}
	if at.health != view.healthHash {
		messages = append(messages, message{eventHealth, view.health})
	}
	if at.actors != view.actorsHash {
		messages = append(messages, message{eventActors, view.actors})
	}
	at.health = view.healthHash
	at.actors = view.actorsHash
	if len(msg.Events)+len(msg.Changes) > 0 {
		messages = append(messages, message{eventHappened, msg})
	}
	return messages
}

// firstMessages returns the first messages for a new page: a greeting and past events. It moves
// the cursor at past these events.
func (d *Dashboard) firstMessages(at *cursor) []message {
	// The cursor has the sequence number of the last event from each of the two buffers. For an empty buffer, that
	// number must be taken before the read, or an event in between would be skipped.
	at.journal, at.registry = d.cfg.Journal.Last(), d.cfg.Registry.Last()
	past, changed := d.cfg.Journal.All(), d.cfg.Registry.All()
	at.journal, at.registry = lastNumber(past, at.journal), lastNumber(changed, at.registry)
	msg := selectEvents(past)
	msg.Changes = nodeChanges(changed)
	return []message{{eventHello, greeting{d.cfg.Cancel != nil}}, {eventHappened, msg}}
}

// lastNumber returns the number of the last entry, or otherwise if there is none.
func lastNumber[T any](entries []journal.Entry[T], otherwise uint64) uint64 {
	if len(entries) == 0 {
		return otherwise
	}
	return entries[len(entries)-1].N
}
