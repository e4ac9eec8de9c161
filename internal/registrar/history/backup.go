package history

import (
	"context"
	"io"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// CheckComplete returns an [*uncertain.Error] if a backup made now may be incomplete: records were lost, a trial read
// fails, or the registrar uses a temporary file in place of the one in its state directory.
func (h *History) CheckComplete() error {
	f, _ := h.readRuns(journal.RunQuery{Limit: 1}, nodeSnapshot{}) // f.Incomplete has the error.
	switch status := h.entries.Status(); {
	case status.Lost > 0:
		return uncertain.Errorf("registrar %s has lost records, and no copy has replaced them", h.cfg.Self.Name)
	// IsDurable is false for a temporary file. The error of a failed read takes precedence.
	case f.Incomplete == nil && h.cfg.Store.Dir != "" && !status.IsDurable:
		return uncertain.Errorf("registrar %s cannot use the history in its state directory", h.cfg.Self.Name)
	}
	return f.Incomplete
}

// Backup writes a backup of the history, as [store.Store.Backup] does. It records incomplete, which says why the backup
// may lack something, or is nil. keys may be nil, too.
func (h *History) Backup(ctx context.Context, w io.Writer, incomplete error, keys map[string][]byte) error {
	return h.entries.Backup(ctx, w, store.Backup{Registrar: h.cfg.Self.Name, Realm: h.cfg.Realm, Doubt: uncertain.Reason(incomplete), Keys: keys})
}
