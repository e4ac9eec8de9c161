package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Jobs returns the jobs and runs of q that run or wait now.
func (c *Client) Jobs(ctx context.Context, q listing.Query) (list listing.List, err error) {
	if !c.IsInProcess() { // A joined command may read many pages over a slow link, each with a timeout of its own.
		var stop context.CancelFunc
		ctx, stop = lag.WithTimeout(ctx, pageTimeout)
		defer stop()
	}
	query := url.Values{"limit": {strconv.Itoa(q.Limit)}}
	if q.By != "" {
		query.Set("by", q.By)
	}
	err = c.call(ctx, request{method: http.MethodGet, path: "/v1/jobs", query: query}, &list)
	return list, err
}

// Names returns the names of the actors that are up.
func (c *Client) Names(ctx context.Context) ([]string, error) {
	var answer api.ActorNames
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/names"}, &answer)
	return answer.Names, err
}
