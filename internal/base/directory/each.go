package directory

import "github.com/tandem-actors/tandem/identity"

// EachNode calls f for each instance that a *discovery.Registrar lists, in no order. f blocks the registrar, so it must
// be fast. Package discovery sets the function.
var EachNode func(registrar any, f func(node identity.NodeID, version string, isEvicted bool))

// MatchNonEntities returns the live actors of a *discovery.Registrar that are no entities, and for which is returns true.
// That function blocks the registrar, so it must be fast. Package discovery sets the variable.
var MatchNonEntities func(registrar any, is func(identity.ActorID) bool) []identity.ActorID
