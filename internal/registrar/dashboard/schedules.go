package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	schedulePage     = 100  // How many schedules a page shows.
	maxScheduleQuery = 2048 // Bytes of the texts that select them.
)

type scheduleList struct {
	Schedules []queue.ScheduleState `json:"schedules"`
	Next      string                `json:"next,omitempty"` // The value of "after" for the next page.
}

// listSchedules returns a page of the schedules of the owner u.Only, or of all schedules if that is empty. Nothing else
// about u matters, so users with the same limit share a cached answer.
func (d *Dashboard) listSchedules(r *http.Request, u user) (scheduleList, error) {
	p := r.URL.Query()
	q := schedules.Query{
		Owner: cmp.Or(u.Only, p.Get("by")), After: p.Get("after"), Limit: schedulePage,
		Only: queue.ScheduleFilter{Name: p.Get("name"), Words: p.Get("q"), Troubled: p.Has("troubled")},
	}
	if len(q.Owner+q.After+q.Only.Name+q.Only.Words) > maxScheduleQuery {
		return scheduleList{}, invalid("no schedule has so long a name")
	}
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{Only: u.Only}, fmt.Sprintf("%#v", q)), func(ctx context.Context) (list scheduleList, err error) {
		ctx, stop := context.WithTimeout(ctx, readTimeout)
		defer stop()
		err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
			list.Schedules, list.Next, err = schedules.Client{Node: n}.List(ctx, q)
			return err
		})
		return list, err
	})
}

// changeSchedule pauses, resumes or runs a schedule, as the end of the path says.
func (d *Dashboard) changeSchedule(r *http.Request, u user) (state queue.ScheduleState, err error) {
	var key queue.ScheduleKey
	switch err := readBody(r, &key); {
	case err != nil:
		return state, err
	case key.Owner == "" || key.Name == "":
		return state, invalid("the owner and the name of a schedule are needed")
	case !u.Allows(key.Owner):
		return state, &lookup.NotOwnError{Owner: u.Only}
	}
	// The change goes on if the browser disconnects. done clears the caches, so that pages show it at once.
	ctx, done := d.beginAction(maxAction)
	defer done()
	action, by := path.Base(r.Pattern), web.Caller(r.Context())
	// Log: The user in `by` pauses, resumes or runs the schedule `name`, as `action` says.
	d.cfg.Logger.Info("dashboard changes a schedule", slog.String("name", key.Name), slog.String("action", action), slog.String("by", by))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		state, err = schedules.Client{Node: n, By: by}.Change(ctx, key.Name, key.Owner, queue.ScheduleAction(action))
		return err
	})
	if queue.IsRefused(err, queue.Unknown) {
		err = notFound("%v", err)
	}
	return state, err
}
