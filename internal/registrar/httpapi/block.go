package httpapi

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	defaultWait = 5 * time.Minute
	// maxWait is the longest wait of a query for a change, before a jitter of up to a sixteenth is added.
	maxWait = 10 * time.Minute
)

// Blocking makes a query wait for a change.
type Blocking struct {
	Index indexParam `query:"index" doc:"Answer only when something that the query selects has changed since this index, or when the wait is over. An index from another run of the registrar is answered at once."`
	Wait  string     `query:"wait" maxLength:"32" doc:"How long to wait, like 30s. The default is 5m, and the maximum 10m. Up to a sixteenth is added at random."`
}

// timeout returns how long to wait, before jitter is added.
func (b Blocking) timeout() (time.Duration, error) {
	if b.Wait == "" {
		return defaultWait, nil
	}
	d, err := duration.Parse(b.Wait)
	if err != nil || d < 0 {
		return 0, huma.Error422UnprocessableEntity("validation failed", &huma.ErrorDetail{
			Message: "expected a duration like 500ms, 30s or 5m", Location: "query.wait", Value: b.Wait,
		})
	}
	return min(d, maxWait), nil
}

// wait blocks until the actors that q selects may have changed since b.Index, the wait times out, the client leaves, or
// the server stops. The index is the position in the feed of registry events that the client saw last. Without one,
// wait returns at once. It also does, and reports reset, if the index is from another registrar process.
func (s *Server) wait(ctx context.Context, q Query, b Blocking) (reset bool, err error) {
	timeout, err := b.timeout()
	if b.Index == "" || err != nil {
		return false, err
	}
	at := parseIndex(string(b.Index))
	if !s.feed.has(at) {
		return true, nil
	}
	select {
	case s.waitSlots <- struct{}{}:
		defer func() { <-s.waitSlots }()
	default:
		return false, tooMany("queries that wait", cap(s.waitSlots))
	}
	// The jitter keeps clients that asked together from asking again together.
	timer := time.NewTimer(timeout + jitter(timeout))
	defer timer.Stop()
	// Some events do not show whether the result changed. A hash of the result decides those cases.
	before := s.fingerprint(q)
	for {
		batch := s.feed.Since(at.n, maxBatch)
		// Events that the feed no longer has may have changed anything. A closed feed gets no more.
		if batch.Missed || batch.Closed || s.hasResultChanged(q, batch.Entries, &before) {
			return false, nil
		}
		if n := len(batch.Entries); n > 0 {
			at.n = batch.Entries[n-1].N
			continue
		}
		select {
		case <-batch.Changed:
		case <-timer.C:
			return false, nil
		case <-s.stopping:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// statusGone counts queries whose clients disconnected while they waited. HTTP has no status
// for that; this one is nginx's.
const statusGone = 499

// jitter returns a random duration below a sixteenth of d, so that clients that asked together do not ask again
// together.
func jitter(d time.Duration) time.Duration {
	// rand.N panics for zero.
	if d < 16 {
		return 0
	}
	return rand.N(d / 16)
}

// hasResultChanged reports whether events changed the result of q, a query that waits for a change.
//
// If q is simple, which means that it filters only by name and node, with the state up or all, a relevant event is
// proof enough. Otherwise the result is hashed again and compared with before, which is updated. The events begin at
// the client's last answer, so some may be older than before. The comparison cannot show their effect, so they count as
// a change.
func (s *Server) hasResultChanged(q Query, events []journal.Entry[discovery.Event], before *fingerprint) bool {
	unclear := false
	for i := range events {
		e := &events[i].Value
		if !s.mayAffect(q, e) {
			continue
		}
		// An event without an actor is about a whole node, and proves nothing about the actors of one name.
		isCertain := q.isSimple() && (e.Actor != nil || q.Name == "")
		if isCertain || e.Index <= before.events {
			return true
		}
		unclear = true
	}
	if !unclear {
		return false
	}
	old := before.sum
	*before = s.fingerprint(q)
	return before.sum != old
}

// mayAffect reports whether e may have changed what q selects.
func (s *Server) mayAffect(q Query, e *discovery.Event) bool {
	if e.Type == discovery.EventNodeUp || e.Type == discovery.EventNodeLeft || e.Type == discovery.EventNodeEvicted {
		return false // The node's actors have events of their own.
	}
	changesHealth := e.Type == discovery.EventNodeSuspect || e.Type == discovery.EventNodeRestored
	// The health of a node shows in the result only as the state of its actors.
	if changesHealth && !s.hasActors(e.Node, q.Name) {
		return false
	}
	if e.Actor == nil {
		q.Name = "" // A node's state affects all of its actors, whatever their names.
	}
	return q.concerns(e.Node, e.Actor)
}

// hasActors reports whether node has an actor of that name or, if name is empty, any.
func (s *Server) hasActors(node identity.NodeID, name string) bool {
	return len(s.cfg.Registrar.List(discovery.Query{Name: name, Node: node.UUID.String(), All: true})) > 0
}

// isSimple reports whether every event of an actor with the name and node of q changes what q selects.
func (q Query) isSimple() bool {
	selectsLive := q.State == "" || q.State == "up" || q.State == "all"
	return selectsLive && q.Endpoint == "" && q.Kind == ""
}

// A fingerprint is a hash of a query's result, used to detect changes.
type fingerprint struct {
	sum uint64
	// The registrar's event count after hashing. The sum may include these events, so it cannot show what they
	// changed.
	events uint64
}

var seed = maphash.MakeSeed()

// fingerprint hashes the actors that q selects now, so that a waiting query can tell whether an event of the registry
// changed its result. It returns zero if q has the state up or all and filters at most by node, because every relevant
// event is then a change.
func (s *Server) fingerprint(q Query) (f fingerprint) {
	if q.isSimple() && q.Name == "" {
		return f
	}
	type part struct {
		actor identity.UUID
		seq   uint64
		state discovery.State
	}
	// The count of events keeps selected from using an older snapshot. Seq is the position of an actor's registration
	// in the log of its node.
	for _, r := range s.selected(q, s.cfg.Registrar.Status().Events) {
		f.sum += maphash.Comparable(seed, part{r.Actor.UUID, r.Seq, r.State}) // A sum does not depend on the order.
	}
	// Count the events after hashing, so that the count covers all that the hash may reflect.
	f.events = s.cfg.Registrar.Status().Events
	return f
}

// tooMany returns the 503 error for a request that exceeds a concurrency limit.
func tooMany(what string, limit int) error {
	return web.Problemf(http.StatusServiceUnavailable, "busy", "there are already %d %s", limit, what).WithRetry(5)
}
