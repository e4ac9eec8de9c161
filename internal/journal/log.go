package journal

import (
	"log/slog"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// A logFormat describes the log record for one kind of event.
type logFormat struct {
	level   slog.Level
	message string
	attrs   []string // Keys of the attributes; see Event.attr.
}

// logFormats lists the kinds of events that are logged, because operators want to see them.
var logFormats = map[Kind]logFormat{
	// Log: Others can find the actor.
	ActorRegistered: {slog.LevelInfo, "actor registered", []string{"actor"}},
	// Log: `canceller` and `reason` say who canceled the actor and why. [`tandem explain`](who-stopped-it.md) tells
	// more.
	ActorCanceled: {slog.LevelInfo, "actor canceled", []string{"actor", "canceller", "reason", "via", "cancel"}},
	// Log: `canceller` and `reason` say who canceled the context and why.
	CancelReached: {slog.LevelInfo, "context canceled", []string{"actor", "endpoint", "canceller", "reason", "via", "context", "caller_id", "cancel"}},
	// Log: The caller has stopped waiting. Look at the log of `peer`.
	ContextAbandoned: {slog.LevelWarn, "canceled task did not end in time", []string{"peer", "endpoint", "context", "cancel"}},
	// Log: The node takes no new work.
	NodeDraining: {slog.LevelInfo, "node draining", []string{"reason", "contexts"}},
	// Log: The node in `peer` died or is cut off, and contexts with it have ended. Look at that node.
	LinkLost: {slog.LevelWarn, "link lost", []string{"peer", "reason", "contexts"}},
}

// Level returns the log level of e. If ok is false, e is not logged.
func (e *Event) Level() (level slog.Level, ok bool) {
	l, ok := logFormats[e.Kind]
	switch e.Kind {
	case CancelReached: // The opener gets an error with the same information.
		ok = !e.Opener
	case ContextAbandoned: // The node that runs the endpoint logs a stack trace instead.
		ok = e.Opener
	default:
	}
	if l.level == slog.LevelInfo && e.namesEntity() {
		return slog.LevelDebug, ok
	}
	return l.level, ok
}

// namesEntity reports whether the log record of e would name an entity. Entities come and go all the time, and their
// names have the keys of users.
func (e *Event) namesEntity() bool {
	return actorname.IsEntity(e.Actor.Name) || actorname.IsEntity(e.Canceller.Name) || actorname.IsEntity(e.Origin.Name)
}

// Log returns the log message for e. The attributes are fields of the event.
func (e *Event) Log() (message string, attrs []slog.Attr) {
	l := logFormats[e.Kind]
	for _, key := range l.attrs {
		attrs = append(attrs, e.attr(key))
	}
	return l.message, attrs
}

// attr returns the log attribute named key. An empty attribute is left out of the record.
func (e *Event) attr(key string) slog.Attr {
	canceller, reason := e.Asked()
	switch key {
	case "actor":
		return slog.String(key, e.Actor.Name)
	case "peer":
		return slog.String(key, e.Peer.String())
	case "endpoint":
		return slog.String(key, e.Endpoint)
	case "canceller":
		return slog.String(key, canceller.String())
	case "reason":
		return slog.String(key, reason)
	case "via":
		if e.Origin.IsZero() {
			return slog.Attr{}
		}
		return slog.String(key, e.Canceller.String())
	case "contexts":
		return slog.Int(key, e.Count)
	case "context":
		return id(key, e.Context)
	case "caller_id":
		return id(key, e.Peer.UUID)
	case "cancel":
		return id(key, e.Wave)
	}
	panic("BUG: no field " + key)
}

// id returns an attribute for an id, or an empty one that is left out if the id is zero.
func id(key string, id identity.UUID) slog.Attr {
	if id == (identity.UUID{}) {
		return slog.Attr{}
	}
	return slog.String(key, id.String())
}
