package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// Headers of answers.
const (
	headerContext  = "X-Tandem-Context"
	headerRun      = "X-Tandem-Run"
	headerReplayed = "Idempotency-Replayed"
	headerApplied  = "Preference-Applied"
)

// An answer is the result of a call, or the problem with it.
type answer struct {
	body    []byte // Empty if there is a problem.
	kind    string // The content type; if empty, it is JSON.
	problem *web.Problem
	run     *journal.Run // Instead of a result: the run that has started.
}

// failure returns the answer for err, with which the work of target ended.
func failure(err error, target identity.ActorID) *answer {
	return &answer{problem: explain(err, target)}
}

// run runs the endpoint that a request names, and answers the request.
func (g *Gateway) run(w http.ResponseWriter, r *http.Request, in *runInput) error {
	n, err := g.ready()
	if err != nil {
		return err
	}
	j, err := g.jobs.begin(r.Context(), n, &job{actor: in.Name, endpoint: in.Endpoint, client: r.RemoteAddr})
	if err != nil {
		return err
	}
	defer g.jobs.end(j)
	defer context.AfterFunc(r.Context(), j.left)()
	w.Header().Set(headerContext, j.id.String())
	to := &reply{w: w, j: j, kind: web.StreamOf(in.Accept), pause: g.cfg.Heartbeat}
	switch a := g.work(to, r, n, j, in); {
	case a != nil && a.run != nil:
		g.jobs.end(j) // Its id is now that of the run.
		g.answerRun(to, r, n, *a.run, in.async)
		return nil
	case a != nil:
		to.end(a)
	}
	g.logCancel(j)
	return nil
}

// logCancel logs why the work of j was canceled here, if it was.
func (g *Gateway) logCancel(j *job) {
	if cause := context.Cause(j.ctx); cause != nil {
		g.cfg.Logger.Info("request canceled", slog.String("context", j.id.String()), slog.String("actor", j.actor),
			slog.String("endpoint", j.endpoint), slog.String("reason", cause.Error()))
	}
}

// work reads the request and runs the endpoint for j. It returns nil if it has answered
// with a stream.
func (g *Gateway) work(to *reply, r *http.Request, n *cluster.Node, j *job, in *runInput) *answer {
	nobody := identity.ActorID{}
	in.Type, _, _ = mime.ParseMediaType(in.Type) // Without parameters, in lower case; an invalid one counts as JSON.
	body := &body{memory: &g.memory}
	defer body.free()
	limit := g.cfg.MaxBody
	if isBinary(in.Type) { // It is sent as it is. JSON may be longer than the message that it becomes.
		limit = min(limit, int64(n.MaxMessage()))
	}
	if err := body.read(to.w, r, limit); err != nil {
		return failure(err, nobody)
	}
	arg := body.data.Bytes()
	if !isBinary(in.Type) {
		values, err := body.values(false)
		if err != nil {
			return failure(err, nobody)
		}
		arg = slices.Concat(values...).OrNull()
	}
	if err := in.readMode(r.Header); err != nil {
		return failure(err, nobody)
	}
	wait, preferred, err := timeoutOf(r.Header)
	if err != nil {
		return failure(err, nobody)
	}
	if preferred && wait <= g.cfg.MaxWait {
		to.w.Header().Set(headerApplied, fmt.Sprintf("wait=%d", int(wait.Seconds())))
	}
	if in.Key == "" {
		a, _ := g.try(to, n, j, in, arg, wait)
		return a
	}
	return g.once(to.w, web.Owner(j.ctx), in, body.data.Bytes(), func() (*answer, bool) { return g.try(to, n, j, in, arg, wait) })
}

// once returns the answer that the Idempotency-Key of a request has, or that of run. It
// keeps the latter if it is final.
func (g *Gateway) once(w http.ResponseWriter, owner string, in *runInput, text []byte, run func() (a *answer, final bool)) *answer {
	hash := sha256.New()
	_, _ = fmt.Fprintf(hash, "%q %q %q ", in.Name, in.Endpoint, in.Type) // A hash never fails.
	if in.unattended > 0 {                                               // The answer leads to output that only its owner may read.
		_, _ = fmt.Fprintf(hash, "run of %q ", owner)
	}
	_, _ = hash.Write(text)
	first, err := g.keys.begin(in.Key, [sha256.Size]byte(hash.Sum(nil)), time.Now())
	if err != nil {
		return failure(err, identity.ActorID{})
	}
	if first != nil {
		w.Header().Set(headerReplayed, "true")
		return first
	}
	var kept *answer // It stays nil if run panics.
	defer func() { g.keys.end(in.Key, kept) }()
	a, final := run()
	if final {
		kept = a
	}
	return a
}

// try runs the endpoint of an actor that does not refuse the work. The answer is
// nil if it was a stream. It is final if an endpoint has run to its end; work that was
// refused, canceled or lost may be tried again.
func (g *Gateway) try(to *reply, n *cluster.Node, j *job, in *runInput, arg []byte, wait time.Duration) (a *answer, final bool) {
	ctx, stop := within(j.ctx, min(cmp.Or(wait, g.cfg.MaxWait), g.cfg.MaxWait))
	defer stop()
	if !isBinary(in.Type) && !in.async {
		to.hold()
	}
	target, err := j.spread(ctx, n, func(p *cluster.Portal) (err error) {
		switch {
		case in.unattended > 0:
			a, err = startRun(ctx, n, p, runs.Spec{Endpoint: in.Endpoint, Arg: arg, Unattended: in.unattended, Timeout: wait})
		case isBinary(in.Type):
			a, err = binary(ctx, p, in, arg)
		default:
			a, err = g.attempt(ctx, to, j, p, in, arg, wait)
		}
		return err
	})
	if err != nil {
		a = failure(err, target)
	}
	return a, !target.IsZero() && a != nil && (a.problem == nil || a.problem.Code == codeFailed)
}

// spread gives the work of j to an actor, as [cluster.Node.Spread] does. It also returns the actor
// whose error that is: the first one, unless another one has begun the work.
func (j *job) spread(ctx context.Context, n *cluster.Node, do func(p *cluster.Portal) error) (target identity.ActorID, err error) {
	err = n.Spread(ctx, j.actor, func(p *cluster.Portal) error {
		j.given.Store(true)
		err := do(p)
		if target.IsZero() || !p.Refused(err, cluster.ErrBusy) && !p.Refused(err, cluster.ErrDraining) {
			target = p.ID()
		}
		return err
	})
	if remote, ok := errors.AsType[*cluster.RemoteError](err); ok && target.IsZero() { // A pool has refused to let the work wait.
		target = remote.Source
	}
	return target, err
}

// isBinary reports whether a body of that type is sent to the endpoint as it is.
func isBinary(kind string) bool { return kind == web.Bytes || kind == web.CBOR }

// binary calls the endpoint of p with a body that needs no conversion: bytes, or a value
// in CBOR.
func binary(ctx context.Context, p *cluster.Portal, in *runInput, body []byte) (*answer, error) {
	var ret []byte
	var err error
	if in.Type == web.CBOR {
		ret, err = cluster.Func[value.CBOR, value.CBOR](in.Endpoint).Call(ctx, p, body)
	} else {
		ret, err = cluster.Func[[]byte, []byte](in.Endpoint).Call(ctx, p, body)
	}
	if p.Refused(err, cluster.ErrWrongKind) {
		return nil, web.Problemf(http.StatusUnsupportedMediaType, "streams", "%s/%s returns a stream", in.Name, in.Endpoint).WithHint("send JSON")
	}
	if err != nil {
		return nil, err
	}
	return &answer{body: ret, kind: in.Type}, nil
}

// attempt runs the endpoint of p. It returns no answer if it has answered with a stream,
// which may last for limit.
func (g *Gateway) attempt(ctx context.Context, to *reply, j *job, p *cluster.Portal, in *runInput, arg value.JSON, limit time.Duration) (*answer, error) {
	ret, isTask, err := g.caller.Call(ctx, p, in.Endpoint, arg)
	switch {
	case err != nil:
		return nil, err
	case !isTask:
		return &answer{body: ret}, nil
	case in.Key != "":
		return nil, web.Problemf(http.StatusUnprocessableEntity, "key-stream", "%s/%s returns a stream, which cannot be repeated", in.Name, in.Endpoint).
			WithHint("leave out Idempotency-Key")
	case to.kind == "" && in.Accept != "" && !strings.Contains(in.Accept, "*"):
		return nil, web.Problemf(http.StatusNotAcceptable, "streams", "%s/%s returns a stream", in.Name, in.Endpoint).
			WithHint("accept " + web.Lines + " or " + web.SSE)
	}
	ctx, stop := within(j.ctx, limit)
	defer stop()
	return nil, g.stream(ctx, to, j, p, in, arg)
}

// within returns ctx with the timeout d, or without one if d is zero.
func within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}
