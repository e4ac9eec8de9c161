package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// Limits of an action.
const (
	maxBody    = 64 << 10
	maxReason  = 1 << 10
	endTimeout = 8 * time.Second  // How long a cancel waits for the end of a run.
	maxAction  = 40 * time.Second // For a cancel of many runs. With endTimeout, it is below what proxies allow.
	longAction = 30 * time.Minute // For repeating a batch, and for saving a log.
)

// A cancelForm is the body of a request to cancel something.
type cancelForm struct {
	All    bool   `json:"all"`
	Tree   bool   `json:"tree"`
	Chain  bool   `json:"chain"`
	Kill   bool   `json:"kill"`
	Reason string `json:"reason"`
	By     string `json:"by"` // The name that the user claims, if any.
}

// readBody decodes the body of r into to. An empty body changes nothing.
func readBody(r *http.Request, to any) error {
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxBody)).Decode(to); err != nil && !errors.Is(err, io.EOF) {
		return web.Problemf(http.StatusBadRequest, "body", "the request cannot be read: %v", err)
	}
	return nil
}

// parse checks f, and returns a cancel with the name and the rights of u. It has no target yet.
func (f *cancelForm) parse(r *http.Request, u user) (lookup.Cancel, error) {
	c := lookup.Cancel{All: f.All, Tree: f.Tree, Chain: f.Chain, Kill: f.Kill, Reason: strings.TrimSpace(f.Reason), Rights: u}
	if c.Reason == "" || len(c.Reason) > maxReason {
		return c, invalid("a reason of 1 to %d bytes is needed; everyone who is affected gets it", maxReason)
	}
	// The canceller is the token's owner, followed by the unverified name from the form, if any.
	c.By = web.Caller(web.For(r.Context(), strings.TrimSpace(f.By)))
	if err := identity.CheckName(c.By); err != nil {
		return c, invalid("your name: %v", err)
	}
	return c, nil
}

// readCancel returns the cancel in the body of r.
func readCancel(r *http.Request, u user) (lookup.Cancel, error) {
	var form cancelForm
	if err := readBody(r, &form); err != nil {
		return lookup.Cancel{}, err
	}
	return form.parse(r, u)
}

// beginAction returns the context for a request that changes something. The context does not end when the browser
// disconnects. done releases it and clears the cached answers, so that pages show the change at once.
func (d *Dashboard) beginAction(timeout time.Duration) (ctx context.Context, done func()) {
	ctx, stop := context.WithTimeout(d.lifetime, timeout)
	return ctx, func() {
		stop()
		d.listCache.invalidate()
		d.logCache.invalidate()
	}
}

// inTraceOf returns ctx with the trace of r, which a proxy or a script may have sent.
func inTraceOf(ctx context.Context, r *http.Request) context.Context {
	return telemetry.Extract(ctx, telemetry.Inject(r.Context()))
}

// cancel cancels the actor, job or run in the path. It answers 204 if the work ended, and 202 if it is still cleaning
// up. If descendants of the work continue, the body has their number, and 200 replaces 204.
func (d *Dashboard) cancel(w http.ResponseWriter, r *http.Request, u user) error {
	c, err := readCancel(r, u)
	if err != nil {
		return err
	}
	// The cancel goes on for up to maxAction, even if the browser disconnects.
	ctx, done := d.beginAction(maxAction)
	defer done()
	ctx = inTraceOf(ctx, r)
	survivors := 0
	if err = d.setTarget(ctx, &c, r.PathValue("id"), u); err == nil {
		survivors, err = d.cfg.Cancel(ctx, c)
	}
	switch {
	case survivors > 0:
		w.Header().Set("Content-Type", web.JSON)
		if errors.Is(err, lookup.ErrEnding) {
			w.WriteHeader(http.StatusAccepted)
		}
		_ = json.NewEncoder(w).Encode(map[string]int{"go_on": survivors}) // The browser is gone if it fails.
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, lookup.ErrEnding):
		w.WriteHeader(http.StatusAccepted)
	case errors.Is(err, fault.ErrNotFound):
		// err is replaced, because its text may describe work that u is not allowed to see.
		return lookup.DashboardCancel.Problem(lookup.ErrNotRunning)
	case errors.Is(err, fault.ErrUnreachable):
		// The cancel may or may not have arrived.
		return uncertainCancel(err)
	default:
		return lookup.DashboardCancel.Problem(err)
	}
	return nil
}

// uncertainCancel returns the problem for a cancel whose outcome is unknown, whatever err matches.
func uncertainCancel(err error) *web.Problem {
	return lookup.DashboardCancel.Problem(uncertain.Because("it may not have been canceled: " + err.Error()))
}

// setTarget sets the target of c to the actor or the work that id names. Only users who may cancel everyone's work can
// target an actor. For a user who sees only one owner's work, the last digits of an id are expanded within that work,
// so that others' ids can neither match nor appear in an error.
func (d *Dashboard) setTarget(ctx context.Context, c *lookup.Cancel, id string, u user) error {
	// An empty Only means that u may cancel everyone's work.
	if u.Only == "" {
		for _, a := range d.cfg.Look().Actors {
			if a.Actor.UUID.String() == id {
				c.Actor = a.Actor
				return nil
			}
		}
	}
	if !journal.IsID(id) {
		return notFound("%.40q is not an id", id)
	}
	c.ID = id
	// No expansion is needed if u sees all owners (Sees is empty), or if the id is complete.
	if u.Sees == "" || lookup.ParseID(id, new(identity.UUID)) {
		return nil
	}
	whole, err := d.resolverFor(u).WholeID(ctx, id, func() (listing.List, error) { return d.findJobs(ctx, u.Sees, maxRuns) })
	c.ID = whole.String()
	return err
}
