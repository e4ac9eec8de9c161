package httpapi

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A History has what a registrar keeps for longer than its journal.
type History interface {
	lookup.EventHistory
	Status() store.Status
}

// A HistoryStatus describes the history of a registrar.
type HistoryStatus struct {
	Oldest    time.Time `json:"oldest" doc:"How far back it reaches."`
	Bytes     int64     `json:"bytes" doc:"How much of its file is in use."`
	IsDurable bool      `json:"lasts" doc:"Whether the file outlives the process."`
	Lost      uint64    `json:"lost,omitempty" doc:"How many records it has lost, and not copied back from other registrars."`
	Short     bool      `json:"short,omitempty" doc:"Whether its limit on the size has removed records that are younger than its limit on the age."`
	Error     string    `json:"error,omitempty" doc:"What is wrong with the file, or what it has lost."`
}

// describeHistory converts the status of the store to its form in the API.
func describeHistory(status store.Status) HistoryStatus {
	h := HistoryStatus{Oldest: status.Oldest, Bytes: status.Bytes, IsDurable: status.IsDurable, Lost: status.Lost, Short: status.Short}
	if status.Problem != nil {
		h.Error = status.Problem.Error()
	}
	return h
}

// ownerMeant returns the owner to whom a lookup of id must be limited, or "" for no limit. Clients choose ids, so two
// owners may use the same one. If the client is one of them, the id means only the client's own work.
func (s *Server) ownerMeant(ctx context.Context, id string) string {
	// ok is false if there is no history that can look up ids.
	h, ok := s.cfg.History.(batches.History)
	if me := web.Owner(ctx); ok && (batches.IDs{History: h}).IsContested(id, me) {
		return me
	}
	return ""
}
