package runner

import (
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// openLogs opens the directory for the logs of runs, if there is one. The caller calls release when the node has
// closed.
func (n *Node) openLogs() (release func(), err error) {
	release = func() {}
	if n.cfg.RunLogDir == "" {
		return release, nil
	}
	var lock io.Closer
	dir, err := statedir.Open(n.cfg.RunLogDir)
	if err == nil {
		lock, err = dir.File("logs").Lock()
	}
	if err == nil {
		release = func() { _ = lock.Close() } // Nothing was written.
	}
	if err == nil || errors.Is(err, syscall.ENOSPC) { // A full disk must not keep the node from working.
		n.runLogs, err = runlog.Open(n.cfg.RunLogDir, int64(n.cfg.RunLogSize), n.log)
	}
	if err != nil {
		release()
		return nil, usererr.Errorf(usererr.Failed, "give each node a directory of its own, to which it can write", "--run-log-dir: %w", err)
	}
	return release, nil
}

// newManager returns the manager of the runs of n, and connects the pools to it. They must not have started yet. Through it,
// they declare themselves to the queue, and take the queued runs for which their jobs wait.
func (n *Node) newManager() (*manager.Manager, error) {
	limits := manager.Limits{
		Runs: n.cfg.MaxRuns, Queued: n.cfg.MaxQueued, Output: int(n.cfg.RunOutput), Memory: int(n.cfg.RunMemory),
		OwnerRuns: n.cfg.OwnerRuns, OwnerArgs: int(n.cfg.OwnerMemory),
	}
	if err := nodebackend.Attach(n.cluster); err != nil { // First, because Go programs ask any node with a manager.
		return nil, err
	}
	m, err := manager.New(n.cluster, limits, n.log, manager.WithLogs(n.runLogs), manager.WithPools(n.pools.Find), manager.WithSpawning(n.pools.IsSpawning),
		manager.WithNotes(n.successor), manager.WithLostAfter(time.Duration(n.cfg.LostAfter)))
	if err == nil {
		n.pools.Declare = m.Declare
		n.pools.TakeLent = m.TakeLent
	}
	return m, err
}
