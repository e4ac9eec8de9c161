package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func queryOfFailures(q *failures.Query) url.Values {
	query := withoutEmpty("by", q.By, "pool", q.Pool, "function", q.Function, "machine", q.Machine, "schedule", q.Schedule, "group", q.Group)
	for name, t := range map[string]time.Time{"since": q.Since, "until": q.Until} {
		if !t.IsZero() {
			query.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	return query
}

// Failures groups the failures that q selects. Which causes they show depends on the token, not on q.Reader.
func (c *Client) Failures(ctx context.Context, q failures.Query) (report failures.Report, err error) {
	err = c.call(ctx, request{method: http.MethodGet, path: "/v1/failures", query: queryOfFailures(&q)}, &report)
	return report, err
}

// RetryFailures queues the failed runs again that q selects. An empty q selects all.
func (c *Client) RetryFailures(ctx context.Context, q failures.Query, retry batches.Retry) (result failures.Retried, err error) {
	r := request{method: http.MethodPost, path: "/v1/failures/retry", query: queryOfFailures(&q), body: retryBody(retry)}
	r.header = http.Header{"Content-Type": {web.JSON}}
	r.query.Set("all", "true")
	err = c.call(ctx, r, &result)
	return result, err
}
