package replica

import (
	"github.com/tandem-actors/tandem/internal/link/finding"
)

var (
	errCannotWrite = finding.CannotWrite.Errorf("it cannot write its history")
	errNoCommit    = finding.CannotServe.Errorf("it shares its history with no majority of the registrars")
)

// Usable returns why this registrar has not been able to commit for longer than an election takes, or nil. Unlike
// [Store.Status], it does not read the file, whose disk may hang.
func (s *Store) Usable() error {
	switch {
	case s.file.Failure() != nil:
		return errCannotWrite
	case s.records.state().isDown():
		return errNoCommit
	}
	return nil
}

// StepDown asks another voter to take over at the next tick, if this registrar leads then. It does not wait.
func (s *Store) StepDown() {
	if n := s.runningNode(); n != nil {
		n.stepsDown.Store(true)
	}
}
