package queue

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// A Proof says for which job a request acts. The servers need it only if a joined machine uses the name of a login. They
// accept a queued run of that login which a node has, or a valid token of that login, because a machine can invent neither.
// It is never stored.
type Proof struct {
	Job    journal.Lineage `cbor:"1,keyasint,omitempty"` // It ends with the job.
	Origin string          `cbor:"2,keyasint,omitempty"` // Names the token that has started the job; see package grant.
	// Asker is the node whose request the sender passes on, or zero. A machine must gain no right by asking a server.
	Asker identity.UUID `cbor:"3,keyasint,omitzero"`
}

// ProofFor returns the proof for a request of a Go program.
func ProofFor(s runapi.Sender) Proof {
	return Proof{Job: journal.Lineage("").With(s.Parent), Origin: s.Origin, Asker: s.Asker}
}

type proofKey struct{}

// WithProof returns a ctx whose starts and cancels have p.
func WithProof(ctx context.Context, p Proof) context.Context {
	if p == (Proof{}) {
		return ctx
	}
	return context.WithValue(ctx, proofKey{}, p)
}

// ProofOf returns the proof from [WithProof], or zero.
func ProofOf(ctx context.Context) Proof {
	p, _ := ctx.Value(proofKey{}).(Proof)
	return p
}

// WhyForeignName is the text of the refusal [ForeignName].
func WhyForeignName(owner string) string {
	return "a joined machine may act as the login " + owner + " only within the jobs of that login: use another name, or " + runapi.HintOwners(owner)
}

// A NameQuestion asks whether the node Asker may act as Owner. Any registrar answers it at [NameSubject] with a [NameAnswer].
// As a [Request], it asks the dispatcher only what the runs in the queue prove.
type NameQuestion struct {
	Proof
	Owner string `cbor:"4,keyasint"`
	// IsCanceller says that Asker only names Owner as the canceller of Run, or of a batch if that is zero.
	IsCanceller bool          `cbor:"5,keyasint,omitempty"`
	Run         identity.UUID `cbor:"6,keyasint,omitzero"`
}

// Unverified returns what is recorded for a canceller whom a machine has named without proof. No token has a colon.
func Unverified(name string) string {
	const mark = "unverified:"
	if len(mark+name) > identity.MaxName {
		name = spread.OwnerOf(name)
	}
	return mark + name
}

// A NameAnswer says what a registrar knows about a [NameQuestion].
type NameAnswer string

// The answers.
const (
	AnyName   NameAnswer = "any"    // The node has the shared key.
	OpenName  NameAnswer = "open"   // Machines need no proof for this name.
	ByToken   NameAnswer = "token"  // The origin is a token of the login.
	NeedsARun NameAnswer = "no-job" // Only the dispatcher may know a proof.
)

// NameSubject returns where the node with that id sends a [NameQuestion].
func NameSubject(realm, node string) string { return prefix(realm) + "reg.in.name." + node }
