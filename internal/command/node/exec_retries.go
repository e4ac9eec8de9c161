package node

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
)

// retryFlagNames are the names of the retryFlags.
var retryFlagNames = []string{"retries", "retry-on", "retry-delay", "requeue-on-drain", "deploy-wait"}

// retryFlags say how a failed run is tried again.
type retryFlags struct {
	retries, on, delay, deployWait string
	requeue                        bool
}

const usageRequeue = "if the stop of its machine cancels a run, queue it again without using up a retry"

func addRetryFlags(cmd *cobra.Command) *retryFlags {
	r, f := new(retryFlags), cmd.Flags()
	f.StringVar(&r.retries, "retries", "", "try a failed run again, up to `N` times (default: as its function says, or 0)")
	f.StringVar(&r.on, "retry-on", "", "retry after these `ENDS`: error, timeout, drained, lost (default: as its function says, or error,drained)")
	f.StringVar(&r.delay, "retry-delay", "", "the `TIME` before the first retry; later pauses are longer (default: as its function says, or 1s)")
	f.StringVar(&r.deployWait, "deploy-wait", "", "wait this `TIME` for a machine whose code can take the run (default: as its function says, or 0s)")
	f.BoolVar(&r.requeue, "requeue-on-drain", false, usageRequeue)
	return r
}

// parse sets the fields of spec whose flags are given.
func (r *retryFlags) parse(cmd *cobra.Command, spec *job.Spec) (err error) {
	given := cmd.Flags().Changed
	if given("retries") {
		if spec.Retries, err = job.ParseRetries(r.retries); err != nil {
			return cli.Errorf(cli.Usage, "say how many attempts may follow the first", "--retries %.40q: %w", r.retries, err)
		}
	}
	if given("requeue-on-drain") {
		spec.RequeueOnDrain = &r.requeue
	}
	if given("retry-on") {
		if spec.RetryOn, err = job.ParseRetryOn(r.on); err != nil {
			return cli.Errorf(cli.Usage, "write it like --retry-on error,timeout", "--retry-on %.40q: %w", r.on, err)
		}
	}
	if given("deploy-wait") {
		if spec.DeployWait, err = job.ParseDeployWait(r.deployWait); err != nil {
			return cli.Errorf(cli.Usage, "say how long a deploy may take", "--deploy-wait %.40q: %w", r.deployWait, err)
		}
	}
	if given("retry-delay") {
		if spec.RetryDelay, err = job.ParseRetryDelay(r.delay); err != nil {
			return cli.Errorf(cli.Usage, "say how long the first retry waits", "--retry-delay %.40q: %w", r.delay, err)
		}
	}
	return nil
}
