package client

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const pathSchedules = "/v1/schedules"

// Schedules has the methods of [schedules.Client], for a gateway.
type Schedules struct{ Client *Client }

// schedulePage is how many schedules [Schedules.List] asks for at a time, so that no proxy times out.
const schedulePage = 1024

// List returns the schedules of owner. If that is empty, it returns all that the client may see.
func (s Schedules) List(ctx context.Context, owner string) ([]queue.ScheduleState, error) {
	all := []queue.ScheduleState{}
	for q := (schedules.Query{Owner: owner, Limit: schedulePage}); ; {
		page, err := s.Page(ctx, q)
		all, q.After = append(all, page.Schedules...), page.Next
		if err != nil || page.Next == "" {
			return all, err
		}
	}
}

// Page returns one page of a list. Of q.Only, it applies Name and Actor.
func (s Schedules) Page(ctx context.Context, q schedules.Query) (page api.Schedules, err error) {
	r := request{method: http.MethodGet, path: pathSchedules}
	r.query = withoutEmpty("by", q.Owner, "name", q.Only.Name, "actor", q.Only.Actor, "after", q.After, "limit", strconv.Itoa(q.Limit))
	err = s.Client.call(ctx, r, &page)
	return page, err
}

// Put adds a schedule, or replaces the one with that name.
func (s Schedules) Put(ctx context.Context, name string, d *schedules.Definition) (state queue.ScheduleState, err error) {
	r := request{method: http.MethodPut, path: pathSchedules + "/" + segment(name), header: http.Header{"Content-Type": {ContentType(web.JSON, d.Format)}}}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // The argument is stored as it arrives, and escapes would count against its limit.
	if err = encoder.Encode(d); err == nil {
		r.body = body.Bytes()
		err = s.Client.call(ctx, r, &state)
	}
	return state, err
}

// Change pauses, resumes, runs or removes a schedule. owner may be empty.
func (s Schedules) Change(ctx context.Context, name, owner string, action queue.ScheduleAction) (state queue.ScheduleState, err error) {
	r := request{method: http.MethodDelete, path: pathSchedules + "/" + segment(name), query: withoutEmpty("by", owner)}
	if action != queue.RemoveSchedule {
		r.method, r.path = http.MethodPost, r.path+"/"+string(action)
	}
	err = s.Client.call(ctx, r, &state)
	return state, err
}
