// Package viewer decides what an HTTP client may see of a record: a run, a failed call, a batch, a schedule, an event or
// an explanation. Routes decide only which records a client may ask for.
//
// Each field of a record has one of three levels: status, reasons or content. fields.go lists the fields of the first
// two, and reasons.go says who sees a reason. Every other field is content, so a new field is hidden from other owners
// until somebody lists it.
//
// The gateway, the registrar's API and the dashboard pass each JSON document through [Filter] or [Show], wherever it has
// its records. A handler calls Show itself only if it writes its own response, or makes text from a record or searches
// it. Arguments, results, output and stack traces are stored apart from the record: ask [Viewer.Reads] before loading them.
package viewer

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A level says who sees a field.
type level int

const (
	status  level = iota // Ids, names, states, times and counts, for every client that gets the record.
	reasons              // An error, or why work waits or was canceled. It depends on the record.
	content              // For the owner and admins.
)

// A Viewer is a client with its rights. Viewers can be compared. The zero value sees only the status of work.
type Viewer struct {
	name     string // In its token. Empty on a server without tokens.
	readsOwn bool   // It sees the content of the work of name.
	others   level  // For all other work: status or content.
	// hasNoOwners says that the server has no tokens, so that the client cannot show which work is its own.
	hasNoOwners bool
}

// Of returns the viewer who sent the request of ctx. The request must have passed a [web.Guard].
func Of(ctx context.Context) Viewer {
	if web.Require(ctx, keys.Admin) == nil {
		return Viewer{others: content}
	}
	v := Viewer{name: web.Owner(ctx), hasNoOwners: web.LacksTokens(ctx)}
	v.readsOwn = web.RequireOwner(ctx, v.name, keys.Admin) == nil
	return v
}

// Reads reports whether v may read the arguments, results, output and errors of work started under the name by.
func (v Viewer) Reads(by string) bool { return v.levelFor(by) == content }

// ReadsAll reports whether v may read everything, including the errors of actors, which have no owner.
func (v Viewer) ReadsAll() bool { return v.others == content }

// Reader returns whose causes of failures v may read.
func (v Viewer) Reader() failures.Reader {
	if v.readsOwn {
		return failures.Reader{Owner: v.name}
	}
	return failures.Reader{All: v.ReadsAll()}
}

// levelFor returns how much v sees of work started under the name by.
func (v Viewer) levelFor(by string) level {
	if v.readsOwn && v.Is(by) {
		return content
	}
	return v.others
}

// Is reports whether name is that of v, or of somebody for whom v acts.
func (v Viewer) Is(name string) bool { return v.name != "" && journal.IsOwnedBy(name, v.name) }
