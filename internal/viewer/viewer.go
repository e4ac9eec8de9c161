// Package viewer decides what an HTTP client may see of a record: a run, a failed call, a batch, a schedule, an event or
// an explanation. Routes decide only which records a client may ask for.
//
// Each field of a record has one of three levels: status, messages or content. fields.go lists the fields of the first
// two. Every other field is content, so a new field is hidden from other owners until somebody lists it.
//
// The gateway, the registrar's API and the dashboard pass each JSON document through [Filter] or [Show], wherever it has
// its records. A handler calls Show itself only if it writes its own response, or makes text from a record or searches
// it. Arguments, results, output and stack traces are stored apart from the record: ask [Viewer.Reads] before loading them.
package viewer

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/journal"
)

// A level says how much of a record is shown. Each level includes those before it.
type level int

const (
	status   level = iota // Ids, names, states, times and counts.
	messages              // Error messages, reasons of cancels, and texts of progress.
	content               // Everything.
)

// A Viewer is a client with its rights. Viewers can be compared. The zero value sees only the status of work.
type Viewer struct {
	name     string // In its token. Empty on a server without tokens.
	readsOwn bool   // It sees the content of the work of name.
	others   level  // For all other work.
}

// Observer returns a viewer with only the scope observe. It is for events, which have no owner.
func Observer() Viewer { return Viewer{others: messages} }

// Of returns the viewer who sent the request of ctx. The request must have passed a [web.Guard].
func Of(ctx context.Context) Viewer {
	if web.Require(ctx, keys.Admin) == nil {
		return Viewer{others: content}
	}
	v := Viewer{name: web.Owner(ctx)}
	v.readsOwn = web.RequireOwner(ctx, v.name, keys.Admin) == nil
	if web.Require(ctx, keys.Observe) == nil {
		v.others = messages
	}
	return v
}

// Reads reports whether v may read the arguments, results, output and stack traces of work started under the name by.
func (v Viewer) Reads(by string) bool { return v.levelFor(by) == content }

// Reader returns whose causes of failures v may read.
func (v Viewer) Reader() failures.Reader {
	if v.readsOwn {
		return failures.Reader{Owner: v.name}
	}
	return failures.Reader{All: v.others == content}
}

// levelFor returns how much v sees of work started under the name by.
func (v Viewer) levelFor(by string) level {
	if v.readsOwn && v.is(by) {
		return content
	}
	return v.others
}

// is reports whether name is that of v, or of somebody for whom v acts.
func (v Viewer) is(name string) bool { return v.name != "" && journal.IsOwnedBy(name, v.name) }
