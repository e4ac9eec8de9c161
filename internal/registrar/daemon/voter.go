package daemon

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// startVoter lets the registrar vote on leases. An actor of which only one instance may run holds its name by a lease
// from a majority of registrars. The callback supplies the current members and the expected size of the cluster, both
// of which can change.
func (r *registrar) startVoter() (err error) {
	if r.cfg.IsStateless { // It needs the database; see shareVoter.
		return nil
	}
	// Fresh says that the cluster is new, so the voter need not wait for earlier leases to expire. Joins says that it
	// was told of other registrars, so it is not alone even if none answers.
	cfg := lease.ServerConfig{
		Bus: r.bus, Realm: r.cfg.Realm, Name: r.cfg.Name, MaxLease: r.cfg.MaxLease, Fresh: r.cfg.Fresh,
		Voters: r.servers().Size, Joins: r.hasSeeds(), Record: r.record,
		Others: func() lease.Others {
			others := othersOf(r.discovery.Status(), r.discovery.GossipAddr())
			others.List = r.servers()
			return others
		},
	}
	r.record = nil // Even a voter that fails to start may have answered.
	r.voter, err = lease.Serve(cfg)
	return err
}

// A sharedVoter is the part of a stateless registrar in the voter that all of them share.
type sharedVoter struct {
	*lease.Shared
	table *postgres.VoterTable
}

// shareVoter lets a stateless registrar take part in the voter of its database.
func (r *registrar) shareVoter(database history.Database) error {
	store, ok := database.(*postgres.Store)
	if !ok || !r.cfg.IsStateless {
		return nil
	}
	table := store.VoterTable()
	shared, err := lease.Share(lease.SharedConfig{
		Bus: r.bus, Realm: r.cfg.Realm, Name: r.cfg.Name, Table: table, MaxLease: r.cfg.MaxLease, Logger: r.cfg.Logger,
		MayHost: func() bool { return r.copies.checkJoined() == nil },
	})
	if err == nil {
		r.shared = &sharedVoter{shared, table}
	}
	return err
}

// close hands the leases over, if this registrar has them. The database must still be open.
func (v *sharedVoter) close(ctx context.Context) error {
	v.Close(ctx)
	v.table.Close()
	return nil
}

// A vote is the part of a registrar in the vote on leases.
type vote interface {
	httpapi.Voter
	IsStarting() bool
}

func (r *registrar) vote() vote {
	if r.shared != nil {
		return r.shared
	}
	return r.voter
}

// stopVoter ends the voting, and keeps the voter's record for the next start.
func (r *registrar) stopVoter() {
	r.record = r.voter.Stop()
	// A cluster that is new only by its free port knows nothing of the promises that were made at another port.
	if r.cfg.Fresh && !hasFixedPort(r.cfg.NATSListen) {
		r.record = nil
	}
}

// leaveRecord stores the record for the next start. A start that has failed before its first vote passes on the one
// that it has found. The state directory is free afterwards.
func (r *registrar) leaveRecord() {
	if r.tenure == nil || r.record == nil {
		return
	}
	note, _ := json.Marshal(r.record) // It has only numbers.
	if err := r.tenure.Leave(note); err != nil {
		// Log: After the next start, singletons and entities wait as after a crash. Check space and permissions of
		// `--state-dir`.
		r.cfg.Logger.Warn("orderly stop is not recorded", slog.Any("error", err))
	}
}

// decodeRecord returns the record in a note from the last start, or nil.
func decodeRecord(note []byte) *lease.Record {
	var record lease.Record
	if json.Unmarshal(note, &record) != nil { // Without a record, the voter waits.
		return nil
	}
	return &record
}

// Votes tells for which majorities a running registrar counts. It holds functions instead of the registrar, so that
// packages that use a [Config] do not compile the generic types of the NATS server.
type Votes struct {
	// OnStore reports whether the registrar has copied the store, or needs no copy.
	OnStore func() bool
	// OnNames reports whether the registrar grants new names, which entities need to start. For a stateless one, it
	// reports that of the copy that votes.
	OnNames func() bool
}

func (r *registrar) votes() Votes {
	return Votes{
		OnStore: func() bool { return r.cfg.Database != nil || !r.history.Replication().Of(r.cfg.Name).IsJoining },
		OnNames: func() bool { return !r.vote().IsStarting() },
	}
}

// othersOf returns the names of the other registrars in s: those that are alive, and those that vanished without
// announcing it. A member at this registrar's own address, addr, is left out. It is a dead predecessor, which gossip
// still lists as alive.
func othersOf(s discovery.Status, addr string) (o lease.Others) {
	for _, m := range s.Members {
		if m.ID != s.ID && m.Addr != addr {
			o.Alive = append(o.Alive, m.Name)
		}
	}
	for _, m := range s.Missing {
		o.Lost = append(o.Lost, m.Name)
	}
	return o
}
