package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file stops a server that has lost its directory, and has founded a second cluster at the address of its former
// self. Without peers it cannot know that, until the other servers knock. Anybody can knock, so a knock stops only a
// cluster that was just founded and is still unused, and nothing is deleted.

const (
	// Limit (cluster): Time after its founding in which an unused cluster stops if the servers of another one look for
	// their member at its port: {}. Later it only logs that.
	infancy = time.Minute
	// firstKnockWithin is how long a new server has listened at least when it begins to serve. Its parts start meanwhile.
	firstKnockWithin = enroll.KnockPause * 3 / 2
	// nextKnockWithin is how long a server that was stopped by a knock listens for another before it serves again.
	nextKnockWithin = 4 * time.Second
	// knockNotice is the time between two warnings of knocks.
	knockNotice = time.Minute

	// knockedFile is in the state directory of a server that a knock has stopped.
	knockedFile = "knocked"
)

// A doorway decides about the knocks at one start of a server.
type doorway struct {
	knocks    chan enroll.Knock
	founded   time.Time   // Zero unless this start may have made a second cluster.
	listening time.Time   // Since when the port of the API is open.
	hasWork   func() bool // The registrar sets it before it is ready.

	mu        sync.Mutex // Guards the fields below.
	isServing bool
	refusal   error
}

// foundAlone makes the keys of a new cluster.
func (s *Server) foundAlone(ctx context.Context) (*enroll.State, error) {
	if err := s.checkNeedsNoSecret(ctx); err != nil {
		return nil, err
	}
	if len(s.cfg.Secret) > 0 {
		// Log: Further copies with these settings would each make a cluster of their own. If there shall be any, give all of
		// them a database or their peers, and remove this one's directory.
		s.service.Log.Warn("this copy makes a cluster alone", slog.String("reason", "it has a secret, but neither a database nor peers"))
	}
	// A free port is not the address of a former self, and a database knows its cluster.
	isFixed := !s.cfg.HasFreePort && portOf(s.cfg.Registrar.HTTP) != 0
	if isFixed && s.cfg.Registrar.Database == nil {
		s.door.founded = time.Now()
	}
	if err := os.RemoveAll(filepath.Join(s.cfg.StateDir, knockedFile)); err != nil {
		return nil, err
	}
	return enroll.Create(s.cfg.StateDir, nil)
}

// awaitQuiet returns an error if a knock has stopped the last start, and the other cluster still knocks.
func (s *Server) awaitQuiet(ctx context.Context) error {
	marker := filepath.Join(s.cfg.StateDir, knockedFile)
	if _, err := os.Stat(marker); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	l, err := s.listenEarly()
	if err != nil {
		return err
	}
	stop, err := enroll.HearKnocks(l, s.service.State.Pin(), s.door.knocks)
	if err != nil {
		return err
	}
	defer stop()
	for quiet := time.After(nextKnockWithin); ; {
		select {
		case k := <-s.door.knocks:
			if k.Port == portOf(s.cfg.Registrar.HTTP) {
				return s.secondCluster(k)
			}
		case <-quiet:
			s.door.founded = time.Now() // The others may only be restarting.
			return os.Remove(marker)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Server) secondCluster(k enroll.Knock) error {
	hint := fmt.Sprintf("to rejoin, move %s away, and start with --join https://%s and a --token from a server of that cluster: tandem token server; "+
		"to keep a new cluster here, use another port, or run in the other one: tandem servers remove %s", s.cfg.StateDir, k.From, k.Name)
	const format = "this server has founded a second cluster, and does not serve: the server at %s looks for its member %s at this port, which seems to have lost its directory"
	return usererr.Errorf(usererr.Failed, hint, format, k.From, k.Name)
}

// answerKnocks calls stopNode if a knock shows that this is a second cluster. It returns then, or when ctx is done.
func (s *Server) answerKnocks(ctx context.Context, stopNode context.CancelCauseFunc) {
	for noticed := (time.Time{}); ; {
		select {
		case k := <-s.door.knocks:
			if k.Port != portOf(s.cfg.Registrar.HTTP) {
				continue
			}
			if refusal := s.giveWay(k); refusal != nil {
				stopNode(refusal)
				return
			}
			if time.Since(noticed) >= knockNotice {
				// Log: The server at `peer` expects its member `name` at this port, but this cluster is in use and goes
				// on. If both are meant to be one, stop this server, and let it join the other with an empty directory.
				s.service.Log.Warn("another cluster looks for its server here", slog.String("peer", k.From), slog.String("name", k.Name))
				noticed = time.Now()
			}
		case <-ctx.Done():
			return
		}
	}
}

// giveWay returns the error with which the server stops for k, or nil if its cluster goes on.
func (s *Server) giveWay(k enroll.Knock) error {
	d := &s.door
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.founded.IsZero() {
		return nil
	}
	if d.isServing && (time.Since(d.founded) > infancy || s.isInUse()) {
		return nil
	}
	d.refusal = s.secondCluster(k)
	if err := statedir.ReplacePrivate(filepath.Join(s.cfg.StateDir, knockedFile), []byte(d.refusal.Error()+"\n")); err != nil {
		d.refusal = fmt.Errorf("%w; its next start will not know that: %w", d.refusal, err)
	}
	return d.refusal
}

// isInUse reports whether the cluster may have any work, machine or second server.
func (s *Server) isInUse() bool {
	l, err := s.service.State.Ledger()
	hasMembers := len(l.Machines) > 0 || len(l.Servers) > 1
	return err != nil || hasMembers || s.door.hasWork()
}

// open returns the refusal, or else lets the server serve. A new one first gives the others the time for one knock.
func (d *doorway) open(ctx context.Context) error {
	if rest := firstKnockWithin - time.Since(d.listening); rest > 0 && !d.founded.IsZero() {
		_ = sleep.For(ctx, rest) // The node looks at ctx.
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isServing = d.refusal == nil
	return d.refusal
}

// refused returns the error with which a knock has stopped the server, or nil.
func (d *doorway) refused() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refusal
}

// unlessRefused returns shouldDrain, which may be nil, for a node that must not go on beside the other cluster.
func (d *doorway) unlessRefused(shouldDrain func(context.Context) bool) func(context.Context) bool {
	return func(ctx context.Context) bool { return shouldDrain != nil && d.refused() == nil && shouldDrain(ctx) }
}
