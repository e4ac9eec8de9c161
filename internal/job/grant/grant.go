// Package grant lets the job of a pool call other actors in the name of its caller, for as long as it runs.
//
// A pool with the setting calls gives each job a random token, and tells its processes the address of the node's
// gateway for jobs. That gateway finds the [Grant] of a token in the node's [Table]. A token never leaves its node, and
// means nothing to any other gateway.
//
// It also ends with its [Origin], the token of the client that has started the job. A [Checker] finds that out.
package grant

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// The variables that the processes of a pool get.
const (
	EnvGateway = "TANDEM_JOB_GATEWAY" // The URL of the gateway for jobs.
	EnvToken   = "TANDEM_JOB_TOKEN"   // The token, if the process runs only one job.

	// EnvNoLogin says that the process has a login only if its own code names one.
	EnvNoLogin = "TANDEM_JOB_NO_LOGIN"
	// EnvNoUse says that the flag --use may come from the job's caller.
	EnvNoUse = "TANDEM_JOB_NO_USE"
)

// MaxRuns is how many runs one job may start. Its grant remembers each of them.
//
// Limit (runs): Runs that one job starts, unless it works for its app's owner: {}. Status 403.
const MaxRuns = 100_000

// These are the reasons for which the open requests of a job are canceled.
var (
	errEnded  = errors.New("the job that has sent the request has ended")
	ErrFailed = errors.New("the job that has sent the request has failed")
)

// A Grant says what one job may do. Its exported fields must not change after [Table.Issue]. Its methods are for grants
// that [Table.Find] has returned, and are safe for concurrent use.
type Grant struct {
	Job     identity.UUID    // The id of the job's context.
	Lineage journal.Lineage  // The ancestors of the runs that it starts.
	Pool    identity.ActorID // The actor that runs the job.
	Caller  string           // The name under which the job acts.
	Origin  string           // The text of its [Origin], or "".
	Calls   []string         // The actors that it may call.
	Waiter  lend.Waiter      // It records what the job waits for.
	// IsOwner says that the job works for the owner which its pool names. It may then do to Calls all that a token of
	// that owner with the scope call may, and its Origin is only a proof.
	IsOwner bool
	// Awaited is the work whose results the job may read, or nil.
	Awaited *attempt.Awaited

	table *Table
	token string

	// The table's mu guards what follows. Most jobs call nothing, so these are made on first use.
	life            context.Context // Done when the job has ended.
	end             context.CancelCauseFunc
	runs            map[identity.UUID]bool // True for those that it has polled.
	startedByOthers map[identity.UUID]bool // Those of runs that others have started.
}

// Life returns a context that is done when the job has ended. Its cause is then a [*cluster.Canceled] that says so.
func (g *Grant) Life() context.Context { return g.life }

// Revoke invalidates the token of g when its job ends, and cancels the job's open requests; hasFailed selects the
// cause. A grant that was never issued has no token, and one whose token was never used has no requests.
func (g *Grant) Revoke(hasFailed bool) {
	t := g.table
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byToken, g.token)
	if g.end == nil {
		return
	}
	why := errEnded
	if hasFailed {
		why = ErrFailed
	}
	// The job's pool appears as the canceller, and Wave is the id of this cancel.
	g.end(&cluster.Canceled{Canceller: g.Pool, Cause: why, Wave: identity.New()})
}

// AddRun records that the job has started a run, or may have.
func (g *Grant) AddRun(id identity.UUID) {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	g.add(id)
}

// AddShared lets the job read the run id, which it got in place of a new run because it tried to start a duplicate.
// Somebody else started that run, so the job may only read it. If the run is recorded already, the job keeps the rights
// that it has.
func (g *Grant) AddShared(id identity.UUID) {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	if _, ok := g.runs[id]; !ok {
		g.add(id)
		g.startedByOthers[id] = true
	}
}

// add records that the job may access the run id. The value false means that the job has not polled the run yet. The
// maps are made on first use, because most jobs start no run. The table's mu is held.
func (g *Grant) add(id identity.UUID) {
	if g.runs == nil {
		g.runs = make(map[identity.UUID]bool)
		g.startedByOthers = make(map[identity.UUID]bool)
	}
	if !g.IsOwner || len(g.runs) < MaxRuns { // The job of an owner needs no record for its rights.
		g.runs[id] = false
	}
}

// IsShared reports whether somebody else has started the run id. A job with narrow rights may then only read it.
func (g *Grant) IsShared(id identity.UUID) bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.startedByOthers[id]
}

// NotePoll records that the job asked for the state of the run id, and reports whether it did so before. Repeated polls
// count as waiting for the run. Runs that the job has no access to are not recorded.
func (g *Grant) NotePoll(id identity.UUID) (isRepeat bool) {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	if _, ok := g.runs[id]; !ok && g.IsOwner { // It may poll runs that it has not started.
		if len(g.runs) >= MaxRuns {
			return true
		}
		g.add(id)
		g.startedByOthers[id] = true
	}
	isRepeat, ok := g.runs[id]
	if ok {
		g.runs[id] = true
	}
	return isRepeat
}

// HasRun reports whether the job may access the run id, because the job started that run or got it in place of a
// duplicate that it tried to start.
func (g *Grant) HasRun(id identity.UUID) bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	_, ok := g.runs[id]
	return ok
}

// minDigits is how many of its last digits name a run.
const minDigits = 6

// FindRun looks text up among the runs that the job started or shares. text is a whole id, or at least minDigits last
// digits that match only one run.
func (g *Grant) FindRun(text string) (id identity.UUID, ok bool) {
	if id.UnmarshalText([]byte(text)) == nil {
		return id, g.HasRun(id)
	}
	g.table.mu.Lock()
	all := slices.Collect(maps.Keys(g.runs))
	g.table.mu.Unlock()
	digits := strings.ToLower(strings.ReplaceAll(text, "-", ""))
	all = slices.DeleteFunc(all, func(run identity.UUID) bool { return !strings.HasSuffix(hex.EncodeToString(run[:]), digits) })
	if len(digits) < minDigits || len(all) != 1 {
		return identity.UUID{}, false
	}
	return all[0], true
}

// IsFull reports whether the job has started [MaxRuns] runs.
func (g *Grant) IsFull() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return len(g.runs) >= MaxRuns
}

// grantKey is the context key for a *Grant.
type grantKey struct{}

// With returns the ctx for a request that has the token of g.
func With(ctx context.Context, g *Grant) context.Context {
	if g != nil && g.IsOwner {
		ctx = context.WithValue(ctx, reachKey{}, g.reach())
	}
	return context.WithValue(ctx, grantKey{}, g)
}

// Of returns the grant from [With], or nil.
func Of(ctx context.Context) *Grant {
	g, _ := ctx.Value(grantKey{}).(*Grant)
	return g
}
