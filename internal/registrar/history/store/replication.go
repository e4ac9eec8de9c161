package store

import "github.com/tandem-actors/tandem/identity"

// A Replication says who leads the store, and how far its copies are, as one registrar knows it.
type Replication struct {
	LeaderID identity.UUID // Of the registrar, or zero if none is known.
	Replicas []Replica     // A database has none.
}

// Of returns the newest replica with that name. A registrar without one has yet to join.
func (r Replication) Of(name string) Replica {
	found := Replica{Name: name, IsJoining: true}
	for _, replica := range r.Replicas {
		if replica.Name == name {
			found = replica
		}
	}
	return found
}

// A Replica is the file of one registrar.
type Replica struct {
	Name      string
	IsLeader  bool
	IsJoining bool    // It has no vote yet, or still copies the leader's file.
	Lag       *uint64 // By how many commits it is behind, or nil if that is not known.
}
