package upgrade

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A Past is what one registrar knows about the tenures of release 0.4.
type Past struct {
	store.Register
	// IsWhole says that it has all rounds that it has ever accepted: it has kept its file, or has copied from a leader.
	IsWhole bool `cbor:"16,keyasint,omitempty"`
}

// Past returns what this registrar knows.
func (p *Peers) Past() Past {
	r := p.cfg.File.Register()
	p.mu.Lock()
	defer p.mu.Unlock()
	return Past{Register: r, IsWhole: r.Voters > 0 || p.isWhole && p.file == p.cfg.File.File()}
}

// Decide returns the last decisions among pasts, in a cluster of that size. Unless isSure, later ones may be lost, and
// their runs are on hold.
func Decide(pasts []Past, size int) (decisions []*store.Entry, isSure bool) {
	last := slices.MaxFunc(pasts, func(a, b Past) int { return a.Round.Compare(b.Round) })
	decisions, mustHold := last.Decided()
	voters := cmp.Or(last.Voters, size)
	witnesses := len(slices.DeleteFunc(slices.Clone(pasts), func(p Past) bool { return !p.IsWhole }))
	// Each majority must have had a witness, and the missing registrars must be too few to go on.
	isSure = !mustHold && 2*witnesses >= voters && 2*len(pasts) > voters
	for i, e := range decisions {
		if !isSure && e.IsUnbegun() {
			decisions[i] = e.Held()
		}
	}
	return decisions, isSure
}

// The kinds of requests in elections, and the verdicts on them.
const (
	kindPrepare = 1 // It asks for a promise to accept no lower ballot.
	kindFetch   = 2 // It asks for the decisions in the register, from an offset on.

	granted = 1
	unable  = 2 // The registrar has not caught up, or cannot write.
)

type tenureRequest struct {
	Kind   int          `cbor:"1,keyasint"`
	Ballot store.Ballot `cbor:"2,keyasint"`
	Offset int          `cbor:"4,keyasint,omitempty"`
}

type tenureAnswer struct {
	Verdict    int            `cbor:"2,keyasint"`
	Promised   store.Ballot   `cbor:"3,keyasint"`
	Register   store.Register `cbor:"4,keyasint"`
	Size       int            `cbor:"5,keyasint,omitempty"` // Of all decisions.
	HasLeaders bool           `cbor:"8,keyasint,omitempty"` // It has copied from a leader.
}

var errInTenure = errors.New("a registrar of release 0.4 has not ended its tenure yet")

// Fence makes registrars promise to accept no round of an earlier tenure, and returns what they know.
func (p *Peers) Fence(ctx context.Context, ids []identity.UUID) ([]Past, error) {
	pasts := make([]Past, len(ids))
	for i, id := range ids {
		var err error
		if pasts[i], err = p.fence(ctx, id); err != nil {
			return nil, err
		}
	}
	return pasts, nil
}

// fence is Fence for one registrar. It asks which ballot that has promised, gets its promise for a higher one, and then
// fetches its decisions in pieces. The first fetch begins beyond their end, so it gets none.
func (p *Peers) fence(ctx context.Context, id identity.UUID) (past Past, err error) {
	var before, promise tenureAnswer
	if err := p.request(ctx, "term", id, tenureRequest{Kind: kindFetch, Offset: math.MaxInt32}, &before); err != nil {
		return past, err
	}
	ballot := store.Ballot{Number: before.Promised.Number + 1, Registrar: p.cfg.Self}
	if err := p.request(ctx, "term", id, tenureRequest{Kind: kindPrepare, Ballot: ballot}, &promise); err != nil {
		return past, err
	}
	if promise.Verdict != granted && promise.Verdict != unable {
		return past, errInTenure
	}
	past.Register = promise.Register
	past.IsWhole = promise.Verdict == granted && (past.Voters > 0 || promise.HasLeaders)
	for len(past.Decisions) < promise.Size {
		var piece tenureAnswer
		if err := p.request(ctx, "term", id, tenureRequest{Kind: kindFetch, Offset: len(past.Decisions)}, &piece); err != nil {
			return past, err
		}
		if piece.Register.Round != past.Round || len(piece.Register.Decisions) == 0 {
			return past, errInTenure
		}
		past.Decisions = append(past.Decisions, piece.Register.Decisions...)
	}
	return past, nil
}
