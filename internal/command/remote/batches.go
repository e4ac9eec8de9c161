package remote

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

// Batches is a [batches.Client] for a command. It fills in [batches.Ref.Me].
type Batches interface {
	Describe(ctx context.Context, ref batches.Ref) (batches.Batch, error)
	Recent(ctx context.Context, label, by string, limit int) (batches.BatchList, error)
	Change(ctx context.Context, ref batches.Ref, change batches.Change) (batches.Batch, error)
	Cancel(ctx context.Context, ref batches.Ref, reason string, kill bool) (batches.Selection, int, error)
	Retry(ctx context.Context, ref batches.Ref, r batches.Retry) (batches.Retried, error)
	RetryRun(ctx context.Context, run journal.Run, r batches.Retry) (repeat journal.Run, isNew bool, err error)
	Release(ctx context.Context, r batches.Release) (int, error)
	// SetSize fills in the owner.
	SetSize(ctx context.Context, size queue.Size) error
}

const (
	hintBatches   = "list the batches with: node batch; --by OWNER takes the label of somebody else"
	hintAmbiguous = "give the whole id, which node batch -o wide shows; --by OWNER selects the runs of one owner"
	hintNotKept   = "--env gives variables again, and --no-input an empty input; otherwise start the work again with node exec"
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

// joinedBatches acts in the name of a node.
type joinedBatches struct {
	client batches.Client
	me     string
}

func (c *joined) Batches() Batches {
	return joinedBatches{batches.ClientOf(c.Node), job.Owner(c.Node.ID().Name)}
}

// with calls f for the runs that ref stands for.
func with[T any](ctx context.Context, c joinedBatches, ref batches.Ref, f func(batches.Selection) (T, error)) (result T, err error) {
	ref.Me = c.me
	s, err := c.client.Find(ctx, ref)
	if err == nil {
		result, err = f(s)
	}
	return result, ExplainBatch(err)
}

func (c joinedBatches) Describe(ctx context.Context, ref batches.Ref) (batches.Batch, error) {
	return with(ctx, c, ref, func(s batches.Selection) (batches.Batch, error) { return c.client.Describe(ctx, s) })
}

func (c joinedBatches) Recent(ctx context.Context, label, by string, limit int) (batches.BatchList, error) {
	list, err := c.client.Recent(ctx, label, by, c.me, limit)
	return list, ExplainBatch(err)
}

func (c joinedBatches) Change(ctx context.Context, ref batches.Ref, change batches.Change) (batches.Batch, error) {
	ref.ReachesAll = true
	return with(ctx, c, ref, func(s batches.Selection) (batches.Batch, error) { return c.client.Change(ctx, s, change) })
}

func (c joinedBatches) Cancel(ctx context.Context, ref batches.Ref, reason string, kill bool) (meant batches.Selection, canceled int, err error) {
	ref.ReachesAll = true
	canceled, err = with(ctx, c, ref, func(s batches.Selection) (int, error) {
		meant = s
		return c.client.Cancel(ctx, s, reason, kill)
	})
	return meant, canceled, err
}

func (c joinedBatches) Retry(ctx context.Context, ref batches.Ref, r batches.Retry) (batches.Retried, error) {
	return with(ctx, c, ref, func(s batches.Selection) (batches.Retried, error) { return c.client.Retry(ctx, s, c.me, r) })
}

func (c joinedBatches) RetryRun(ctx context.Context, run journal.Run, r batches.Retry) (journal.Run, bool, error) {
	repeat, isNew, err := c.client.RetryRun(ctx, run, r)
	return repeat, isNew, ExplainBatch(err)
}

func (c joinedBatches) Release(ctx context.Context, r batches.Release) (int, error) {
	n, err := c.client.Release(ctx, r)
	return n, ExplainBatch(err)
}

func (c joinedBatches) SetSize(ctx context.Context, size queue.Size) error {
	size.Owner = c.me
	_, err := c.client.Queue.Ask(ctx, &size)
	return ExplainBatch(err)
}

// gatewayBatches acts in the name of a token.
type gatewayBatches struct{ gw *client.Client }

func (c viaGateway) Batches() Batches { return gatewayBatches(c) }

// How long a gateway gets to answer. Retry and Release take as long as their runs are many, and may be repeated.
const (
	countTimeout  = 3 * time.Minute
	changeTimeout = time.Hour
)

// explainBatchProblem is [ExplainBatch] for an error of a gateway.
func explainBatchProblem(err error) error {
	p, ok := errors.AsType[*web.Problem](err)
	switch {
	case errors.As(err, new(*client.ConnectionError)) && cli.AboutKeys(err) == nil:
		return cli.Errorf(cli.Unreachable, "check --gateway, and repeat the command", "%w", marked{err, cluster.ErrUnreachable})
	case !ok:
	case p.Code == gateway.CodeBatchNotFound:
		return cli.Errorf(cli.NotFound, hintBatches, "%w", marked{err, batches.ErrUnknown})
	case p.Code == "ambiguous":
		return cli.Errorf(cli.Usage, hintAmbiguous, "%w", marked{err, batches.ErrAmbiguous})
	case p.Code == gateway.CodeNotKept:
		return cli.Errorf(cli.Failed, hintNotKept, "%w", err)
	}
	return explainRead(err)
}

func (c gatewayBatches) Describe(ctx context.Context, ref batches.Ref) (batches.Batch, error) {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	b, err := c.gw.Batch(ctx, ref)
	return b, explainBatchProblem(err)
}

func (c gatewayBatches) Recent(ctx context.Context, label, by string, limit int) (batches.BatchList, error) {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	list, err := c.gw.Batches(ctx, label, by, limit)
	return list, explainBatchProblem(err)
}

func (c gatewayBatches) Change(ctx context.Context, ref batches.Ref, change batches.Change) (batches.Batch, error) {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	b, err := c.gw.ChangeBatch(ctx, ref, change)
	return b, explainBatchProblem(err)
}

func (c gatewayBatches) Cancel(ctx context.Context, ref batches.Ref, reason string, kill bool) (batches.Selection, int, error) {
	answer, err := c.gw.CancelBatch(ctx, ref, reason, kill)
	return answer.Selection, answer.Canceled, explainBatchProblem(err)
}

func (c gatewayBatches) Retry(ctx context.Context, ref batches.Ref, r batches.Retry) (batches.Retried, error) {
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	result, err := c.gw.RetryBatch(ctx, ref, r)
	return result, explainBatchProblem(err)
}

func (c gatewayBatches) RetryRun(ctx context.Context, run journal.Run, r batches.Retry) (journal.Run, bool, error) {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	repeat, isNew, err := c.gw.RetryRun(ctx, run.ID, r)
	return repeat, isNew, explainBatchProblem(err)
}

func (c gatewayBatches) Release(ctx context.Context, r batches.Release) (int, error) {
	ctx, stop := context.WithTimeout(ctx, changeTimeout)
	defer stop()
	n, err := c.gw.Release(ctx, r)
	return n, explainBatchProblem(err)
}

func (c gatewayBatches) SetSize(ctx context.Context, size queue.Size) error {
	ctx, stop := context.WithTimeout(ctx, describeTimeout)
	defer stop()
	return explainBatchProblem(c.gw.SizeBatch(ctx, size))
}
