package client

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// withoutEmpty returns a query that has the pairs of names and values whose values are not empty.
func withoutEmpty(pairs ...string) url.Values {
	query := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return query
}

// batchRequest returns a request about a batch. The gateway knows better than ref.Me who the client is.
func batchRequest(method string, ref batches.Ref, action string, pairs ...string) request {
	return request{method: method, path: "/v1/batches/" + segment(ref.Text) + action, query: withoutEmpty(append(pairs, "kind", ref.Kind, "by", ref.By)...)}
}

// Batch counts the runs of a batch.
func (c *Client) Batch(ctx context.Context, ref batches.Ref) (b batches.Batch, err error) {
	err = c.call(ctx, batchRequest(http.MethodGet, ref, ""), &b)
	return b, err
}

// Batches lists the latest batches.
func (c *Client) Batches(ctx context.Context, label, by string, limit int) (list batches.BatchList, err error) {
	query := withoutEmpty("label", label, "by", by, "limit", strconv.Itoa(limit))
	err = c.call(ctx, request{method: http.MethodGet, path: "/v1/batches", query: query}, &list)
	return list, err
}

// ChangeBatch applies change, which must have one field.
func (c *Client) ChangeBatch(ctx context.Context, ref batches.Ref, change batches.Change) (b batches.Batch, err error) {
	r := batchRequest(http.MethodPost, ref, "/resume")
	if change.AtOnce != nil {
		r = batchRequest(http.MethodPost, ref, "/limit", "at_once", strconv.Itoa(*change.AtOnce))
	} else if *change.Paused {
		r = batchRequest(http.MethodPost, ref, "/pause")
	}
	err = c.call(ctx, r, &b)
	return b, err
}

// SizeBatch sets the size of a batch for the owner of the client.
func (c *Client) SizeBatch(ctx context.Context, s queue.Size) error {
	r := batchRequest(http.MethodPost, batches.Ref{Text: s.Batch.String()}, "/size", "size", strconv.Itoa(s.Jobs), "stopped", strconv.FormatBool(s.Stopped))
	return c.call(ctx, r, new(api.SizedBatch))
}

// CancelBatch cancels the runs of a batch, and returns when their work has ended.
func (c *Client) CancelBatch(ctx context.Context, ref batches.Ref, reason string, kill bool) (answer api.CanceledBatch, err error) {
	why := c.queryOf(api.Why{Reason: reason, Kill: kill})
	err = c.call(ctx, batchRequest(http.MethodDelete, ref, "", "reason", why.Get("reason"), "kill", why.Get("kill")), &answer)
	return answer, err
}

// RetryBatch queues the failed runs of a batch again.
func (c *Client) RetryBatch(ctx context.Context, ref batches.Ref, retry batches.Retry) (result batches.Retried, err error) {
	r := batchRequest(http.MethodPost, ref, "/retry")
	r.header = http.Header{"Content-Type": {web.JSON}}
	r.body = retryBody(retry)
	err = c.call(ctx, r, &result)
	return result, err
}

// retryBody encodes retry. JSON would replace bytes that are not UTF-8, so variables with such bytes go as base64.
func retryBody(retry batches.Retry) []byte {
	texts, raw := make(map[string]string), make(map[string][]byte)
	for name, text := range retry.Env {
		if isNotUTF8(text) {
			raw[name] = []byte(text)
		} else {
			texts[name] = text
		}
	}
	maps.Copy(raw, retry.EnvBase64)
	retry.Env, retry.EnvBase64 = texts, raw
	data, _ := json.Marshal(retry) // All of its types can be encoded.
	return data
}

// Release lets runs begin that are on hold, and returns their number.
func (c *Client) Release(ctx context.Context, r batches.Release) (int, error) {
	var answer api.Released
	query := withoutEmpty("all", strconv.FormatBool(r.All), "run", r.Run, "batch", r.Batch, "actor", r.Actor, "by", r.By)
	err := c.call(ctx, request{method: http.MethodPost, path: "/v1/queue/release", query: query}, &answer)
	return answer.Released, err
}
