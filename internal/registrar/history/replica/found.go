package replica

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/rounds"
)

// foundGroup creates a new Raft group with this file as its only member, after merging the files of all usable
// registrars. The group serves only while its leader hears a majority of the registrars, so of two groups founded at
// once, at most one serves. The very first group also recovers the last queue changes in files of format 1, from
// the last round of voting in each. If commits may be lost, queued runs are held until an operator
// releases them, so that none runs twice.
func (s *Store) foundGroup(v *view) error {
	// Leave the old group, if there is one.
	if err := s.leave(); err != nil {
		return err
	}
	registers := []rounds.Register{s.file.Register()}
	// Each group has a higher generation than those that it replaces. Zero means that there never was a group.
	generation := v.self.Log.Generation
	for _, h := range v.others {
		generation = max(generation, h.Log.Generation)
		// That registrar cannot use its file.
		if !h.IsAble {
			continue
		}
		round, err := s.gather(v.self, h)
		if err != nil {
			return fmt.Errorf("copy the history of registrar %s: %w", h.Name, err)
		}
		registers = append(registers, round)
	}
	decisions, isSure := recoverDecisions(registers, v.size())
	// An earlier group has made the rounds of format 1 obsolete. What matters then is whether this file is sure to
	// have all commits of that group.
	if generation > 0 {
		decisions, isSure = nil, v.hasAllCommits()
	}
	if !isSure {
		if err := s.holdQueue(generation); err != nil {
			return err
		}
	}
	self := store.Member{ID: newMember(), Name: s.cfg.Self.Name, IsVoter: true}
	// IsSolo says that no other file ever had these entries, so they need no hold if this file joins another group.
	roster := store.Roster{Group: identity.New(), Generation: generation + 1, Members: []store.Member{self}, IsSolo: generation == 0 && v.size() == 1}
	// Index 1 counts as applied but is in no log. So Raft sends each new member a snapshot, which makes it copy the
	// file.
	return s.enter(v, store.LogState{Roster: roster, Member: self.ID, Term: 1, Commit: 1, Applied: 1, AppliedTerm: 1, Last: 1}, decisions...)
}

// recoverDecisions returns the entries of [rounds.Last]. Unless it is sure of them, the runs that have not begun wait for
// an operator to release them, so that none runs twice.
func recoverDecisions(registers []rounds.Register, size int) (decisions []*store.Entry, isSure bool) {
	last, isLast := rounds.Last(registers, size)
	decisions, mustHold := store.Decided(last)
	isSure = isLast && !mustHold
	for i, e := range decisions {
		if !isSure && e.IsUnbegun() {
			decisions[i] = e.Held()
		}
	}
	return decisions, isSure
}

// gather merges another registrar's file into this one, before a group is founded. If only one file has a queued run,
// and the other no longer reaches back that far, the run may have ended and expired there, so it is held until an
// operator releases it. If the other file has format 1, gather returns the last round of voting on the queue
// that it recorded.
func (s *Store) gather(self, other hello) (rounds.Register, error) {
	mayHaveRemoved := func(h hello, id identity.UUID) bool {
		if !h.IsTrimmed {
			return false
		}
		e := s.file.Head(id)
		return e != nil && time.Since(identity.Born(e.SortKey())) > h.Reach
	}
	err := s.compare(s.life, other, func(page []difference) error {
		// Copy the entries that this file lacks, or has in an older version.
		if err := s.fetch(s.life, other, idsWhere(page, difference.isBehind), s.merge); err != nil {
			return err
		}
		return s.hold(idsWhere(page, func(d difference) bool {
			// Version zero means that a file lacks the entry.
			if d.own == 0 {
				return mayHaveRemoved(self, d.id)
			}
			return d.theirs == 0 && mayHaveRemoved(other, d.id)
		}))
	})
	if err != nil {
		return rounds.Register{}, err
	}
	a, err := s.ask(s.life, other, question{WantsPast: true})
	if err != nil {
		return rounds.Register{}, err
	}
	// The file now reaches back as far as the other. false says that the other may be incomplete, so if this file lost
	// entries through damage, it stays marked as incomplete.
	return a.Past, s.file.Copied(s.life, other.Reach, false)
}

// holdQueue puts all queued runs and the missed ticks of schedules on hold, before a group follows that generation.
func (s *Store) holdQueue(generation int) error {
	if err := s.file.Queued(s.hold); err != nil {
		return err
	}
	// Restored files have had no group. Their note has the true cause and time.
	if has, err := s.file.HasHoldNote(s.life); err != nil || has && generation == 0 {
		return err
	}
	return s.file.AddHoldNote(s.life, queue.HoldLostMajority)
}

func (s *Store) hold(ids []identity.UUID) error {
	n, err := s.file.Hold(s.life, ids)
	s.logHeld(n)
	return err
}

// logHeld logs how many queued runs, if any, must now wait until an operator releases them.
func (s *Store) logHeld(runs int) {
	if runs > 0 {
		// Log: They may have run already: too many registrars have lost their history at once, or one has returned with
		// an old file. Cancel those that have run, and then run `tandem queue release`.
		s.log.Warn("queued runs are put on hold", slog.Int("runs", runs))
	}
}
