package grant

import (
	"context"
	"encoding/base64"
	"encoding/binary"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// An Origin is the token of the client that has started a job, directly or through other jobs. The token of that job is
// valid only while its origin is.
//
// No process remembers revoked tokens, and a gateway may have tokens that the registrars never had. So an origin says
// whose file has had the token. If that file lacks it later, it was revoked.
type Origin struct {
	keys.Ref
	IsListed bool          // The registrars have had the token.
	Gateway  identity.UUID // Otherwise, the node that has admitted it.
	// IsOnlyProof says that the job does not end with the token. It only shows the servers whose job it is.
	IsOnlyProof bool
}

// The flags in the text of an origin.
const (
	flagLabel = 1 << iota
	flagListed
	flagOnlyProof
)

// originSize is how many bytes an origin has without its gateway: the prefix, the expiry and the flags.
const originSize = 8 + 8 + 1

// Attach returns a ctx whose calls and runs have the origin o.
func (o Origin) Attach(ctx context.Context) context.Context { return work.WithOrigin(ctx, o.text()) }

// text encodes o, the reference to the client token that started a job, for the job's calls to carry. If the registrars
// know the token (IsListed), they are asked whether it was revoked. Otherwise the gateway that admitted it is asked, so
// only then is its id included. The text is stored, so the format must not change.
func (o Origin) text() string {
	var flags byte
	// Such a token is valid only while the file of tokens lists a name for it.
	if o.NeedsLabel {
		flags |= flagLabel
	}
	if o.IsListed {
		flags |= flagListed
	}
	if o.IsOnlyProof {
		flags |= flagOnlyProof
	}
	data := append(make([]byte, 0, originSize+len(o.Gateway)), o.Prefix[:]...)
	data = binary.BigEndian.AppendUint64(data, uint64(o.Expires))
	data = append(data, flags)
	if !o.IsListed {
		data = append(data, o.Gateway[:]...)
	}
	return base64.RawURLEncoding.EncodeToString(data)
}

// parseOrigin decodes the reference to the client token that started a job. text is the base64 of 8 bytes of the
// token's hash, 8 bytes of expiry, one byte of flags, and optionally the id of the gateway that admitted the token. ok
// is false if text is empty or malformed.
func parseOrigin(text string) (o Origin, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) < originSize {
		return o, false
	}
	flags := data[originSize-1]
	o.Prefix = [8]byte(data)
	o.Expires = int64(binary.BigEndian.Uint64(data[len(o.Prefix):]))
	// NeedsLabel says that the token counts only while it has a name. IsListed says that the registrars knew the token,
	// so they, and not the gateway, are asked whether it was revoked.
	o.NeedsLabel = flags&flagLabel != 0
	o.IsListed = flags&flagListed != 0
	o.IsOnlyProof = flags&flagOnlyProof != 0
	copy(o.Gateway[:], data[originSize:])
	return o, true
}

// IsTokenOf reports whether origin, the text of an [Origin], names a valid token of owner. tokens may be nil.
func IsTokenOf(tokens *keys.TokenSet, owner, origin string) bool {
	o, ok := parseOrigin(origin)
	return ok && tokens != nil && tokens.IsOf(o.Ref, owner)
}

// OnlyProof returns origin, the text of an [Origin] or "", with IsOnlyProof.
func OnlyProof(origin string) string {
	o, ok := parseOrigin(origin)
	if !ok {
		return ""
	}
	o.IsOnlyProof = true
	return o.text()
}
