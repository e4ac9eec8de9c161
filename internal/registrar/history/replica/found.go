package replica

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/history/upgrade"
)

// found gathers what all registrars have, and makes the file the first member of a new group (L5). That group serves when
// enough others have joined it, so two founders do no harm. If commits may be lost, the waiting runs go on hold.
func (s *Store) found(v *view) error {
	pasts, err := s.old.Fence(s.life, v.old)
	if err != nil {
		return err
	}
	if err := s.leave(); err != nil {
		return err
	}
	if err := s.old.Copy(s.life, v.old, v.size(), s.file.Write); err != nil {
		return err
	}
	pasts = append(pasts, s.old.Past())
	generation := v.self.Log.Generation
	for _, h := range v.others {
		generation = max(generation, h.Log.Generation)
		if !h.IsAble {
			continue
		}
		past, err := s.gather(v.self, h)
		if err != nil {
			return fmt.Errorf("copy the history of registrar %s: %w", h.Name, err)
		}
		pasts = append(pasts, past)
	}
	decisions, isSure := upgrade.Decide(pasts, v.size())
	if generation > 0 {
		decisions, isSure = nil, v.hasAllCommits()
	}
	if !isSure {
		if err := s.file.Queued(s.hold); err != nil {
			return err
		}
	}
	self := store.Member{ID: newMember(), Name: s.cfg.Self.Name, IsVoter: true}
	roster := store.Roster{Group: identity.New(), Generation: generation + 1, Members: []store.Member{self}, IsSolo: generation == 0 && v.size() == 1}
	// The log begins after its first entry, so each further member copies the file.
	return s.enter(v, store.LogState{Roster: roster, Member: self.ID, Term: 1, Commit: 1, Applied: 1, AppliedTerm: 1, Last: 1}, decisions...)
}

// gather copies what another registrar has. A waiting run goes on hold if one of the two may have removed its end. It
// returns what that registrar knows about the tenures of release 0.4.
func (s *Store) gather(self, other hello) (upgrade.Past, error) {
	mayHaveRemoved := func(h hello, id identity.UUID) bool { return h.IsTrimmed && time.Since(identity.Born(id)) > h.Reach }
	err := s.compare(s.life, other, func(page []difference) error {
		if err := s.fetch(s.life, other, idsWhere(page, difference.isBehind), s.merge); err != nil {
			return err
		}
		return s.hold(idsWhere(page, func(d difference) bool {
			return d.own == 0 && mayHaveRemoved(self, d.id) || d.theirs == 0 && mayHaveRemoved(other, d.id)
		}))
	})
	if err != nil {
		return upgrade.Past{}, err
	}
	a, err := s.ask(s.life, other, question{WantsPast: true})
	if err != nil {
		return upgrade.Past{}, err
	}
	return a.Past, s.file.Copied(s.life, other.Reach, false)
}

func (s *Store) hold(ids []identity.UUID) error {
	n, err := s.file.Hold(s.life, ids)
	s.logHeld(n)
	return err
}

func (s *Store) logHeld(runs int) {
	if runs > 0 {
		// Log: They may have run already: too many registrars have lost their history at once, or one has returned with
		// an old file. Cancel those that have run, and then run `tandem queue release`.
		s.log.Warn("queued runs are put on hold", slog.Int("runs", runs))
	}
}

// followOld copies what registrars of release 0.4 have. They confirm reports for as long as they run. After a failure,
// the next survey goes on.
func (s *Store) followOld(v *view) {
	switch leader := v.best(); {
	case len(v.old) == 0:
		s.setFollowing(false)
	case v.self.Log.Member == 0 && !leader.leads():
		s.setFollowing(s.old.Copy(s.life, v.old, v.size(), s.file.Write) == nil)
	case v.self.leads():
		_ = s.old.Copy(s.life, v.old, v.size(), func(ctx context.Context, entries []*store.Entry) error {
			// Their votes no longer decide a key.
			entries = slices.DeleteFunc(entries, func(e *store.Entry) bool { return e.Claim != nil && !e.Released })
			_, err := s.answer(ctx, &question{Member: v.self.Leader, Commit: &store.Command{Entries: entries, IsImport: true}})
			return err
		})
	}
}

func (s *Store) setFollowing(is bool) {
	s.following.Lock()
	defer s.following.Unlock()
	s.isFollowing = is
}

// flushBesideOld is flush for a file outside any group, while registrars of release 0.4 are a majority. It puts the
// entries of o into the file, and copies what those have. At best it returns errFollowing: reads are right, but nothing is
// confirmed.
func (s *Store) flushBesideOld(o *sender) error {
	s.following.Lock()
	defer s.following.Unlock()
	v := s.view.Load()
	if !s.isFollowing || len(v.old) < majority(v.size()) {
		return s.unavailable()
	}
	entries := o.Entries()
	s.file.Put(entries)
	o.Remove(entries)
	if s.old.Copy(s.life, v.old, v.size(), s.file.Write) != nil {
		return s.unavailable()
	}
	return errFollowing
}
