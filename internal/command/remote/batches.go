package remote

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// Batches finds and changes batches and groups of failures in the name of the user. Its errors have exit codes and hints.
type Batches interface {
	Describe(ctx context.Context, ref batches.Ref) (batches.Batch, error)
	Recent(ctx context.Context, label, by string, limit int) (batches.BatchList, error)
	Change(ctx context.Context, ref batches.Ref, change batches.Change) (batches.Batch, error)
	Cancel(ctx context.Context, ref batches.Ref, reason string, kill bool) (batches.Selection, int, error)
	Retry(ctx context.Context, ref batches.Ref, r batches.Retry) (batches.Retried, error)
	RetryRun(ctx context.Context, run journal.Run, r batches.Retry) (repeat journal.Run, isNew bool, err error)
	Release(ctx context.Context, r batches.Release) (int, error)
	Failures(ctx context.Context, q failures.Query) (failures.Report, error)
	RetryFailures(ctx context.Context, q failures.Query, r batches.Retry) (failures.Retried, error)
	// SetSize fills in the owner.
	SetSize(ctx context.Context, size queue.Size) error
}

const (
	hintBatches   = "list the batches with: tandem batch; --by OWNER takes the label of somebody else"
	hintAmbiguous = "give the whole id, which tandem batch -o wide shows; --by OWNER selects the runs of one owner"
	hintNotKept   = "--env gives variables again, and --no-input an empty input; otherwise start the work again with tandem exec"
)

// ExplainBatch gives an error of a [batches.Client] an exit code and a hint.
func ExplainBatch(err error) error {
	switch {
	case errors.Is(err, batches.ErrUnknown):
		return cli.Errorf(cli.NotFound, hintBatches, "%w", err)
	case errors.Is(err, batches.ErrAmbiguous):
		return cli.Errorf(cli.Usage, hintAmbiguous, "%w", err)
	case errors.As(err, new(*runs.NotKeptError)):
		return cli.Errorf(cli.Failed, hintNotKept, "%w", err)
	case errors.Is(err, batches.ErrInvalid), errors.Is(err, batches.ErrNotQueued):
		return cli.Errorf(cli.Usage, "", "%w", err)
	}
	return ExplainRun(err)
}

// gatewayBatches implements [Batches].
type gatewayBatches struct{ gw *client.Client }

func (c viaGateway) Batches() Batches { return gatewayBatches(c) }

// How long a gateway gets to answer. Retry and Release take as long as their runs are many, and may be repeated.
const (
	countTimeout  = 3 * time.Minute
	changeTimeout = time.Hour
)

// withGatewayTimeout limits the wait for a gateway that may have frozen. An in-process gateway needs no such limit.
func withGatewayTimeout(ctx context.Context, gw *client.Client, timeout time.Duration) (context.Context, context.CancelFunc) {
	if gw.IsInProcess() {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// explainBatchProblem gives the error of a request about batches an exit code and a hint.
func explainBatchProblem(err error) error {
	p, ok := errors.AsType[*web.Problem](err)
	switch {
	case errors.As(err, new(*client.ConnectionError)) && usererr.AboutKeys(err) == nil:
		return cli.Errorf(cli.Unreachable, "check --gateway, and repeat the command", "%w", classifiedError{err, cluster.ErrUnreachable})
	case errors.As(err, new(*client.ConnectionError)):
		return explainRead(err)
	case !ok:
		return err
	case p.Code == "no-operation": // Its status 404 must not pass for a batch or a schedule that does not exist.
		return unknownRequest(err)
	case p.Code == lookup.CodeBatchNotFound:
		return cli.Errorf(cli.NotFound, hintBatches, "%w", classifiedError{err, batches.ErrUnknown})
	case p.Code == "ambiguous":
		return cli.Errorf(cli.Usage, hintAmbiguous, "%w", classifiedError{err, batches.ErrAmbiguous})
	case p.Code == lookup.CodeNotKept:
		return cli.Errorf(cli.Failed, hintNotKept, "%w", err)
	}
	return explainRead(err)
}

// refusalsOfRuns are the codes with which the queue refuses a new run.
var refusalsOfRuns = []job.Code{job.CodeNotAllowed, job.CodeArgument, job.CodeEndpointNotFound, job.CodeCanceled, api.CodeParentCanceled, api.CodeIDReused}

// explain is explainBatchProblem, but keeps the released exit code of a joined command whose run is refused.
func (c gatewayBatches) explain(err error) error {
	if p, ok := errors.AsType[*web.Problem](err); ok && c.gw.IsInProcess() && slices.Contains(refusalsOfRuns, job.Code(p.Code)) {
		return cli.Errorf(cli.Failed, "", "%w", err)
	}
	return explainBatchProblem(err)
}

func (c gatewayBatches) Describe(ctx context.Context, ref batches.Ref) (batches.Batch, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, countTimeout)
	defer stop()
	b, err := c.gw.Batch(ctx, ref)
	return b, c.explain(err)
}

func (c gatewayBatches) Recent(ctx context.Context, label, by string, limit int) (batches.BatchList, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, countTimeout)
	defer stop()
	list, err := c.gw.Batches(ctx, label, by, limit)
	return list, c.explain(err)
}

func (c gatewayBatches) Change(ctx context.Context, ref batches.Ref, change batches.Change) (batches.Batch, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, countTimeout)
	defer stop()
	b, err := c.gw.ChangeBatch(ctx, ref, change)
	return b, c.explain(err)
}

func (c gatewayBatches) Cancel(ctx context.Context, ref batches.Ref, reason string, kill bool) (batches.Selection, int, error) {
	answer, err := c.gw.CancelBatch(ctx, ref, reason, kill)
	return answer.Selection, answer.Canceled, c.explain(err)
}

func (c gatewayBatches) Retry(ctx context.Context, ref batches.Ref, r batches.Retry) (batches.Retried, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, changeTimeout)
	defer stop()
	result, err := c.gw.RetryBatch(ctx, ref, r)
	return result, c.explain(err)
}

func (c gatewayBatches) RetryRun(ctx context.Context, run journal.Run, r batches.Retry) (journal.Run, bool, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, countTimeout)
	defer stop()
	repeat, isNew, err := c.gw.RetryRun(ctx, run.ID, r)
	return repeat, isNew, c.explain(err)
}

func (c gatewayBatches) Release(ctx context.Context, r batches.Release) (int, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, changeTimeout)
	defer stop()
	n, err := c.gw.Release(ctx, r)
	return n, c.explain(err)
}

func (c gatewayBatches) SetSize(ctx context.Context, size queue.Size) error {
	ctx, stop := withGatewayTimeout(ctx, c.gw, describeTimeout)
	defer stop()
	return c.explain(c.gw.SizeBatch(ctx, size))
}

func (c gatewayBatches) Failures(ctx context.Context, q failures.Query) (failures.Report, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, countTimeout)
	defer stop()
	report, err := c.gw.Failures(ctx, q)
	return report, c.explain(err)
}

func (c gatewayBatches) RetryFailures(ctx context.Context, q failures.Query, r batches.Retry) (failures.Retried, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, changeTimeout)
	defer stop()
	result, err := c.gw.RetryFailures(ctx, q, r)
	return result, c.explain(err)
}
