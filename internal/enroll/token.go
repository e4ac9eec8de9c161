package enroll

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Kind says what a token is for.
type Kind string

// The kinds of tokens.
const (
	Join       Kind = "join"   // It lets a machine run a node.
	JoinServer Kind = "server" // It lets a machine become a further server.
	Login      Kind = "login"  // It lets a person or a program use gateways and registrars by HTTP.
)

// member is the kind of a request that has the password of a machine's key in place of a token. It yields nothing, except
// that a machine with the shared key, or a clone, can ask for one of its own.
const member Kind = "member"

// passwordsOf returns what proves that a request comes from a holder of these keys. The first one is sent.
func passwordsOf(ring *keys.Keyring) (all []string) {
	for _, key := range ring.Derive(keys.Enroll) {
		all = append(all, base64.RawURLEncoding.EncodeToString(key))
	}
	return all
}

// isPassword reports whether text is one of the passwords of ring.
func isPassword(text string, ring *keys.Keyring) bool {
	return slices.ContainsFunc(passwordsOf(ring), func(password string) bool { return hmac.Equal([]byte(text), []byte(password)) })
}

// A Token is what the ledger knows of a token.
type Token struct {
	Hash      string       `json:"hash"` // The SHA-256 of its text, in hex.
	Kind      Kind         `json:"kind"`
	Owner     string       `json:"owner,omitempty"` // Only a login token has an owner and scopes.
	Scopes    []keys.Scope `json:"scopes,omitempty"`
	Created   time.Time    `json:"created"`
	MadeBy    string       `json:"made_by,omitempty"`
	RevokedBy string       `json:"revoked_by,omitempty"`
	Expires   time.Time    `json:"expires,omitzero"`
	IsRevoked bool         `json:"revoked,omitempty"`
	// RemoveAfter, unless it is zero, makes the machines of a join token ephemeral.
	RemoveAfter time.Duration `json:"remove_after,omitempty"`
}

// ID returns the name by which people list and revoke t. It is no secret.
func (t *Token) ID() string { return t.Hash[:8] }

// revoke revokes t in the name of by, unless it is revoked already.
func (t *Token) revoke(by string) {
	if !t.IsRevoked {
		t.IsRevoked, t.RevokedBy = true, by
	}
}

// describe names t and its author for the log.
func (t *Token) describe() string { return strings.TrimSuffix("token "+t.ID()+" of "+t.MadeBy, " of ") }

// HasExpired reports whether t has expired at now.
func (t *Token) HasExpired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// mayName reports whether the holder of t may add a name to the certificate of a server (E6). Machines need that, and
// have full trust.
func (t *Token) mayName() bool { return t.Kind != Login || slices.Contains(t.Scopes, keys.Admin) }

// listed returns a login token in the form of the file of tokens.
func (t *Token) listed() keys.Listed {
	l := keys.Listed{NewToken: keys.NewToken{Owner: t.Owner, Scopes: t.Scopes, Expires: t.Expires}}
	_, _ = hex.Decode(l.Hash[:], []byte(t.Hash)) // Ledger.check has seen that it is a hash.
	return l
}

// hashOf returns the value of [Token.Hash] for the text of a token.
func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// A Pin identifies the authority of a cluster.
type Pin = keys.Pin

// pinOf returns the pin of the authority that has cert.
func pinOf(cert *x509.Certificate) Pin { return keys.PinOf(cert) }

// PinIn returns the pin at the end of a token. ok is false if it has none.
func PinIn(token string) (pin Pin, ok bool) { return keys.PinIn(token) }
