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
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of an action.
const (
	maxBody    = 64 << 10
	maxReason  = 1 << 10
	endTimeout = 8 * time.Second  // How long a cancel waits for the end of a run.
	maxAction  = 40 * time.Second // For a cancel of many runs. With endTimeout, it is below what proxies allow.
	longAction = 30 * time.Minute // For repeating a batch, and for saving a log.
)

// ErrEnding is the result of a cancel that has succeeded, but whose work takes long to end.
var ErrEnding = errors.New("it is canceled, but has not ended yet")

// errNotOwn is the result of a cancel whose target is not the work of [Cancel.Only].
var errNotOwn = errors.New("it is the work of another owner")

// A Cancel says what to cancel, and why. The target comes from the URL path, and the rest from the body.
type Cancel struct {
	Actor  identity.ActorID `json:"-"`
	ID     string           `json:"-"`    // Without Actor: the ID of running work, such as one context.
	Owner  string           `json:"-"`    // Without Actor and ID: all work of this owner.
	Only   string           `json:"-"`    // With ID: if not empty, only the work of this owner may be canceled.
	All    bool             `json:"all"`  // Cancel all actors with Actor's name.
	Tree   bool             `json:"tree"` // With ID: also cancel its descendants.
	Kill   bool             `json:"kill"` // Give the work no time to clean up.
	Reason string           `json:"reason"`
	// The canceller; see [web.Caller]. The page sends only the user's claimed name, if any.
	By string `json:"by"`
	// Viewer decides what an error may say about work that had ended before.
	Viewer viewer.Viewer `json:"-"`
}

// Order returns the order with which c cancels the work with that id.
func (c *Cancel) Order(id string) runs.Order {
	return runs.Order{ID: id, Tree: c.Tree, Reason: c.Reason, Owner: c.Only, May: func(name string) error {
		if c.Only != "" && !journal.IsOwnedBy(name, c.Only) {
			return errNotOwn
		}
		return nil
	}}
}

// readBody decodes the body of r into to. An empty body changes nothing.
func readBody(r *http.Request, to any) error {
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxBody)).Decode(to); err != nil && !errors.Is(err, io.EOF) {
		return web.Problemf(http.StatusBadRequest, "body", "the request cannot be read: %v", err)
	}
	return nil
}

// complete checks what the page has sent, and adds the name and the rights of u.
func (c *Cancel) complete(r *http.Request, u user) error {
	if c.Reason = strings.TrimSpace(c.Reason); c.Reason == "" || len(c.Reason) > maxReason {
		return invalid("a reason of 1 to %d bytes is needed; everyone who is affected gets it", maxReason)
	}
	c.By, c.Only = web.Caller(web.For(r.Context(), strings.TrimSpace(c.By))), u.Only
	if err := identity.CheckName(c.By); err != nil {
		return invalid("your name: %v", err)
	}
	return nil
}

// readCancel returns the cancel in the body of r.
func readCancel(r *http.Request, u user) (c Cancel, err error) {
	if err = readBody(r, &c); err == nil {
		err = c.complete(r, u)
	}
	return c, err
}

// act returns the context of an action, which goes on if its browser leaves. After done, pages see the result.
func (d *Dashboard) act(timeout time.Duration) (ctx context.Context, done func()) {
	ctx, stop := context.WithTimeout(d.life, timeout)
	return ctx, func() {
		stop()
		d.lists.forget()
		d.logs.forget()
	}
}

// cancel cancels an actor, a job or a run.
func (d *Dashboard) cancel(w http.ResponseWriter, r *http.Request, u user) error {
	c, err := readCancel(r, u)
	if err != nil {
		return err
	}
	ctx, done := d.act(maxAction)
	defer done()
	goOn := 0
	if err = d.aim(ctx, &c, r.PathValue("id"), u); err == nil {
		goOn, err = d.cfg.Cancel(ctx, c)
	}
	switch {
	case goOn > 0:
		w.Header().Set("Content-Type", web.JSON)
		if errors.Is(err, ErrEnding) {
			w.WriteHeader(http.StatusAccepted)
		}
		_ = json.NewEncoder(w).Encode(map[string]int{"go_on": goOn}) // The browser is gone if it fails.
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, ErrEnding):
		w.WriteHeader(http.StatusAccepted)
	case errors.Is(err, errNotOwn) && u.Sees == "":
		return &lookup.NotOwnError{Owner: u.Only}
	case errors.Is(err, errNotOwn), errors.Is(err, fault.ErrNotFound):
		return lookup.DashboardCancel.Problem(lookup.ErrNotRunning) // The text of err may describe the work.
	case errors.Is(err, fault.ErrUnreachable):
		return mayGoOn(err)
	default:
		return lookup.DashboardCancel.Problem(err)
	}
	return nil
}

// mayGoOn returns the problem for a cancel whose outcome is unknown, whatever err matches.
func mayGoOn(err error) *web.Problem {
	return lookup.DashboardCancel.Problem(uncertain.Because("it may not have been canceled: " + err.Error()))
}

// aim sets the target of c to what id stands for.
func (d *Dashboard) aim(ctx context.Context, c *Cancel, id string, u user) error {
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
	if u.Sees == "" || lookup.ParseID(id, new(identity.UUID)) {
		return nil
	}
	whole, err := d.resolve(u).WholeID(ctx, id, func() (listing.List, error) { return d.findJobs(ctx, u.Sees, maxRuns) })
	c.ID = whole.String()
	return err
}
