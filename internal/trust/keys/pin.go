package keys

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// A Pin identifies the authority of a cluster. Both clients have the code of this file, too.
type Pin string

// pinSize is how many bytes of the hash a pin has. A false server would need a second preimage.
const pinSize = 16

// PinOf returns the pin of the authority that has cert.
func PinOf(cert *x509.Certificate) Pin {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return Pin(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:pinSize]))
}

// pinned matches a token with its pin. To gateways and registrars, the pin is a part of the secret.
var pinned = lazy.Regexp(`^[\w.-]+~tdm_[A-Z2-7]{26,}\.([A-Z2-7]{26})$`)

// tokenSecret matches the part of a token that must not be shown.
var tokenSecret = lazy.Regexp(labeledPrefix + `[A-Z2-7]{26,}`)

// HideTokens masks the secret of each token in text that Tandem has made.
func HideTokens(text string) string {
	return tokenSecret().ReplaceAllLiteralString(text, labeledPrefix+"xxxxx")
}

// PinIn returns the pin at the end of a token. ok is false if it has none.
func PinIn(token string) (pin Pin, ok bool) {
	parts := pinned().FindStringSubmatch(token)
	if parts == nil {
		return "", false
	}
	return Pin(parts[1]), true
}

// IssuerOf returns the authority with pin p if chain has it, and it has issued the first of chain. Otherwise it returns
// nil. That authority signs only the servers of one cluster, so their names do not matter. Nor does this machine's clock.
func (p Pin) IssuerOf(chain []*x509.Certificate) *x509.Certificate {
	i := slices.IndexFunc(chain, func(cert *x509.Certificate) bool { return PinOf(cert) == p })
	if i < 1 {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AddCert(chain[i])
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, CurrentTime: chain[0].NotAfter}); err != nil {
		return nil
	}
	return chain[i]
}

func (p Pin) protocol() string { return "tandem-ca/" + string(p) }

// Protocols returns the protocols (ALPN) with which a client of HTTP asks for a certificate from the authority with pin p,
// and not for a [Brought] one.
func (p Pin) Protocols() []string { return []string{"http/1.1", p.protocol()} }

// ProtocolsFor returns the protocols (ALPN) that ask for a certificate from the first authority in a PEM text. Without
// one, it returns nil.
func ProtocolsFor(text string) []string { return protocolsOf(parseAuthorities([]byte(text))) }

// Protocols returns the protocols (ALPN) that ask for a certificate from the first authority in ca.crt.
func (t *TLS) Protocols() []string {
	if t.roots == nil {
		return nil
	}
	all, _ := t.roots.get() // Check reports the error.
	return protocolsOf(all)
}

func protocolsOf(all []authority) []string {
	if len(all) == 0 {
		return nil
	}
	return PinOf(all[0].Certificate).Protocols()
}
