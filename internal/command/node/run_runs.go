package node

import (
	"errors"
	"io"
	"log/slog"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/node/poolset"
)

// runSettings are the settings of node run for runs.
type runSettings struct {
	maxRuns, maxQueued   int
	runOutput, runMemory pool.Bytes
	logDir               string
	logSize              pool.Bytes
	sharedDir            string // where the children of node local keep their notes
	lostAfter            job.LostAfter

	successor *succession.Successor // nil before takeOverNotes, and without a directory for notes
	logs      *runlog.Dir           // nil before openLogs, and without logDir
}

const usageLostAfter = "stop a run when the registrars have not confirmed it for this long, like 5m or never, so that they can call it lost; a run or a function may set its own; also $TANDEM_LOST_AFTER (default: 15m in a group, else never)"

// addRunFlags adds the flags for runs to cmd.
func (s *runSettings) addRunFlags(cmd *cobra.Command) {
	cmd.Flags().Var(&s.lostAfter, "lost-after", usageLostAfter)
	cmd.Flags().IntVar(&s.maxRuns, "max-runs", manager.Defaults.Runs, "how many runs this node keeps at once; further ones are refused because the node is busy")
	cmd.Flags().IntVar(&s.maxQueued, "max-queued", manager.Defaults.Queued, "how many queued runs may wait for each pool of this node; with the default, only the room of the registrars limits them")
	cmd.Flags().TextVar(&s.runOutput, "run-output", pool.Bytes(manager.Defaults.Output), "`size` of the latest output that is kept of each run")
	cmd.Flags().TextVar(&s.runMemory, "run-memory", pool.Bytes(0), "memory `size` for the output of all runs; 0 means 256MiB, or an eighth of the container's memory limit if that is less")
	cmd.Flags().StringVar(&s.logDir, "run-log-dir", "", "directory for this node alone, which gets the whole output of its runs and serves it after a restart, too (default: none)")
	cmd.Flags().TextVar(&s.logSize, "run-log-size", pool.Bytes(runlog.DefaultSize), "`size` of all logs in --run-log-dir; the oldest are removed")
	cmd.Flags().StringVar(&s.sharedDir, "shared-dir", "", "directory for the notes of runs, which other nodes use, too")
	_ = cmd.Flags().MarkHidden("shared-dir") // It fails only if there is no such flag.
}

// openLogs opens the directory for the logs of runs, if there is one. The caller calls release when the node has
// closed.
func (s *runSettings) openLogs(log *slog.Logger) (release func(), err error) {
	release = func() {}
	if s.logDir == "" {
		return release, nil
	}
	var lock io.Closer
	dir, err := statedir.Open(s.logDir)
	if err == nil {
		lock, err = dir.File("logs").Lock()
	}
	if err == nil {
		release = func() { _ = lock.Close() } // Nothing was written.
	}
	if err == nil || errors.Is(err, syscall.ENOSPC) { // A full disk must not keep the node from working.
		s.logs, err = runlog.Open(s.logDir, int64(s.logSize), log)
	}
	if err != nil {
		release()
		return nil, cli.Errorf(cli.Failed, "give each node a directory of its own, to which it can write", "--run-log-dir: %w", err)
	}
	return release, nil
}

// newManager returns the manager of the runs of n, and connects pools to it. They must not have started yet. Through it,
// they declare themselves to the queue, and take the queued runs for which their jobs wait.
func (r *runner) newManager(n *cluster.Node, pools *poolset.Set, log *slog.Logger) (*manager.Manager, error) {
	limits := manager.Limits{
		Runs: r.maxRuns, Queued: r.maxQueued, Output: int(r.runOutput), Memory: int(r.runMemory),
		OwnerRuns: r.ownerRuns, OwnerArgs: int(r.ownerMemory),
	}
	m, err := manager.New(n, limits, log, manager.WithLogs(r.logs), manager.WithPools(pools.Find), manager.WithSpawning(pools.IsSpawning),
		manager.WithNotes(r.successor), manager.WithLostAfter(time.Duration(r.lostAfter)))
	if err == nil {
		pools.Declare = m.Declare
		pools.TakeLent = m.TakeLent
	}
	return m, err
}
