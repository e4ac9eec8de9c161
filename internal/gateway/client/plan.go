package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// QueueAs queues a run with an id that the user has chosen, which may have any age. The call may be repeated.
func (c *Client) QueueAs(ctx context.Context, actor string, id identity.UUID, spec job.Spec) (run journal.Run, err error) {
	r := c.queued(actor, spec)
	r.header.Set("X-Tandem-Run", id.String())
	err = c.call(ctx, r, &run)
	return run, err
}

// NewRun returns the request of [Client.QueueAs] for a gateway in this process. key is as in the header Idempotency-Key.
func NewRun(from runapi.Sender, actor string, id identity.UUID, key string, spec job.Spec) api.NewRun {
	roundDurations(&spec.Options)
	return api.NewRun{Sender: from, ID: id, Actor: actor, Spec: spec, Key: key, Body: bodyOf(&spec)}
}

// roundDurations takes a nanosecond from the few durations that seconds in a float cannot hold. The stored hash of an
// id or a key has those values.
func roundDurations(o *runopt.Options) {
	for _, d := range []*time.Duration{&o.RetryDelay, &o.Delay, &o.ExpiresIn} {
		if *d%time.Second != 0 {
			*d, _ = time.ParseDuration(seconds(d.Seconds()) + "s") // It is a number with a unit.
		}
	}
}

// addPlan adds the options of [job.Spec.Plan] to r.
func (r *request) addPlan(spec *job.Spec) {
	for _, name := range runopt.PlanNames {
		if text := spec.Text(name); text != "" {
			r.header.Set(api.HeaderOf(name), text)
		}
	}
	if spec.Unique != "" {
		r.header.Set("X-Tandem-Unique", url.PathEscape(spec.Unique))
	}
	if spec.AfterTree {
		r.header.Set("X-Tandem-After-Tree", spec.After.String())
	} else if spec.After != (identity.UUID{}) {
		r.addAfter(spec)
	}
	if spec.AfterAny {
		r.header.Set("X-Tandem-After-Any", "true")
	}
}

// maxHeaderIDs is how many ids fit into a header that proxies accept.
const maxHeaderIDs = 100

// addAfter adds the run, batch or list for which spec waits.
func (r *request) addAfter(spec *job.Spec) {
	var ids []string
	for _, id := range spec.AfterList {
		ids = append(ids, id.String())
	}
	if len(ids) <= maxHeaderIDs { // The id of the empty list needs no members.
		r.header.Set("X-Tandem-After", cmp.Or(strings.Join(ids, ","), spec.After.String()))
		return
	}
	r.header.Set("X-Tandem-After-Count", strconv.Itoa(len(ids)))
	r.body = append([]byte(strings.Join(ids, "\n")+"\n"), r.body...)
}

// Tree returns the state of a run and its descendants. It does not wait for their end.
func (c *Client) Tree(ctx context.Context, root identity.UUID) (runs.Tree, error) {
	var state struct{ Tree runs.Tree }
	r := stateRequest(root.String())
	r.query = url.Values{"tree": {"true"}}
	err := c.call(ctx, r, &state)
	return state.Tree, err
}

// RetryRun queues the job of an ended run again. isNew is false if an earlier request has done that.
func (c *Client) RetryRun(ctx context.Context, id identity.UUID, retry batches.Retry) (repeat journal.Run, isNew bool, err error) {
	r := request{method: http.MethodPost, path: "/v1/runs/" + id.String() + "/retry", header: http.Header{"Content-Type": {web.JSON}}}
	r.body = retryBody(retry)
	resp, _, err := c.send(ctx, r)
	if err != nil {
		return repeat, false, err
	}
	err = c.decode(ctx, resp, &repeat)
	return repeat, resp.Header.Get("Idempotency-Replayed") == "", err
}
