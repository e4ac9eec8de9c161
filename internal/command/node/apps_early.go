package node

import (
	"context"
	"io"
	"syscall"

	"github.com/tandem-actors/tandem/internal/command/poolset"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// earlyWorkers holds the processes that have imported the apps of a starting node, until their pools take them as workers.
// If it is nil, those processes end when they have printed their settings.
type earlyWorkers struct {
	port   *gateway.JobsPort
	byPool map[string]*pool.Early
}

// newEarlyWorkers returns nil if no such process could become a worker. The caller must close the result.
func newEarlyWorkers() *earlyWorkers {
	if !pool.MayStartEarly() {
		return nil
	}
	port, err := gateway.OpenJobsPort()
	if err != nil { // The pools will report it.
		return nil
	}
	return &earlyWorkers{port: port, byPool: map[string]*pool.Early{}}
}

// start runs command, prepared for an app that has the default settings. The caller must pass the result to keep.
func (w *earlyWorkers) start(ctx context.Context, command, env []string, concurrency int, stdout, stderr io.Writer) (*pool.Early, error) {
	dir, _ := syscall.Getwd() // Like Python's, it has no symbolic links. Without it, the guess is wrong.
	guess := pool.Config{Command: command, Dir: dir, Concurrency: concurrency, Calls: []string{"app"}}
	return pool.StartEarly(ctx, pool.EarlyStart{Guess: guess, Env: env, Gateway: w.port.URL(), MaxSettings: maxSettings, Stdout: stdout, Stderr: stderr})
}

// keep holds e for the one of pools that it fits, and otherwise ends it. e may be nil.
func (w *earlyWorkers) keep(ctx context.Context, e *pool.Early, pools poolset.Configs) {
	if e == nil {
		return
	}
	for name, cfg := range pools {
		if e.Fits(cfg) {
			w.byPool[name] = e
			return
		}
	}
	e.Close(ctx)
}

// fitting ends the processes that no longer fit their pools, or all if any pool has limits. It returns the processes by
// pool, including the ended ones.
func (w *earlyWorkers) fitting(ctx context.Context, pools poolset.Configs) map[string]*pool.Early {
	if w == nil {
		return nil
	}
	hasLimits := false // A node can make control groups only while no child shares its own.
	for _, cfg := range pools {
		hasLimits = hasLimits || cfg.Limits != pool.Limits{}
	}
	for name, e := range w.byPool {
		if hasLimits || !e.Fits(pools[name]) {
			e.Close(ctx)
		}
	}
	return w.byPool
}

// jobsPort returns the port that the processes know, or nil.
func (w *earlyWorkers) jobsPort() *gateway.JobsPort {
	if w == nil {
		return nil
	}
	return w.port
}

// close ends what no pool has taken. It may be called twice.
func (w *earlyWorkers) close(ctx context.Context) {
	if w == nil {
		return
	}
	for _, e := range w.byPool {
		e.Close(ctx)
	}
	w.port.Close()
}
