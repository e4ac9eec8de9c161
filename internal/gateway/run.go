package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The gateway sets these headers in its responses.
const (
	headerContext  = "X-Tandem-Context"
	headerRun      = "X-Tandem-Run"
	headerReplayed = "Idempotency-Replayed"
	headerApplied  = "Preference-Applied"
)

// runHint begins the hint for a run whose argument is too large, although a call may take it.
const runHint = "a run keeps its argument as JSON, with bytes in base64, so it takes less than a call; pass a path or a URL, "

// serveJob answers a request that runs a job. If the job has started a run, which may outlive the request, the answer
// describes or follows that run.
func (g *Gateway) serveJob(w http.ResponseWriter, r *http.Request, in *runInput) error {
	s, err := g.beginStart(g.series.contextOf(r), in, r.RemoteAddr)
	if err != nil {
		return refusal(err).problem
	}
	j := s.j
	in.acceptLogs()
	to := g.newReply(w, in.Accept)
	to.j = j
	if in.EarlyID {
		to.idDelay = earlyHeartbeat
	}
	defer to.finish(w, r)
	defer j.Close()
	defer context.AfterFunc(r.Context(), to.disconnected)()
	w.Header().Set(headerContext, j.ID.String())
	body := g.newBody(r.Context())
	defer body.Free() // The memory reserved for the body also covers the answer, which may be as large.
	c := &call{start: s, to: to}
	defer func() { c.queued.close() }()
	a := g.decodeAndRun(c, r, body)
	body.Data = nil // Drop the argument now, because writing the answer may take long.
	if a.isReplay || a.isKept {
		to.stopHeartbeats()
		w.Header().Set(headerReplayed, "true")
	}
	if a.run != nil {
		body.Free()
		recordRun(r.Context(), a.run.ID)
		run, isOwn := s.finish(a)
		if !in.mode.Queue {
			to.noteInstance(a.run.Actor)
		}
		c.answerRun(r, run, isOwn)
		return nil
	}
	to.end(a)
	if to.isCut { // The client cannot be told why.
		// Log: Work has failed after the first byte of its raw output, so its client was not told why. `reason` says
		// it.
		g.cfg.Logger.Info("answer broken off", slog.String("context", j.ID.String()), slog.String("reason", a.problem.Detail))
	}
	j.LogCancel(g.cfg.Logger)
	return nil
}

// outlasting returns the ctx for the job of a request. It does not end with that of the request, because
// [reply.disconnected] must choose the cause of the cancel.
func outlasting(request context.Context) context.Context { return context.WithoutCancel(request) }

// beginReader admits the request of ctx, which only reads or awaits work. The caller must close the job.
func (g *Gateway) beginReader(ctx context.Context, n *cluster.Node) (*job.Job, error) {
	return g.readers.Begin(outlasting(ctx), n, job.Request{By: web.Caller(ctx), Role: job.Reader})
}

// asClient returns a context in which n acts in the name of the client of the request.
func asClient(ctx context.Context, n *cluster.Node) context.Context {
	if isOwnNode(ctx) { // The client is n itself, and others see it as alice, not as alice@alice.
		return n.Internal(door.Key{}).As(ctx, n.ID().Name, n.ID().UUID)
	}
	return n.Internal(door.Key{}).As(ctx, web.Caller(ctx), identity.New())
}

// findJob returns the job of this gateway with that whole id, or a problem with status 404.
func (g *Gateway) findJob(id string) (*job.Job, error) {
	if j := g.jobs.Find(id); j != nil {
		return j, nil
	}
	return nil, web.Problemf(http.StatusNotFound, "context-not-found", "no job %.40q runs through this gateway", id).
		WithHint("it has ended, or runs through another node; GET /v1/contexts lists those of this one")
}

// wanted returns the name of the endpoint that in runs, as actors know it.
func (in *runInput) wanted() string {
	if in.program == nil {
		return in.Endpoint
	}
	return string(job.ExecOf(cmp.Or(in.Endpoint, job.DefaultEndpoint)))
}

// decodeAndRun reads the request r of c into body, and runs its job. It returns the answer for the caller to write, which
// is the stored one if the request repeats an Idempotency-Key. Heartbeats and the values of a stream are written
// meanwhile.
func (g *Gateway) decodeAndRun(c *call, r *http.Request, body *body) *answer {
	in, to := c.in, c.to
	// This drops parameters and upper case. An invalid type counts as JSON.
	in.Type, _, _ = mime.ParseMediaType(in.Type)
	if in.program != nil && in.Type == web.Bytes {
		in.Input = inputBody
	}
	err := checkHeaders(r.Header)
	if err != nil {
		return refusal(err)
	}
	if err := g.readAfterList(to.w, r, in); err != nil {
		return refusal(err)
	}
	if in.mode, err = in.Mode(r.Header, !isBinary(in.Type)); err != nil {
		return refusal(err)
	}
	if in.mode.Queue && !in.Wait {
		return refusal(web.Problemf(http.StatusBadRequest, "invalid", "a queued run waits, but X-Tandem-Wait is false").WithHint("leave out one of the two headers"))
	}
	if err := checkRun(r.Context(), &in.mode); err != nil {
		return refusal(err)
	}
	if c.expected, err = in.parseInstance(); err != nil {
		return refusal(err)
	}
	timeout, preferred, err := web.RequestTimeout(r.Header)
	if err != nil {
		return refusal(err)
	}
	request, err := g.readRequest(to, r, in, body, c.node.MaxMessage())
	defer to.upload.finish() //nolint:errcheck // runJob has reported its error, or another one came first.
	if err != nil {
		return refusal(err)
	}
	if preferred {
		to.w.Header().Set(headerApplied, fmt.Sprintf("wait=%d", int(timeout.Seconds())))
	}
	_, wantsSteps := web.Preference(r.Header.Values(web.HeaderPrefer), api.PreferSteps)
	hasWholeBody := to.upload == nil && to.input == nil
	to.tellsSteps = wantsSteps && to.kind == web.Frames && hasWholeBody
	c.work = in.work(body.Data, timeout)
	c.work.Format = formatOf(r.Header)
	if to.upload != nil { // The body has only the start of the argument.
		c.work.Bytes, c.work.Upload = nil, to.upload.value
	}
	defer func() { c.work = job.Work{} }() // It has the argument.
	if err := c.watchLogs(); err != nil {
		return refusal(err)
	}
	if in.mode.EndsWithRequest {
		c.queued = c.tieToCaller()
	}
	if err := c.findParent(); err != nil {
		return refusal(err)
	}
	switch {
	case in.mode.Unattended > 0:
		return c.once(request, c.runJob)
	case in.Key != "":
		return g.once(ownedKey{Owner: keyOwner(to.j.Context()), Text: in.Key}, request, c.runJob)
	}
	a, _ := c.runJob()
	return a
}

// readRequest reads the argument of a request into b, and prepares the input if that is its body. It returns the hashes
// from readArgument.
func (g *Gateway) readRequest(to *reply, r *http.Request, in *runInput, b *body, maxMessage int) (request queue.RequestHashes, err error) {
	query, err := url.ParseQuery(r.URL.RawQuery) // r.URL.Query would drop what it cannot read.
	if err != nil && (in.program != nil || in.Input != "") {
		return request, web.Problemf(http.StatusBadRequest, "invalid", "the query: %.200v", err).WithHint("percent-encode its values: %3B for ; and %25 for %")
	}
	if err := to.setPause(r, in.program != nil || in.Input != "" || in.wantsBytes()); err != nil {
		return request, err
	}
	switch {
	case in.Input == "" && in.Arg != "":
		err = web.Problemf(http.StatusUnprocessableEntity, "invalid", "arg is only for input=body").WithHint("send the argument as the body")
	case in.Input == "" && g.mayStream(r, in, maxMessage):
		err = b.beginUpload(to, r)
	case in.Input == "":
		request, err = b.readArgument(to.w, r, in, maxMessage)
	case in.mode.Unattended > 0:
		err = web.Problemf(http.StatusUnprocessableEntity, "unattended", "the body cannot be the input of a run").
			WithHint("start the run, then send its input to " + pathRuns + "/ID/messages")
	default:
		if b.Data, err = value.ParseJSON([]byte(cmp.Or(in.Arg, string(value.Null)))); err != nil {
			err = upload.NotJSON(fmt.Errorf("arg: %w", err))
		}
	}
	if p, ok := errors.AsType[*web.Problem](err); ok && p.Code == "json" && in.program != nil {
		p.Hint = programHint
	}
	if err == nil && in.program != nil {
		err = b.readProgram(in, query)
	}
	if err == nil && in.Input != "" {
		err = g.readInput(to, r, in)
	}
	return request, err
}

// readArgument reads the argument of a request into b. If the request has a key or an id, it also returns the hashes of
// all that must be the same when the request is repeated. maxMessage is the size of the largest message of the cluster.
func (b *body) readArgument(w http.ResponseWriter, r *http.Request, in *runInput, maxMessage int) (request queue.RequestHashes, err error) {
	limit, cost := b.g.cfg.MaxBody, int64(costJSON)
	if isBinary(in.Type) { // The body becomes the message. JSON, in contrast, may shrink when encoded.
		limit = min(limit, int64(maxMessage))
	}
	if in.Type == web.Bytes {
		cost = costBytes
	} else if in.mode.Unattended > 0 {
		cost = costRun
	}
	if err := b.Load(w, r, limit, cost); err != nil {
		if p, ok := errors.AsType[*web.Problem](err); ok && cost == costRun && p.Code == string(job.CodeTooLarge) {
			p.Hint = runHint + strings.TrimPrefix(p.Hint, "send less at once, ")
		}
		return request, err
	}
	if in.Key != "" || in.mode.Run != (identity.UUID{}) {
		request = in.hashes(keyOwner(r.Context()), r.URL.Query(), b.Data, formatOf(r.Header))
	}
	switch in.Type {
	case web.Bytes: // Bytes are passed on as they are.
	case web.CBOR: // A pool converts CBOR to JSON, where one byte may become six.
		err = b.Reserve(costBytes * int64(len(b.Data)+value.CBOR(b.Data).SizeAsJSON()))
	default:
		err = b.takeJSON()
	}
	return request, err
}

// takeJSON checks that b has JSON, and makes it compact. An empty body becomes null.
func (b *body) takeJSON() (err error) {
	if len(bytes.TrimSpace(b.Data)) == 0 {
		b.Data = []byte(value.Null)
	} else if b.Data, err = value.TakeJSON(b.Data); err != nil {
		return upload.NotJSON(err)
	}
	return nil
}

// work describes the job of in. arg is its argument, and timeout may be zero.
func (in *runInput) work(arg []byte, timeout time.Duration) job.Work {
	w := job.Work{Actor: in.Name, NoWait: !in.Wait, Spec: in.mode.Spec}
	w.Endpoint = in.Endpoint
	w.Arg = arg
	w.NoInput = in.NoInput && in.mode.Unattended > 0
	w.Avoid = parseAvoid(in.Avoid)
	w.Timeout = timeout
	w.Kill = in.Kill
	switch {
	case in.program != nil:
		w.Arg = nil
		w.Program = in.program.ExecArgs()
		w.NoInput = !in.program.TakesInput()
	case in.Input != "":
		w.Expect = job.OnlyTask
	case in.Type == web.CBOR:
		w.Expect = job.OnlyCBOR
	case in.Type == web.Bytes:
		w.Arg = nil
		w.Bytes = arg
	}
	return w
}

// parseAvoid returns the actors in the header X-Tandem-Avoid.
func parseAvoid(header string) (actors []string) {
	if header == "" {
		return nil
	}
	for text := range strings.SplitSeq(header, ",") {
		text = strings.TrimSpace(text)
		if name, err := url.PathUnescape(text); err == nil {
			text = name
		}
		actors = append(actors, text)
	}
	return actors
}
