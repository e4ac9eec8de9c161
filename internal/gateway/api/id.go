package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The names of the query parameters [Headers.Run] and [Headers.Fresh].
const (
	ParamRun   = "run"
	ParamFresh = "fresh"
)

// The codes of problems about an id that the client has chosen.
const (
	CodeRunID    = "run-id" // The same request may succeed without an id.
	CodeIDReused = "id-reused"
)

const (
	// MaxIDAge is how old an id of version 7 in the query may be. Its run may bypass the queue, and is listed at that time.
	//
	// Limit (gateway): Age of an id of version 7 in `run_id` or `?run=`: {}. The start gets 422.
	MaxIDAge = time.Hour
	// clockError is how far the clock of a client may be ahead.
	clockError = time.Minute
	// freshError is how far the time in a fresh id may be off, which includes the way of the request.
	freshError = 2 * time.Second
)

// refuseID returns a problem with [CodeRunID], after which the client may try again without an id.
func refuseID(format string, args ...any) *web.Problem {
	return web.Problemf(http.StatusUnprocessableEntity, CodeRunID, format, args...)
}

// parseRun returns the id that the client has chosen in the header or the query, or zero. It refuses an id from the query
// whose time is too far from now, or whose work is no run, as isRun says.
func (h *Headers) parseRun(isRun bool) (id identity.UUID, err error) {
	if h.ID != "" {
		return h.parseUsersID()
	}
	if h.Run == "" {
		return id, nil
	}
	err = id.UnmarshalText([]byte(h.Run))
	switch age := time.Since(identity.Born(id)).Round(time.Second); {
	case !isRun:
		return id, refuseID("only a run can have an id of your choice").WithHint("add X-Tandem-Queue: true, Prefer: respond-async or X-Tandem-Unattended")
	case err != nil || !isVersion7(id):
		return id, refuseID("run=%.40q is not a UUID that a run can have", h.Run).WithHint("make one for each run, or send any text as Idempotency-Key")
	case h.Fresh && age.Abs() > freshError:
		return id, refuseID("the time in the new id %v differs from the gateway's clock by %v", id, age.Abs()).WithHint("check both clocks, or leave out the id")
	case age < -clockError:
		return id, refuseID("the time in the id %v is %v ahead of the gateway's clock", id, -age).WithHint("check both clocks, or send an Idempotency-Key")
	case age > MaxIDAge:
		return id, refuseID("the id %v is %v old, and the limit is %v", id, age, MaxIDAge).
			WithHint("ask GET " + Path + "/ID whether an earlier request has started it; if the id is new, check your clock")
	}
	return id, nil
}

// promoteRun treats a UUID without a time in the query like one in the header X-Tandem-Run. Only the queue can place such
// a run among the others.
func (h *Headers) promoteRun() {
	if h.Run == "" || h.ID != "" {
		return
	}
	if id, err := queue.ParseID(h.Run); err == nil && !isVersion7(id) {
		h.ID, h.Run = h.Run, ""
	}
}

// parseUsersID returns the id in the header X-Tandem-Run. Its problems do not have [CodeRunID], because the client must
// not try again without the id.
func (h *Headers) parseUsersID() (identity.UUID, error) {
	id, err := queue.ParseID(h.ID)
	if h.Run != "" {
		err = errors.New("the parameter run gives an id, too; leave out one of the two")
	}
	return id, inHeader("X-Tandem-Run", h.ID, err)
}

// isVersion7 reports whether id has the version 7 and the variant bits of RFC 9562. Such an id begins with its time.
func isVersion7(id identity.UUID) bool { return id[6]>>4 == 7 && id[8]>>6 == 2 }

// CheckID returns an error unless the cluster can make sure that the chosen id of m starts only one run. It also refuses
// an id from a job. It checks only an id from the query, and none from the header X-Tandem-Run.
func (m *Mode) CheckID(ctx context.Context, n *cluster.Node) error {
	const useKey = "send an Idempotency-Key instead"
	if m.Run == (identity.UUID{}) || m.IsUsersID {
		return nil
	}
	if grant.Narrow(ctx) != nil { // An id would give it access to other runs of its owner.
		return refuseID("a job cannot choose the id of a run").WithHint(useKey + ", or " + grant.HintOwner)
	}
	if !m.Queue { // The dispatcher keeps ids unique, also those of runs that it does not queue.
		_, err := queue.ClientOf(n.Internal(door.Key{}).Journal()).Ask(ctx, queue.Ping{})
		if errors.Is(err, queue.ErrNoQueue) {
			return refuseID("these registrars keep no queue, so a run cannot have an id of your choice").WithHint(useKey)
		}
		if err != nil {
			return err
		}
	}
	born, client := identity.Born(m.Run), runs.Client{Node: n}
	if time.Since(born) < clockError {
		return nil
	}
	list, err := client.List(ctx, journal.RunQuery{Limit: 1})
	if err == nil && born.Before(list.Oldest) {
		_, err = client.Find(ctx, m.Run.String())
	}
	if errors.As(err, new(*runs.UnknownError)) {
		return refuseID("the id %v is older than the history, which may have lost its run", m.Run).WithHint("if the work may run twice, use a new id")
	}
	return err
}

// IDReused returns the problem for an id that something else has.
func IDReused() *web.Problem {
	return web.Problemf(http.StatusUnprocessableEntity, CodeIDReused, "the id of the run was used for another request").
		WithHint("use a new id, except to repeat the same request")
}

// Me returns the owner of the work that the client of ctx starts, also on a gateway without tokens.
func Me(ctx context.Context) string { return job.Owner(web.Caller(ctx)) }
