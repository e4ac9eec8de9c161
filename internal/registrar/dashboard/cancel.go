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
	"github.com/tandem-actors/tandem/internal/job/runs"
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
	c.By, c.Only = web.Caller(web.For(r.Context(), strings.TrimSpace(c.By))), u.only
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
	case errors.Is(err, errNotOwn) && u.sees == "":
		return u.notYours()
	case errors.Is(err, errNotOwn), errors.Is(err, fault.ErrNotFound):
		return notFound("nothing that runs has this id").WithHint("it may have ended; its page says how")
	case errors.As(err, new(*web.Problem)), errors.As(err, new(*journal.AmbiguousError)):
		return err
	case errors.Is(err, fault.ErrUnreachable):
		return mayGoOn(err)
	default:
		return web.Problemf(http.StatusBadGateway, "not-canceled", "%v", err)
	}
	return nil
}

func mayGoOn(err error) *web.Problem {
	return web.Problemf(http.StatusServiceUnavailable, "in-doubt", "it may not have been canceled: %v", err).WithRetry(1)
}

// aim sets the target of c to what id stands for.
func (d *Dashboard) aim(ctx context.Context, c *Cancel, id string, u user) (err error) {
	if u.only == "" {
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
	if u.sees != "" && !parseID(id, new(identity.UUID)) {
		c.ID, err = d.wholeID(ctx, id, u)
	}
	return err
}

// wholeID returns the id of the run, the job or the batch of u that ends with digits. The work of others does not count, so
// it can neither hide that nor show up in an error.
func (d *Dashboard) wholeID(ctx context.Context, digits string, u user) (string, error) {
	if run, err := d.findRun(digits, u); !isNotFound(err) {
		return run.ID.String(), err
	}
	list, err := d.findJobs(ctx, u.sees, maxRuns)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, j := range list.Jobs {
		if j.ID != (identity.UUID{}) && endsWith(j.ID, digits) {
			ids = append(ids, j.ID.String())
		}
	}
	switch {
	case len(ids) == 1:
		return ids[0], nil
	case len(ids) > 1, list.More:
		return "", ambiguous(digits)
	case list.Doubt != "":
		return "", mayGoOn(errors.New(list.Doubt))
	}
	selected, err := d.findBatch(ctx, digits, u)
	if isNotFound(err) {
		err = fault.ErrNotFound
	}
	return selected.ID.String(), err
}
