package lease

import (
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/release"
)

const (
	// Default is the length of a lease unless a node asks for another, and the longest that a voter grants by default.
	// Limit (failures): Lease on the name of a singleton or an entity: {}. A holder that cannot renew it is canceled,
	// and others get the name up to {MaxMargin} later. Setting: `Config.Lease`, `--max-lease`.
	Default = 10 * time.Second
	// Min is the shortest lease that a node may ask for. A node renews ten times within a lease.
	Min = time.Second
	// Max is the longest lease that a voter may be told to grant.
	Max = time.Hour
	// MaxVoters is how many registrars may vote.
	MaxVoters = 64
	// MaxMargin is the longest time that a voter keeps a name after its lease, for canceled work to end.
	MaxMargin = 3 * time.Second

	maxMembers = 2 * MaxVoters // How many registrars a voter counts, with those that replace others.

	maxBatch = 512     // How many claims and drops a request has at most.
	maxItem  = 600     // More than the bytes of one of them or of its vote, with the longest names and reason.
	maxFence = 1 << 53 // Every reader of JSON keeps such numbers exact. Clocks reach it in the year 2255.
	maxWhy   = 255     // How many bytes of a reason a voter keeps.
)

// A request goes from a node to one voter. Without a Voter, it asks all voters for their names.
type request struct {
	Protocol int `cbor:"0,keyasint"` // encode sets it.

	Node   identity.NodeID `cbor:"1,keyasint"`
	Voter  string          `cbor:"2,keyasint,omitempty"`
	Seq    uint64          `cbor:"3,keyasint,omitempty"` // Voters ignore a request that a later one has overtaken.
	Epoch  uint64          `cbor:"4,keyasint,omitempty"` // Identifies the grant. If the voter has another, it begins a new one.
	Lease  time.Duration   `cbor:"5,keyasint,omitempty"`
	Margin time.Duration   `cbor:"6,keyasint,omitempty"`
	Drops  []drop          `cbor:"7,keyasint,omitempty"` // The voter applies them before the claims.
	Claims []claim         `cbor:"8,keyasint,omitempty"`
}

// encode returns r as it is sent. Voters ignore a request of another protocol, so that such a node holds no name.
func (r request) encode() []byte {
	r.Protocol = release.Protocol
	return must.Get(cbor.Marshal(r))
}

// isValid reports whether a node can have sent r.
func (r *request) isValid() bool {
	isName := func(name string) bool { return identity.CheckName(name) == nil }
	isInRange := r.Lease >= 0 && r.Margin >= 0 && len(r.Drops)+len(r.Claims) <= maxBatch
	isBadClaim := func(c claim) bool { return !isName(c.Name) || c.Fence > maxFence }
	return isInRange && isName(r.Node.Name) && !slices.ContainsFunc(r.Claims, isBadClaim)
}

// A claim asks for a name.
type claim struct {
	Name  string `cbor:"1,keyasint"`
	Fence uint64 `cbor:"2,keyasint"`
	Held  bool   `cbor:"3,keyasint,omitempty"` // A majority has granted it before.
	Wait  bool   `cbor:"4,keyasint,omitempty"` // If another node has it, say when it becomes free.
}

// A drop gives a name back.
type drop struct {
	Name  string `cbor:"1,keyasint"`
	Fence uint64 `cbor:"2,keyasint"`
	Why   string `cbor:"3,keyasint,omitempty"` // Empty if the claim never had a majority.
}

// An answer goes from a voter to a node. Without a Seq, it introduces the voter, or says that a name is free.
type answer struct {
	Voter   string        `cbor:"1,keyasint"`
	Voters  int           `cbor:"2,keyasint,omitempty"` // How many are configured or alive; zero if it was not told.
	Problem string        `cbor:"3,keyasint,omitempty"` // Why this registrar grants no new names.
	Seq     uint64        `cbor:"4,keyasint,omitempty"`
	Epoch   uint64        `cbor:"5,keyasint,omitempty"` // If not the request's, the grant is new and empty.
	Lease   time.Duration `cbor:"6,keyasint,omitempty"` // It may be shorter than was asked.
	High    uint64        `cbor:"7,keyasint,omitempty"` // A new claim needs a higher fencing number.
	Refused map[int]vote  `cbor:"8,keyasint,omitempty"` // By the index of the claim. The others are granted.
	Free    string        `cbor:"9,keyasint,omitempty"` // A name that the node waits for.

	Size    int           `cbor:"10,keyasint,omitempty"` // How many voters its group has, alive or not.
	Members []string      `cbor:"11,keyasint,omitempty"` // Their names, unless it has not met all of them.
	Limit   uint64        `cbor:"12,keyasint,omitempty"` // The highest fencing number that it would grant.
	Clock   uint64        `cbor:"13,keyasint,omitempty"` // In microseconds; zero if it votes alone.
	Age     time.Duration `cbor:"14,keyasint,omitempty"` // How far back it knows its grants; zero if it knows all, or votes alone.
	Wait    time.Duration `cbor:"15,keyasint,omitempty"` // How much longer a shared voter grants no new name.
}

// isValid reports whether a voter can have sent a.
func (a *answer) isValid() bool {
	isUpTo := func(n, limit int) bool { return 0 <= n && n <= limit }
	return isUpTo(a.Voters, MaxVoters) && isUpTo(a.Size, maxMembers) && len(a.Members) <= maxMembers
}

// A vote says why a voter refuses a claim.
type vote struct {
	Reason Reason          `cbor:"1,keyasint"`
	Holder identity.NodeID `cbor:"2,keyasint,omitzero"`
}

// A Reason says why a claim has failed. If voters give several, the highest counts.
type Reason uint8

// The reasons. Their numbers are a part of the protocol.
const (
	NoVoter    Reason = iota // No registrar has answered that votes.
	NoMajority               // Too few have answered.
	Starting                 // A voter has just started.
	Ahead                    // The fencing number is ahead of a voter's clock.
	Stale                    // The fencing number is too low; the next claim has a higher one.
	Held                     // Another node has the name, or tries to get it.
)
