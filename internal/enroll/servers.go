package enroll

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file reads and changes the list of servers.

// codeOtherServer refuses a ledger that was meant for a server which had this address before.
const codeOtherServer = "other-server"

// List returns the list of servers as it was a moment ago. It does not block.
func (s *Service) List() serverlist.List { return s.Recent().list(s.Name, s.Voters) }

// idFor returns the id of this server, or a new one if it has never started with that name.
func (s *State) idFor(name string) string {
	if previous, err := s.Self(); err == nil && previous.Name == name && previous.ID != "" {
		return previous.ID
	}
	return rand.Text()
}

// change applies f to the ledger, and makes the result the recent one.
func (s *Service) change(f func(*Ledger) error) error {
	l, err := s.State.update(f)
	if err == nil {
		s.ledger.Store(&l)
	}
	return err
}

// SetCopies replaces the other servers of a stateless copy, which it has from its database. Those that are gone leave no
// trace, because no other ledger could bring them back.
func (s *Service) SetCopies(others []Server) error {
	return s.change(func(l *Ledger) error {
		l.Servers = append(slices.DeleteFunc(l.Servers, func(listed Server) bool { return listed.Name != s.Name }), others...)
		l.Removals = nil
		return nil
	})
}

// Exchange merges the ledger with those of the listed servers and of further ones, within [TellTimeout]. It returns the
// names of the servers that run, including this one. Even a refusal shows that a server runs.
func (s *Service) Exchange(ctx context.Context, further ...Server) (running []string, err error) {
	l, err := s.State.Ledger()
	if err != nil {
		return nil, err
	}
	limited, stop := context.WithTimeoutCause(ctx, TellTimeout, ErrUnreachable)
	defer stop()
	others := append(l.Others(s.Name), further...)
	running = []string{s.Name}
	for i, err := range s.State.Share(limited, &l, others) {
		if others[i].Name != "" && !isAbsence(err) {
			running = append(running, others[i].Name)
		}
	}
	return running, s.change(func(*Ledger) error { return context.Cause(ctx) })
}

// isAbsence reports whether err says that a server is not at its address.
func isAbsence(err error) bool {
	if p, ok := errors.AsType[*webcore.Problem](err); ok {
		return p.Code == codeOtherServer
	}
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrFalseServer) || errors.Is(err, ErrNoEnrolling)
}

// RemoveServers takes all of these servers off the list for good, or none. The upkeep tells the other servers.
func (s *Service) RemoveServers(names []string, why Removal) error {
	why.At = time.Now().UTC().Truncate(time.Second)
	err := s.change(func(l *Ledger) (err error) {
		for _, name := range names {
			err = errors.Join(err, l.removeServer(name, why))
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range names {
		// Log: The server no longer counts, and exits if it starts again. `by` says who has removed it.
		s.Log.Warn("server removed", slog.String("name", name), slog.String("by", why.By), slog.String("reason", why.Reason))
	}
	return nil
}

// ForgetServers takes these servers off the list until they start again.
func (s *Service) ForgetServers(names []string) error {
	for _, name := range names {
		if err := s.change(func(l *Ledger) error { l.forget(name); return nil }); err != nil {
			return err
		}
		// Log: The server is down, and the cluster has enough others. It counts again if it starts.
		s.Log.Info("server no longer counts", slog.String("name", name))
	}
	return nil
}

// CheckRemoved returns an error that says what to do if this server was removed (E16).
func (s *Service) CheckRemoved() error {
	removals := s.Recent().Removals
	if len(removals) == 0 {
		return nil
	}
	self, _ := s.State.Self() // A server that has never been ready has no id.
	r := removalOf(removals, self.ID)
	if r == nil {
		return nil
	}
	const hint = "to add it again, move its state directory away, and on a server that runs, get the command with: tandem token server"
	return usererr.Errorf(usererr.Permission, hint, "this server, %s, %v", r.Name, r.Removal)
}

// withoutListIfRemoved drops what the ledger of the server with that id says about servers, if that server was removed.
// Otherwise it could remove the survivors in turn. Its revocations still count.
func (s *Service) withoutListIfRemoved(l Ledger, id string) *Ledger {
	if removalOf(s.Recent().Removals, id) != nil {
		l.Servers, l.Removals = nil, nil
	}
	return &l
}
