// Package listing lists the jobs and runs that run or wait now, on all nodes of a cluster.
package listing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// These are the kinds of jobs.
const (
	KindJob = "job" // It ends with its client.
	KindRun = "run"
)

// These are the states of a job, beside [journal.RunQueued] and [journal.RunUnknown], which only runs have.
const (
	Running   = journal.RunRunning
	Waiting   = "waiting"
	Canceling = "canceling"
)

// An ActiveJob is a job or a run that has not ended.
type ActiveJob struct {
	ID       identity.UUID `json:"id,omitzero" doc:"The id by which it is canceled. Work that a Go program starts has none while it waits."`
	Kind     string        `json:"kind" enum:"job,run" doc:"A job ends with its client, and a run may go on without it."`
	State    string        `json:"state" enum:"running,canceling,waiting,queued,unknown" doc:"waiting: a job waits for a worker. queued: a run does. unknown: the node of a run does not answer."`
	Actor    string        `json:"actor" doc:"The name of the actor that does the work."`
	Endpoint string        `json:"endpoint,omitempty"`
	Node     string        `json:"node,omitempty" doc:"The node of that actor, unless the work waits."`
	By       string        `json:"by" doc:"Who started it, and after a slash for whom."`
	Since    time.Time     `json:"since" doc:"When a run was requested; when a job began to wait or to run."`
	Label    string        `json:"label,omitempty" doc:"The label of a run."`
	Batch    identity.UUID `json:"batch,omitzero" doc:"The batch of a run."`
	Summary  string        `json:"summary,omitempty" doc:"The start of the arguments of a run. Only for its owner and admins."`
	Priority int           `json:"priority,omitempty" doc:"The priority of a run."`
	Group    string        `json:"group,omitempty" doc:"The group of a run."`
	Reason   string        `json:"reason,omitempty" doc:"Why a queued run cannot begin, if it is on hold; or that the handler of a running one ignores a stop."`

	Attempt   int               `json:"attempt,omitempty" doc:"The attempt at which a run is. Missing means 1."`
	Retries   int               `json:"retries,omitempty" doc:"How many attempts may follow the first."`
	NotBefore time.Time         `json:"not_before,omitzero" doc:"When a run is due, after a delay or the pause before a retry."`
	Parent    identity.UUID     `json:"parent,omitzero" doc:"The run or job that has started a run."`
	After     identity.UUID     `json:"after,omitzero" doc:"The run, batch or tree whose end a run waits for."`
	Progress  *journal.Progress `json:"progress,omitempty" doc:"What the job of a run has last reported."`
	Waits     *journal.Wait     `json:"waits,omitempty" doc:"Why a queued run has not begun. Missing if that is not known."`
}

func (j *ActiveJob) waits() bool { return j.State == Waiting || j.State == journal.RunQueued }

// A List is what runs and waits at one moment.
type List struct {
	Jobs  []ActiveJob `json:"jobs" doc:"Those that run come first, and the oldest first."`
	More  bool        `json:"more,omitempty" doc:"Whether there are more than are listed."`
	Doubt string      `json:"doubt,omitempty" doc:"Why others may be missing."`
}

// A Query selects jobs.
type Query struct {
	By    string // Only those of this owner, unless it is empty.
	Limit int
	// NoRuns leaves out the runs.
	NoRuns bool
}

// Jobs lists the unfinished jobs and runs that q selects. It merges the runs that registrars store with the work that
// nodes report. Nodes report runs like other jobs, so the runs are needed even with q.NoRuns, to filter them out. If
// the work of nodes cannot be listed, the result has only runs, and says so.
//
// The caller must remove the Summary of runs that its client may not read.
func Jobs(ctx context.Context, n *cluster.Node, q Query) (List, error) {
	list := runs.Client{Node: n}.List
	active, err := ActiveRuns(ctx, list, q)
	if err != nil {
		return List{}, err
	}
	found, err := n.Internal(door.Key{}).Journal().FindWork(ctx, q.By)
	switch {
	case ctx.Err() != nil:
		return List{}, context.Cause(ctx)
	case errors.Is(err, cluster.ErrUnreachable):
		found.Doubt = "only runs are listed, because no registrar answers that lists other jobs"
	case err != nil:
		return List{}, err
	}
	reach := grant.ReachOf(ctx)
	found.Items = slices.DeleteFunc(found.Items, func(i work.Item) bool { return !reach.Has(i.Actor.Name) })
	// Nodes may report runs that active lacks. Add those to active, or drop them from found if they have ended.
	if err := identifyRuns(ctx, list, q, &active, &found); err != nil {
		return List{}, err
	}
	if q.NoRuns {
		isRun := make(map[identity.UUID]bool)
		for i := range active.Runs {
			isRun[active.Runs[i].ID] = true
		}
		found.Items = slices.DeleteFunc(found.Items, func(i work.Item) bool { return isRun[ofItem(&i).ID] })
		// The runs are dropped, but the warning that their list may be incomplete stays.
		active = journal.RunList{Doubt: active.Doubt}
	}
	return Merge(&active, found, q.Limit), nil
}

// maxPages limits the questions of identifyRuns.
const maxPages = 16

// identifyRuns finds the items in found that belong to runs missing from active. Nodes report runs like other jobs, and
// active may be truncated or slightly older.
//
// It pages through the runs, starting each page at the newest undecided id. A page decides all ids down to its oldest
// run. Unfinished runs are added to active. Items of ended runs are removed, and so are items still undecided after
// maxPages, which could otherwise be mistaken for plain jobs.
func identifyRuns(ctx context.Context, list runs.Lister, q Query, active *journal.RunList, found *work.List) error {
	undecided := make(map[identity.UUID]bool) // The ids that may be those of runs.
	for i := range found.Items {
		undecided[ofItem(&found.Items[i]).ID] = true
	}
	// Work without an id cannot be a run.
	delete(undecided, identity.UUID{})
	for i := range active.Runs {
		delete(undecided, active.Runs[i].ID)
	}
	hasEnded := make(map[identity.UUID]bool)
	// Only a run can have an id without a time. Such an id cannot place a page, so its item is left out.
	isChosen := func(id identity.UUID) bool { return undecided[id] && id.Version() != 7 }
	found.Items = slices.DeleteFunc(found.Items, func(i work.Item) bool { return isChosen(ofItem(&i).ID) })
	maps.DeleteFunc(undecided, func(id identity.UUID, _ bool) bool { return isChosen(id) })
	// If active is truncated (More), the unfinished runs are paged through. Otherwise it lacks only runs that started
	// since. These may have ended by now, but are so new that one page decides all. Private adds their arguments'
	// summary.
	query := journal.RunQuery{By: q.By, Active: active.More, Limit: journal.MaxPage, Private: true}
	for pages := 0; len(undecided) > 0 && pages < maxPages; pages++ {
		// Before is exclusive, and ids sort by time.
		newest := slices.MaxFunc(slices.Collect(maps.Keys(undecided)), compareIDs)
		query.Before = successor(newest)
		page, err := list(ctx, query)
		if err != nil {
			return err
		}
		active.Doubt = cmp.Or(active.Doubt, page.Doubt)
		for _, r := range page.Runs {
			hasEnded[r.ID] = r.IsOver()
			if undecided[r.ID] && !r.IsOver() {
				active.Runs = append(active.Runs, r)
			}
		}
		if !page.More || !active.More {
			clear(undecided)
		} else if len(page.Runs) > 0 {
			oldest := reachOf(page.Runs, newest)
			maps.DeleteFunc(undecided, func(id identity.UUID, _ bool) bool { return compareIDs(id, oldest) >= 0 })
		}
	}
	found.Items = slices.DeleteFunc(found.Items, func(i work.Item) bool {
		id := ofItem(&i).ID
		return undecided[id] || hasEnded[id]
	})
	return nil
}

// reachOf returns the id down to which a page that begins at newest has all runs. Ids without a time do not show that.
func reachOf(page []journal.Run, newest identity.UUID) identity.UUID {
	for _, r := range slices.Backward(page) {
		if r.ID.Version() == 7 && compareIDs(r.ID, newest) <= 0 {
			return r.ID
		}
	}
	return newest
}

// compareIDs orders ids as the list of runs does, but the oldest first.
func compareIDs(a, b identity.UUID) int { return bytes.Compare(a[:], b[:]) }

// successor returns id plus one, as a big-endian number. A byte that wraps to zero carries into the one before it.
func successor(id identity.UUID) identity.UUID {
	for i := range slices.Backward(id[:]) {
		if id[i]++; id[i] != 0 {
			break
		}
	}
	return id
}

// ActiveRuns asks list for the runs of q that have not ended.
func ActiveRuns(ctx context.Context, list func(context.Context, journal.RunQuery) (journal.RunList, error), q Query) (journal.RunList, error) {
	// Private adds a summary of the arguments. Waits adds why queued runs wait, which matters only if runs are shown.
	query := journal.RunQuery{By: q.By, Active: true, Limit: q.Limit, Private: true, Waits: !q.NoRuns}
	active, err := list(ctx, query)
	if err != nil || !active.More {
		return active, err
	}
	// A truncated list has the newest runs, so a long queue hides the started ones. They are fetched separately, and
	// Merge removes duplicates.
	query.States = journal.RunRunning + "," + journal.RunUnknown
	begun, err := list(ctx, query)
	active.Runs = append(begun.Runs, active.Runs...)
	return active, err
}

// Merge combines the runs from the registrars and the work that nodes report into a list of at most limit jobs. Running
// jobs come before waiting ones, and older before newer. Work that both sources have is listed once. Jobs without an id
// cannot be matched, so each gets an entry.
func Merge(active *journal.RunList, found work.List, limit int) List {
	list := List{Jobs: []ActiveJob{}, More: active.More || found.More}
	// Each source may say why it is incomplete. The distinct reasons are joined.
	list.Doubt = strings.Join(slices.DeleteFunc(slices.Compact([]string{active.Doubt, found.Doubt}), func(s string) bool { return s == "" }), "; ")
	index := make(map[identity.UUID]int)
	add := func(j ActiveJob) {
		i, isListed := index[j.ID]
		switch {
		case !isListed || j.ID == identity.UUID{}:
			index[j.ID] = len(list.Jobs)
			list.Jobs = append(list.Jobs, j)
		// Nodes learn of a cancel or a start before the registrars do, so their state wins, and reasons for waiting go.
		case j.State == Canceling, list.Jobs[i].waits() && j.State == Running:
			list.Jobs[i].State = j.State
			list.Jobs[i].Node = j.Node
			list.Jobs[i].Reason, list.Jobs[i].Waits = "", nil
		}
	}
	for i := range active.Runs {
		add(ofRun(&active.Runs[i]))
	}
	for i := range found.Items {
		add(ofItem(&found.Items[i]))
	}
	slices.SortStableFunc(list.Jobs, func(a, b ActiveJob) int {
		switch {
		case a.waits() == b.waits():
			return a.Since.Compare(b.Since)
		case a.waits():
			return 1
		}
		return -1
	})
	if len(list.Jobs) > limit {
		list.Jobs = list.Jobs[:limit]
		list.More = true
	}
	return list
}

// ofRun converts a run to a list entry. A waiting run shows why it waits, and any other run shows its node. Lists give
// all times in UTC.
func ofRun(r *journal.Run) ActiveJob {
	j := ActiveJob{
		ID: r.ID, Kind: KindRun, State: r.State, Actor: r.Actor.Name, Endpoint: r.Endpoint, By: r.By, Since: r.Since.UTC(),
		Label: r.Label, Batch: r.Batch, Summary: r.Summary, Priority: r.Priority, Group: r.Group,
		Attempt: r.Attempt, Retries: r.Retries, NotBefore: r.NotBefore.UTC(), Parent: r.Parent, After: r.After, Progress: r.Progress,
	}
	if j.waits() {
		j.Reason, j.Waits = r.Reason, r.Waits
	} else {
		j.Node = r.Actor.Node.Name
	}
	if queue.IsOverdue(r) {
		j.Reason = r.Reason
	}
	return j
}

// ofItem converts work that a node reports to a list entry. A job is normally listed under the id of its caller
// (Opener), which is new for each job. Work that an actor started is listed under the id of the call (Context), because
// canceling the actor's id would cancel all of its work. Lists give all times in UTC.
func ofItem(i *work.Item) ActiveJob {
	j := ActiveJob{
		ID: i.Context, Kind: KindJob, State: Running, Actor: i.Actor.Name, Endpoint: i.Endpoint, Node: i.Actor.Node.Name,
		By: i.Opener.Name, Since: i.Since.UTC(),
	}
	if !i.ByActor {
		j.ID = job.ID(i.Opener, i.Context)
	}
	switch {
	case i.IsWaiting():
		j.State = Waiting
	case i.IsCanceled:
		j.State = Canceling
	}
	return j
}
