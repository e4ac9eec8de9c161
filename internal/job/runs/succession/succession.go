// Package succession settles what earlier instances of a node have left in its notes.
//
// For each of them, a [Successor] takes these steps. Each step can be repeated, so a crash between two costs nothing.
//
//  1. It kills the processes of the instance. That needs no server, and comes before the node takes work.
//  2. It delivers the large results and the ends that the store may lack, each snooze with its request.
//  3. It returns the queued runs that the instance has provably not begun.
//  4. It reports that the instance has ended, which makes its other runs lost.
//  5. It removes the notes.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	S1  An instance is reported as ended only when its ends are stored, and none of
//	    its processes is left.
//	S2  Of an instance that may be alive, only the ends are delivered.
//	S3  A run is returned only if complete notes lack it.
//	S4  Notes stay until the store has all that they prove.
//	S5  If a node has changed its address, keys or realm, ends are delivered only to a
//	    store that has one of their runs on that instance.
//	S6  A restored cluster gets the notes from its original, and they stay for that. The
//	    original gets none from its copy.
package succession

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

const (
	// killTimeout is how long one attempt waits for killed processes to end.
	//
	// Limit (failures): Wait of a starting node for the processes that its predecessor has left: {}. The node takes work,
	// but the runs of the predecessor stay `unknown` while the kernel keeps such a process.
	killTimeout = 5 * time.Second
	// roundPause is the pause between attempts, and between looks for nodes that have died beside this one.
	roundPause = 2 * time.Second
)

// A Successor settles the notes of one directory. It is not safe for concurrent use.
type Successor struct {
	dir       *notes.Dir
	log       *slog.Logger
	kill      func(ctx context.Context, processes string) (killed int, err error)
	unsettled []*predecessor
}

// A predecessor is an instance whose notes are not settled yet.
type predecessor struct {
	*notes.Left
	killErr       error // Why some of its processes may be left, or nil.
	isDoneKilling bool  // No further attempt to kill them is needed, or could help.
	delivered     int   // How many of Ends the store has.
	returned      int
	isLogged      bool // A failure to settle it has been logged.

	areRunsSettled bool // Only its large results may be left to deliver.
}

// Begin reads the notes in the directory of cfg, and kills what their authors have left. It must be called before
// this process starts any job.
func Begin(ctx context.Context, cfg notes.Config, log *slog.Logger) *Successor {
	lockDir := filepath.Dir(cfg.Path) // The directory of the notes may be removed when it is empty.
	s := &Successor{dir: notes.In(cfg, log), log: log}
	s.kill = func(ctx context.Context, processes string) (int, error) { return killLineage(ctx, processes, lockDir) }
	if !cfg.IsTemporary { // A temporary cluster ends with its container.
		if err := process.LockLineage(lockDir); err != nil {
			// Log: If this container is killed, its runs stay `unknown` until their limits. Remove the cause in `error`, or
			// make Tandem its first process.
			log.Warn("a restart of this container cannot settle its runs", slog.Any("error", err))
		}
	}
	s.scanAndKill(ctx)
	return s
}

// MoveTo is [notes.Dir.MoveTo], for a node that learns its cluster only after Begin.
func (s *Successor) MoveTo(cluster string, earlier []string) {
	s.dir.MoveTo(cluster, earlier)
	for _, p := range s.unsettled {
		s.dir.Place(p.Left)
	}
}

// CreateNotes starts the notes of node, which runs in this process. The caller must close them.
func (s *Successor) CreateNotes(node identity.NodeID) *notes.File {
	lineage, _ := json.Marshal(process.OwnLineage()) // All of its types can be encoded.
	return s.dir.Create(notes.Author{Node: node, Processes: string(lineage)})
}

// killLineage kills the processes that an earlier instance of the node started. processes is the JSON from its notes
// that says how to find them. If that is unreadable, nobody can tell whether some are left.
func killLineage(ctx context.Context, processes, lockDir string) (killed int, err error) {
	var l process.Lineage
	if err := json.Unmarshal([]byte(processes), &l); err != nil {
		return 0, errors.Join(process.ErrCannotTell, err)
	}
	l.Lock.Dir = lockDir
	return l.End(ctx)
}

// Run reports to the store, in the name of self, what became of the runs of earlier instances of this node. Each
// instance leaves notes about its runs in the state directory. It retries periodically until ctx is done, and logs only
// the first failure for each instance. It also picks up the notes of nodes that share the directory and end later, and
// kills the processes that they left behind in a crash.
func (s *Successor) Run(ctx context.Context, q *queue.Client, self identity.NodeID) {
	for {
		s.unsettled = slices.DeleteFunc(s.unsettled, func(p *predecessor) bool {
			err := s.settle(ctx, q, self, p)
			if err != nil && !p.isLogged && ctx.Err() == nil {
				p.isLogged = true
				// Log: The node keeps the notes of its predecessor `node`, and tries again until the registrars have them.
				s.log.Warn("runs of an earlier node are not settled yet", slog.String("node", p.Node.String()), slog.Any("error", err))
			}
			return err == nil
		})
		if sleep.For(ctx, roundPause) != nil {
			return
		}
		s.scanAndKill(ctx)
	}
}

// scanAndKill scans the state directory for new files left by nodes that have ended, adds these nodes to those whose
// runs must be reported, and kills the processes that crashed ones left behind. A reboot or an orderly stop leaves
// none.
func (s *Successor) scanAndKill(ctx context.Context) {
	for _, left := range s.dir.Scan() {
		s.unsettled = append(s.unsettled, &predecessor{Left: left})
	}
	for _, p := range s.unsettled {
		if p.Fate == provenance.Crashed && !p.isDoneKilling {
			s.killProcesses(ctx, p)
		}
	}
}

// killProcesses tries once to kill the processes that p, an earlier instance of the node, left behind. It records in p
// whether some may live, and whether to try again.
func (s *Successor) killProcesses(ctx context.Context, p *predecessor) {
	ctx, stop := context.WithTimeout(ctx, killTimeout)
	defer stop()
	killed, err := s.kill(ctx, p.Processes)
	p.killErr = err
	// ErrCannotTell means that the processes cannot be identified from here, so another try would not help.
	p.isDoneKilling = err == nil || errors.Is(err, process.ErrCannotTell)
	if err == nil && killed > 0 {
		// Log: The predecessor `node` was killed together with its shims, and these `processes` of its jobs had gone on.
		s.log.Warn("killed what an earlier node has left", slog.String("node", p.Node.String()), slog.Int("processes", killed))
	}
}
