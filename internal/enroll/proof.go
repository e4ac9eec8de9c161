package enroll

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// This file has the proofs of the secret (E20), without I/O. A server keeps nothing between its own proof and that of
// the client, so a load balancer may send the two requests to different copies.

// Errors of a [Client] that has the secret.
var (
	ErrWrongSecret = errors.New("it has another secret")
	ErrNoSecret    = errors.New("it has no secret")
)

// A challenge asks a server to prove the secret.
type challenge struct {
	Nonce string `json:"nonce"`
}

// A statement is what a server says about itself to a client that has no pin yet.
type statement struct {
	Pin Pin `json:"pin,omitempty"` // It is empty for a copy without keys.
	// Only such a copy has the other fields.
	ID     string `json:"id,omitempty"` // It is new at each start.
	Name   string `json:"name,omitempty"`
	IsBusy bool   `json:"busy,omitempty"` // It may be about to have keys.
}

// A proof answers a challenge.
type proof struct {
	Statement []byte   `json:"statement"` // In JSON. As bytes, it keeps the fields that a client does not know.
	MACs      [][]byte `json:"macs"`      // One for each secret of the server.
}

// mac returns the HMAC of parts under the key of s for purpose. Each part is hashed first, so that none can borrow bytes
// from the next.
func mac(s secret.Secret, purpose string, parts ...string) []byte {
	h := hmac.New(sha256.New, s.Key(purpose))
	for _, part := range parts {
		sum := sha256.Sum256([]byte(part))
		h.Write(sum[:])
	}
	return h.Sum(nil)
}

const (
	purposeServer = "proof of a server"
	purposeClient = "proof of a client"
)

// answer returns the proof that a holder of set has made st for c.
func (c challenge) answer(set secret.Set, st statement) proof {
	p := proof{Statement: encodeJSON(st)}
	for _, s := range set {
		p.MACs = append(p.MACs, mac(s, purposeServer, c.Nonce, string(p.Statement)))
	}
	return p
}

// check returns the statement of p. With [ErrWrongSecret], anybody may have made it.
func (c challenge) check(set secret.Set, p proof) (st statement, err error) {
	if json.Unmarshal(p.Statement, &st) != nil || len(p.MACs) == 0 {
		return statement{}, ErrNoSecret
	}
	for _, s := range set {
		want := mac(s, purposeServer, c.Nonce, string(p.Statement))
		if slices.ContainsFunc(p.MACs, func(got []byte) bool { return hmac.Equal(got, want) }) {
			return st, nil
		}
	}
	return st, ErrWrongSecret
}

// passwordFor returns what a holder of set shows to the servers with pin, in place of a token. It is of no use with
// another pin, kind or time. So the proxy that carries a login cannot ask for the keys, nor log in again later.
func passwordFor(set secret.Set, pin Pin, asked secretRequest) string {
	var all []string
	for _, s := range set {
		sum := mac(s, purposeClient, string(pin), string(asked.Kind), strconv.FormatInt(asked.Time.Unix(), 10))
		all = append(all, base64.RawURLEncoding.EncodeToString(sum))
	}
	return strings.Join(all, ".")
}

// sharesSecret reports whether the sender of password has one of the secrets in set.
func sharesSecret(password string, set secret.Set, pin Pin, asked secretRequest) bool {
	for want := range strings.SplitSeq(passwordFor(set, pin, asked), ".") {
		for got := range strings.SplitSeq(password, ".") {
			if want != "" && hmac.Equal([]byte(got), []byte(want)) {
				return true
			}
		}
	}
	return false
}
