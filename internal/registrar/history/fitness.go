package history

import (
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
)

var errNoDatabase = finding.WithoutDatabase.Errorf("it cannot use the database")

// Usable returns why this registrar cannot use the store, or nil. The error is for clients. It never waits for the store.
func (h *History) Usable() error {
	if files, ok := h.entries.(*replica.Store); ok {
		return files.Usable()
	}
	if h.entries.Status().Failure != nil {
		return errNoDatabase
	}
	return nil
}

// Leads reports whether this registrar is the dispatcher.
func (h *History) Leads() bool { return h.isLeader() }

// StepDown lets another registrar lead, because the disk has failed. With a database, the leader needs no disk, and stays.
func (h *History) StepDown() {
	if files, ok := h.entries.(*replica.Store); ok {
		files.StepDown()
	}
}
