package replica

import (
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

var errCatchingUp = errors.New("it is still catching up with the history of the other registrars")

// unavailable says why this registrar cannot use the Raft log that replicates the history, and what to do.
func (s *Store) unavailable() error {
	v := s.view.Load()
	// best is the best-informed member of the Raft group that all registrars should join.
	best := v.best()
	answering := len(v.all())
	switch _, isFounding := v.founding(); {
	// The first poll of the registrars is not finished yet.
	case v.self.ID == identity.UUID{}:
		return errCatchingUp
	case !v.self.IsAble:
		return finding.CannotWrite.Errorf("it cannot write its history, or is still reading a damaged one")
	// Too few registrars answer for a leader to serve, or to replace a group that cannot elect one.
	case answering < v.votersNeeded() || !v.canHaveLeader(best.Log.Roster) && answering < v.founders():
		var up []string
		for _, h := range v.all() {
			up = append(up, h.Name)
		}
		f := finding.Finding{Code: finding.NoMajority, Missing: max(1, v.size()-answering), IfGone: "if they are gone for good, " + v.List.Advice(up)}
		return f.Errorf("the history has no majority: only %d of %d registrars answer; start the others, or %s", answering, v.size(), f.IfGone)
	// No group can elect a leader, but enough registrars have usable files to start a new group.
	case isFounding:
		return finding.NoMajority.Errorf("the history has no majority yet: the registrars are about to go on with the files that they have")
	// This registrar has no vote in the group yet, or is still copying the leader's file.
	case !v.self.Log.IsVoter() || v.self.IsCopying:
		return errCatchingUp
	}
	// Enough registrars answer, and this one is ready. The cause is unknown, so the error lists the possible ones.
	return finding.NoMajority.Errorf("the history has no majority: too few registrars have caught up, can write, and reach each other")
}

// Status returns the status of the file, with a fault if the Raft group is down. While the group works, it warns of
// members that are silent or behind, because the next failure could then cost the majority.
func (s *Store) Status() store.Status {
	// s.records and s.events queue this registrar's writes to the group, and drop entries when they are full. h tells
	// how the latest writes of records went.
	status, h := s.file.Status(), s.records.state()
	status.Dropped += s.records.Usage().Dropped + s.events.Usage().Dropped
	// If the file itself fails, the status already names that cause.
	if h.isDown() && status.Failure == nil {
		status.AddFault(h.failure)
	}
	// The last write failed, perhaps only for an election, so the group is not known to work.
	if h.failure != nil {
		return status
	}
	v := s.view.Load()
	for _, m := range v.silentVoters(v.self.Log.Roster) {
		status.AddWarning(finding.About(finding.SilentCopy, m.Name).Errorf(
			"registrar %s has a copy of the history, and does not answer; start it, or another in its place", m.Name))
	}
	for _, other := range v.others {
		// The other registrar is copying the leader's file, cannot use its own, or lags in the log.
		if other.IsCopying || !other.IsAble || other.Log.Applied+maxLag < v.self.Log.Applied {
			status.AddWarning(finding.About(finding.Behind, other.Name).Errorf(
				"the history of registrar %s is behind; stop no other registrar until it has caught up", other.Name))
		}
	}
	return status
}

// Ready returns an error until this registrar has caught up with its Raft group, so that a rolling update does not stop
// the next registrar too early. It returns nil if waiting would not help, because too few registrars run or the disk
// fails.
func (s *Store) Ready() error {
	if !s.isReady() {
		return errCatchingUp
	}
	return nil
}

// isReady reports whether this registrar has caught up with its group, or waiting longer would not help. A rolling
// update waits for that before it goes on to the next registrar.
func (s *Store) isReady() bool {
	v, state := s.view.Load(), s.nodeState()
	// A lone registrar has nobody to catch up with, and waiting does not mend a failing disk.
	if len(s.cfg.Group().Others) == 0 || s.file.Failure() != nil {
		return true
	}
	// best is a member of the Raft group that all should join. v.Others is empty until the first poll of the
	// registrars.
	if len(v.Others) == 0 || state.snapshot != nil || state.Group != v.best().Log.Group {
		return false // It has yet to ask the others, to copy the leader's file, or to join.
	}
	// A voter is ready after its first successful write, or if no write can succeed until more registrars start.
	if state.IsVoter() {
		// allAnswered means that every live registrar has answered, so no further voter can be expected. v.all lists
		// those that answered, and this one.
		cannotElect := !v.canHaveLeader(state.Roster) && v.allAnswered()
		leadsTooFew := state.leads() && len(v.all()) < v.votersNeeded()
		return s.records.state().hasServed || cannotElect || leadsTooFew
	}
	// If there never was a group (Generation is zero), and too few registrars run to found one, only the start of the
	// next registrar helps. isFounding says that enough of them run, so a group is about to form.
	_, isFounding := v.founding()
	return !isFounding && state.Generation == 0 && v.allAnswered()
}
