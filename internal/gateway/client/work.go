package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Parent is the job for which a client works.
type Parent struct {
	Job                              string // JOB_ID@NODE
	Traceparent, Tracestate, Baggage string
}

// ParentOfProcess returns the job of which this process is a part, according to the variables that pools set. Outside of
// a job it has at most a trace, such as that of a build pipeline.
func ParentOfProcess() Parent {
	id := os.Getenv("TANDEM_JOB_ID") + "@" + url.PathEscape(os.Getenv("TANDEM_JOB_NODE"))
	if _, err := parent.Parse(id); err != nil {
		id = ""
	}
	return Parent{Job: id, Traceparent: headerFromEnv("TRACEPARENT"), Tracestate: headerFromEnv("TRACESTATE"), Baggage: headerFromEnv("BAGGAGE")}
}

// headerFromEnv returns a variable without the control characters that would make a request fail.
func headerFromEnv(name string) string {
	return strings.Join(strings.FieldsFunc(os.Getenv(name), unicode.IsControl), "")
}

// WorkFor makes all work that c starts belong to the trace and the tree of p. Unless the work is a run, it also ends with that job.
func (c *Client) WorkFor(p Parent) { c.parent = p }

// callKey is the context key of [AsCall].
type callKey struct{}

// AsCall returns a ctx in which the runs that a client follows or cancels end with its [Parent], and name that job's
// canceller.
func AsCall(ctx context.Context) context.Context { return context.WithValue(ctx, callKey{}, true) }

// callHeader returns a new header. It names the client's job if there is one, and ctx is from [AsCall].
func (c *Client) callHeader(ctx context.Context) http.Header {
	if ctx.Value(callKey{}) == nil || c.parent.Job == "" {
		return http.Header{}
	}
	return http.Header{"X-Tandem-Calling-Job": {c.parent.Job}}
}

// seriesKey is the context key of [InSeries].
type seriesKey struct{}

// InSeries returns a ctx for [Client.Hold] and for all work under that context; see [api.PreferSeries].
func InSeries(ctx context.Context, id identity.UUID) context.Context {
	return context.WithValue(ctx, seriesKey{}, api.PreferSeries+"="+id.String())
}

// logsKey is the context key of [WithLogs].
type logsKey struct{}

// WithLogs returns a ctx in which [Client.Open] also asks for what a function prints.
func WithLogs(ctx context.Context) context.Context { return context.WithValue(ctx, logsKey{}, true) }

// Open has an actor of that name do what spec says. The work is a run if spec.Unattended is not zero. With fromWorker,
// the wait for a worker does not count for spec.Timeout.
func (c *Client) Open(ctx context.Context, actor string, spec job.Spec, fromWorker bool) (*Stream, error) {
	r := c.work(actor, spec)
	r.header.Set("X-Tandem-Early-Id", "true") // A cancel needs the id.
	if spec.Timeout == 0 {
		r.header.Set("X-Tandem-No-Timeout", "true")
	}
	if ctx.Value(logsKey{}) != nil {
		r.header.Set("X-Tandem-Logs", "true")
	}
	if spec.Unattended == 0 { // The state of a run tells its node and its begin.
		r.header.Set(web.HeaderPrefer, api.PreferSteps)
	}
	if fromWorker {
		r.header.Set("X-Tandem-Timeout-From", "worker")
	}
	return c.stream(ctx, r)
}

// Hold opens a context that does nothing until it is canceled, as by a cancel of all work of its owner. If batch
// is not zero, a cancel of that batch ends it, too, and otherwise that of the client's [Parent].
func (c *Client) Hold(ctx context.Context, batch identity.UUID) (*Stream, error) {
	r := request{method: http.MethodPost, path: "/v1/contexts", header: http.Header{"X-Tandem-Linger": {"true"}}}
	if batch != (identity.UUID{}) {
		r.header.Set("X-Tandem-Batch", batch.String())
	}
	if c.parent.Job != "" {
		r.header.Set("X-Tandem-Parent", c.parent.Job)
	}
	return c.stream(ctx, r)
}

// Queue adds a run that waits for a worker, and returns it at once. If id is not zero, the run gets it, and the call may
// be repeated. isFresh says that id was made just now. It is then refused if this machine's clock would sort the run
// wrongly.
func (c *Client) Queue(ctx context.Context, actor string, id identity.UUID, isFresh bool, spec job.Spec) (run journal.Run, err error) {
	r := c.queued(actor, spec)
	if id != (identity.UUID{}) {
		r.query.Set(api.ParamRun, id.String())
	}
	if isFresh && !c.hasRightClock.Load() {
		r.query.Set(api.ParamFresh, "true")
	}
	err = c.call(ctx, r, &run)
	if isFresh && err == nil {
		c.hasRightClock.Store(true)
	}
	return run, err
}

// queued returns the request that queues spec.
func (c *Client) queued(actor string, spec job.Spec) request {
	roundDurations(&spec.Options)
	r := c.work(actor, spec)
	r.header.Set("X-Tandem-Queue", "true")
	r.header.Set(web.HeaderPrefer, "respond-async")
	if spec.IsCall {
		r.query.Set(api.ParamTied, "true")
	}
	if spec.NeedsQueue() {
		r.addOrder(&spec)
	}
	if spec.Plan() != nil {
		r.addPlan(&spec)
	}
	return r
}

// addOrder adds the priority, the group and the limit of spec to r.
func (r *request) addOrder(spec *job.Spec) {
	r.header.Set("X-Tandem-Priority", strconv.Itoa(spec.Priority))
	r.header.Set("X-Tandem-Replace", strconv.FormatBool(spec.Replace))
	r.header.Set("X-Tandem-At-Once", strconv.Itoa(spec.AtOnce))
	if spec.Group != "" {
		r.header.Set("X-Tandem-Group", url.PathEscape(spec.Group))
	}
}

// work returns the request for spec.
func (c *Client) work(actor string, spec job.Spec) request {
	r := request{
		method: http.MethodPost, path: "/v1/actors/" + segment(actor) + "/" + segment(spec.Endpoint),
		query: url.Values{}, header: http.Header{"Content-Type": {ContentType(web.JSON, spec.Format)}}, body: spec.Arg,
	}
	if spec.Program != nil {
		r.body = bodyOf(&spec)
		r.path = "/v1/exec/" + segment(actor)
		r.query = url.Values{"endpoint": {spec.Endpoint}}
	}
	set := func(name, text string) {
		if text != "" {
			r.header.Set(name, text)
		}
	}
	set("Traceparent", c.parent.Traceparent)
	set("Tracestate", c.parent.Tracestate)
	set("Baggage", c.parent.Baggage)
	set("X-Tandem-Label", url.PathEscape(spec.Label))
	set("X-Tandem-Parent", c.parent.Job)
	switch spec.Unattended {
	case 0:
	case runs.Forever:
		set("X-Tandem-Unattended", "forever")
	default:
		set("X-Tandem-Unattended", seconds(spec.Unattended.Seconds()))
	}
	if spec.Timeout > 0 {
		set("X-Request-Timeout", seconds(spec.Timeout.Seconds()))
	}
	if spec.Timeout > 0 && spec.Kill {
		set("X-Tandem-Kill", "true")
	}
	if spec.LostAfter != 0 {
		r.query.Set(api.ParamLostAfter, runopt.LostAfter(spec.LostAfter).String())
	}
	if spec.NoInput && spec.Program == nil && spec.Unattended > 0 {
		set("X-Tandem-No-Input", "true")
	}
	avoid := make([]string, len(spec.Avoid))
	for i, actor := range spec.Avoid {
		avoid[i] = url.PathEscape(actor)
	}
	set("X-Tandem-Avoid", strings.Join(avoid, ","))
	if spec.Batch != (identity.UUID{}) {
		set("X-Tandem-Batch", spec.Batch.String())
	}
	if spec.Repeats != (identity.UUID{}) {
		set("X-Tandem-Repeats", spec.Repeats.String())
	}
	return r
}

// ContentType returns the type of a request whose argument has that format; see package tagged.
func ContentType(kind, format string) string {
	if format == "" || format == tagged.FormatPlain {
		return kind
	}
	return kind + "; format=" + format
}

func seconds(s float64) string { return strconv.FormatFloat(s, 'f', -1, 64) }

// segment escapes a name for a path. Servers would resolve the names "." and "..".
func segment(name string) string {
	if strings.Trim(name, ".") == "" {
		return strings.ReplaceAll(name, ".", "%2E")
	}
	return url.PathEscape(name)
}

// Messages are a part of the input of work.
type Messages struct {
	Data    []byte
	IsBytes bool // Otherwise Data is lines of JSON.
	IsLast  bool
}

// Send passes input to the work with that id, and returns when the work has taken it.
func (c *Client) Send(ctx context.Context, id string, isRun bool, m Messages) error {
	r := request{method: http.MethodPost, path: "/v1/contexts/", header: http.Header{"Content-Type": {web.Lines}}, body: m.Data, work: id}
	if isRun {
		r.path = "/v1/runs/"
	}
	r.path += segment(id) + "/messages"
	if m.IsBytes {
		r.header.Set("Content-Type", web.Bytes)
	}
	if m.IsLast {
		r.query = url.Values{"end": {"true"}}
	}
	return c.call(ctx, r, new(api.Sent))
}

// stateRequest asks for the run whose id ends with id. The gateway need not fetch its result, which may be large.
func stateRequest(id string) request {
	return request{method: http.MethodGet, path: "/v1/runs/" + segment(id), header: http.Header{"X-Tandem-No-Result": {"true"}}}
}

// Run returns the run whose id ends with id.
func (c *Client) Run(ctx context.Context, id string) (run journal.Run, err error) {
	err = c.call(ctx, stateRequest(id), &run)
	return run, err
}

// Arguments returns those of a run, or nil if they are not kept.
func (c *Client) Arguments(ctx context.Context, run identity.UUID) ([]byte, error) {
	var state struct{ Arguments json.RawMessage }
	err := c.call(ctx, stateRequest(run.String()), &state)
	return state.Arguments, err
}

// Limits of a list: how many runs a Client asks for at once, and how long it waits for them.
const (
	maxPage     = 10_000
	pageTimeout = 30 * time.Second
)

// Runs returns the runs that q selects. Whether they have a summary depends on the token, not on q.Private.
func (c *Client) Runs(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, _, err := c.RunsWithRetries(ctx, q)
	return list, err
}

// RunsWithRetries is like [Client.Runs], and also maps the ids of retried runs to those of the new runs.
func (c *Client) RunsWithRetries(ctx context.Context, q journal.RunQuery) (journal.RunList, map[identity.UUID]identity.UUID, error) {
	retries := make(map[identity.UUID]identity.UUID)
	list, err := q.List(func(q journal.RunQuery) (journal.RunList, error) {
		ctx, stop := lag.WithTimeout(ctx, pageTimeout)
		defer stop()
		var answer api.Runs
		err := c.call(ctx, request{method: http.MethodGet, path: "/v1/runs", query: queryOfRuns(&q)}, &answer)
		page := answer.RunList
		for _, r := range answer.Runs {
			page.Runs = append(page.Runs, r.Run)
			if r.RetriedAs != (identity.UUID{}) {
				retries[r.ID] = r.RetriedAs
			}
		}
		return page, err
	})
	return list, retries, err
}

func queryOfRuns(q *journal.RunQuery) url.Values {
	query := url.Values{"limit": {strconv.Itoa(min(q.Limit, maxPage))}}
	set := func(name, text string, isSet bool) {
		if isSet {
			query.Set(name, text)
		}
	}
	set("id", q.ID, q.ID != "")
	set("calls", "true", q.Calls)
	set("by", q.By, q.By != "")
	set("active", "true", q.Active)
	set("state", q.States, q.States != "")
	set("label", q.Label, q.Label != "")
	set("batch", q.Batch.String(), q.Batch != identity.UUID{})
	set("tree", q.Tree.String(), q.Tree != identity.UUID{})
	set("after", q.Before.String(), q.Before != identity.UUID{})
	set("since", q.Since.Format(time.RFC3339Nano), !q.Since.IsZero())
	set("until", q.Until.Format(time.RFC3339Nano), !q.Until.IsZero())
	return query
}

// Explain says who has stopped what has that id.
func (c *Client) Explain(ctx context.Context, id string) (*api.Explained, error) {
	x := new(api.Explained)
	return x, c.call(ctx, request{method: http.MethodGet, path: "/v1/explain/" + segment(id)}, x)
}

// Events returns the output of a run.
func (c *Client) Events(ctx context.Context, run identity.UUID, v runs.View) (*Stream, error) {
	query := url.Values{"after": {strconv.FormatUint(v.After, 10)}, "follow": {strconv.FormatBool(!v.NoFollow)}}
	if v.Logs {
		query.Set("logs", "true")
	}
	if v.Attempt != 0 {
		query.Set("attempt", strconv.Itoa(v.Attempt))
	}
	if v.Tail != nil {
		query.Set("tail", strconv.FormatUint(min(*v.Tail, 1<<62), 10))
	}
	return c.stream(ctx, request{method: http.MethodGet, path: "/v1/runs/" + run.String() + "/events", query: query, header: c.callHeader(ctx)})
}
