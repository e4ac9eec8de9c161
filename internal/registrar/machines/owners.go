package machines

import (
	"context"
	"log/slog"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file says what else a node of a machine may ask if it works for an owner: what a gateway asks for that owner's
// token with the scope call (M8).

// A claim says that a node works for an owner.
type claim struct {
	node  identity.UUID
	owner string
}

// whyClosed is what a job hears whose pool names an owner that operators have not allowed.
func whyClosed(owner string) string {
	return runapi.RefusedToMachine + " for the owner " + owner + ": " + runapi.HintOwners(owner)
}

// decide reports whether node counts as working for owner, and whether it may then ask about that owner's work. After an
// error, that is unknown.
func (g *Guard) decide(node identity.UUID, owner string, isAboutSchedules bool) (isNamed, isAllowed bool, err error) {
	if isAboutSchedules && owner == runapi.DefaultOwner { // Go programs share that owner without naming it.
		return true, g.cfg.AccessOf(owner) != owners.ClosedLogin, nil
	}
	isNamed, err = g.worksFor(node, owner)
	return isNamed, isNamed && g.cfg.AccessOf(owner) == owners.Open, err
}

// isAboutSchedules reports whether a question about topic is a request about schedules.
func isAboutSchedules(topic string, data []byte) bool {
	if topic != queueTopic {
		return false
	}
	_, ok := requestIn(data).(*queue.ScheduleRequest)
	return ok
}

// worksFor reports whether node has named owner. After an error, that is unknown.
func (g *Guard) worksFor(node identity.UUID, owner string) (bool, error) {
	isName := keys.CheckOwner(owner) == nil
	if !isName {
		return false, nil
	}
	c := claim{node, owner}
	g.mu.Lock()
	isKnown := g.claims[c]
	g.mu.Unlock()
	if isKnown {
		return true, nil
	}
	ctx, stop := context.WithTimeout(g.life, lookupTimeout)
	defer stop()
	if ok, err := owners.IsClaimed(ctx, g.bus, g.cfg.Realm, node, owner); !ok {
		return false, err
	}
	// Log: A node of a joined machine asks about an owner that its app names. It is refused unless `keys/owners` allows that owner.
	g.cfg.Logger.Info("machine works for an owner", slog.String("peer", node.String()), slog.String("owner", owner))
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.claims) >= maxSenders {
		clear(g.claims)
	}
	g.claims[c] = true
	return true, nil
}

// ownerAsked returns the owner to whose work a question about topic is limited, or "".
func ownerAsked(topic string, data []byte) string {
	var by string
	switch topic {
	case "owned":
		by = string(data)
	case "work":
		by = decodeOrZero[string](data)
	case "explain":
		by = decodeOrZero[journal.ExplainQuestion](data).Owner
	case "batches":
		by = batches.OwnerAsked(data)
	case "failures":
		by = failures.OwnerAsked(data)
	case "history":
		if q := decodeOrZero[journal.HistoryQuestion](data); q.Runs != nil {
			by = q.Runs.By
		}
	case "ids":
		if q := decodeOrZero[runs.IDQuestion](data); spread.OwnerOf(q.RunOwner) == spread.OwnerOf(q.BatchOwner) {
			by = q.RunOwner
		}
	case queueTopic:
		by = ownerOfRequest(requestIn(data))
	}
	return spread.OwnerOf(by)
}

func decodeOrZero[Q any](data []byte) (zero Q) {
	var q Q
	if queue.Unmarshal(data, &q) != nil {
		return zero
	}
	return q
}

// ownerOfRequest returns the owner to whose work r is limited, or "". Only operators release runs that are on hold.
func ownerOfRequest(r queue.Request) string {
	switch r := r.(type) {
	case queue.CancelRuns:
		return r.Cancel.Owner
	case *queue.BatchChange:
		return r.Owner
	case *queue.Size:
		return r.Owner
	case *queue.ScheduleRequest:
		return ownerOfSchedule(r)
	}
	return ""
}

// ownerOfSchedule returns the owner of the schedules that r is about, and of their runs, or "" if no single owner may ask r.
func ownerOfSchedule(r *queue.ScheduleRequest) string {
	if r.Action != queue.PutSchedule {
		return r.Key.Owner
	}
	if r.Put == nil || strings.Contains(r.Put.Name, "/") { // That is the name of a declared schedule.
		return ""
	}
	if spread.OwnerOf(r.Put.Template.Record.Run.By) != r.Put.Owner {
		return ""
	}
	return r.Put.Owner
}
