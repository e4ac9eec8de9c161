package dashboard

import (
	"context"
	"log/slog"
	"net/http"
	"path"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

type scheduleList struct {
	Schedules []queue.ScheduleState `json:"schedules"`
}

// listSchedules returns the schedules of the owner u.Only, or all schedules if that is empty. Nothing else about u
// matters, so users with the same limit share a cached answer.
func (d *Dashboard) listSchedules(r *http.Request, u user) (scheduleList, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{Only: u.Only}, ""), func(ctx context.Context) (list scheduleList, err error) {
		ctx, stop := context.WithTimeout(ctx, readTimeout)
		defer stop()
		err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
			list.Schedules, err = schedules.Client{Node: n}.List(ctx, u.Only)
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
