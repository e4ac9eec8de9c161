// Package backend carries out the requests of Go programs about runs and schedules; see package runapi. It uses the HTTP
// API of a gateway, in this process or behind HTTPS, so all programs get the same checks and the same errors.
package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// answerTimeout is how long one try waits for a gateway that makes no progress. It leaves time for another gateway.
const answerTimeout = 20 * time.Second

// A Backend implements [runapi.Backend]. If a request has an Owner, it sees only that owner's runs and schedules, whatever
// the token of Gateway allows.
type Backend struct {
	Gateway *client.Client
	Local   Local // Nil unless Gateway is in this process.
}

// A Local is a gateway in this process, which queues and awaits runs without HTTP.
type Local interface {
	Await(ctx context.Context, r api.Wait, quit <-chan struct{}) (api.RunState, error)
	Queue(ctx context.Context, r api.NewRun) (journal.Run, error)
	QueueAll(ctx context.Context, all []api.NewRun) (runs.Queued, error)
}

// A try is one request on its way.
type try struct {
	runapi.Request
	gw    *client.Client
	local Local // It may be nil.
}

// Try implements [runapi.Backend].
func (b Backend) Try(ctx context.Context, r runapi.Request) runapi.Answer {
	t := &try{r, b.Gateway, b.Local}
	if t.needsHTTP() {
		ctx = client.WithHeader(api.WithSender(ctx, r.Sender), t.header(ctx))
	}
	if r.Op != runapi.Call && r.Op != runapi.Cancel { // These last as long as the work, which the gateway limits.
		withTimeout := lag.WithTimeout
		if r.Op == runapi.Queue && b.Local != nil { // Such a start has a context of its own, so this one hears of no slow link.
			withTimeout = context.WithTimeout
		}
		limited, stop := withTimeout(ctx, r.Poll+answerTimeout)
		defer stop()
		ctx = limited
	}
	a, err := t.do(ctx)
	if err != nil {
		a.Failure = t.failureOf(err)
	}
	return a
}

// Watch implements [runapi.Watcher]. A wait for a program reads its output, which takes a try.
func (b Backend) Watch(ctx context.Context, r *runapi.Request, quit <-chan struct{}) (a runapi.Answer, ok bool) {
	if b.Local == nil || r.IsProgram {
		return a, false
	}
	state, err := b.Local.Await(ctx, api.Wait{Sender: r.Sender, Run: r.Run}, quit)
	if err != nil || state.ID != r.Run {
		return a, false
	}
	return answerFor(r.Run, &state), true
}

// needsHTTP reports whether the request may use the gateway's client. A wait for a program reads its output.
func (t *try) needsHTTP() bool {
	isStart := t.Op == runapi.Queue || t.Op == runapi.QueueAll
	isLocal := isStart || t.Op == runapi.Wait && !t.IsProgram
	return t.local == nil || !isLocal
}

// Check returns why a Backend would refuse a new run or schedule without asking a gateway, or nil.
func Check(r runapi.Request) *runapi.Failure {
	t := &try{Request: r}
	if r.Op == runapi.PutSchedule {
		_, a := t.definition()
		return a.Failure
	}
	if _, wrong := t.runSpec(); wrong != nil {
		return runapi.Fail(runapi.Misuse, "RunOptions: %v", wrong).Failure
	}
	return nil
}

// do carries out the request. Its error is that of the gateway's client; other failures are in the answer.
func (t *try) do(ctx context.Context) (runapi.Answer, error) {
	if t.Op.IsAboutSchedules() {
		return t.onSchedules(ctx)
	}
	if t.Op == runapi.QueueAll {
		return t.queueAll(ctx)
	}
	if t.Op == runapi.List {
		return t.list(ctx)
	}
	if t.Op != runapi.Call && t.Run == (identity.UUID{}) { // A list would take that for all runs.
		return runapi.Fail(runapi.Misuse, "the request %.40q names no run", t.Op), nil
	}
	switch t.Op {
	case runapi.Call:
		return t.call(ctx)
	case runapi.Queue:
		return t.queue(ctx)
	case runapi.Find:
		return t.find(ctx)
	case runapi.Wait:
		return t.wait(ctx)
	case runapi.WaitTree:
		return t.waitTree(ctx)
	case runapi.Tree:
		return t.tree(ctx)
	case runapi.ReadAfter:
		page, err := t.gw.ReadAfter(ctx, t.Awaited, t.Part, t.From)
		return runapi.Answer{Result: page}, err
	case runapi.Cancel:
		_, err := t.gw.CancelRun(ctx, t.Run.String(), api.Why{Reason: t.Reason, Kill: t.Kill, Tree: true, Chain: t.IsChain})
		if p, ok := errors.AsType[*web.Problem](err); ok && p.ErrorType == new(fault.TooSlow).ErrorType() {
			return runapi.Answer{Failure: &runapi.Failure{Kind: runapi.TooSlow, Text: p.Grace, Source: parseActor(p.Source)}}, nil
		}
		return runapi.Answer{}, err
	default:
		return runapi.Fail(runapi.Misuse, "this release does not know the request %.40q: upgrade the servers", t.Op), nil
	}
}

// header returns the user, the format that it reads, the type, the key and the trace of the request.
func (t *try) header(ctx context.Context) http.Header {
	h := http.Header{web.HeaderFor: {t.User}, api.HeaderReads: {tagged.FormatPlain}}
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(h))
	if h["Traceparent"] != nil && h["Tracestate"] == nil {
		h["Tracestate"] = nil // That of the process belongs to another trace.
	}
	if baggage := telemetry.InjectBaggage(ctx); baggage != "" {
		h.Set("Baggage", baggage)
	}
	// The gateway then names the silent party before the time is up.
	if deadline, ok := ctx.Deadline(); ok && t.Op == runapi.Cancel {
		h.Set(api.HeaderMaxSilence, fmt.Sprintf("%dms", max(1, time.Until(deadline).Milliseconds())))
	}
	if t.IsBytes {
		h.Set("Content-Type", web.Bytes)
	}
	if key := t.key(); key != "" {
		h.Set("Idempotency-Key", key)
	}
	return h
}

// key returns the idempotency key as a header can hold it. Plain keys stay as they are, so that other clients can repeat them.
func (t *try) key() string {
	key := t.Options.IdempotencyKey
	if key != "" && (strings.Contains(key, "%") || identity.CheckName(key) != nil) {
		return url.PathEscape(key)
	}
	return key
}

// isFor reports whether a run or a schedule with that owner, actor and endpoint is one that the request may see.
func (t *try) isFor(by, actor, endpoint string) bool {
	if actor != actorname.Canonical(t.Actor) || t.Owner != "" && job.Owner(by) != t.Owner {
		return false
	}
	if t.IsProgram {
		endpoint = strings.TrimSuffix(endpoint, spread.ProgramSuffix)
	}
	if t.Endpoint == "" {
		return endpoint == job.DefaultEndpoint || endpoint == actor
	}
	return endpoint == t.Endpoint
}

// spec returns the work of the request, without its options.
func (t *try) spec() job.Spec {
	spec := job.Spec{Endpoint: t.Endpoint, Arg: t.Arg, Format: tagged.FormatGo, NoInput: true}
	if t.IsBytes { // They are no JSON, whatever they look like.
		spec.Format = tagged.FormatPlain
	}
	if c := t.Command; c != nil {
		spec.Program = &job.ExecArgs{Args: c.Args, Dir: string(c.Dir), Env: make(map[string]string)}
		for name, text := range c.Env {
			spec.Program.Env[name] = string(text)
		}
	}
	return spec
}
