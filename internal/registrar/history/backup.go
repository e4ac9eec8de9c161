package history

import (
	"context"
	"io"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// BackupDoubt returns why a backup may lack what other registrars have, or "".
func (h *History) BackupDoubt() string {
	f, _ := h.stored(journal.RunQuery{Limit: 1}, census{}) // The doubt has the error.
	switch status := h.entries.Status(); {
	case status.Lost > 0:
		return "registrar " + h.cfg.Self.Name + " has lost records, and no copy has replaced them"
	case f.Doubt == "" && h.cfg.Store.Dir != "" && !status.Lasts:
		return "registrar " + h.cfg.Self.Name + " cannot use the history in its state directory"
	}
	return f.Doubt
}

// Backup writes a backup of the history, as [store.Store.Backup] does. doubt says why it may lack something, or is "".
func (h *History) Backup(ctx context.Context, w io.Writer, doubt string) error {
	return h.entries.Backup(ctx, w, store.Backup{Registrar: h.cfg.Self.Name, Realm: h.cfg.Realm, Doubt: doubt})
}
