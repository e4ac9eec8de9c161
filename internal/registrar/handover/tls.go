package handover

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// tlsConfig returns the configuration of both sides. Each proves that it has a key of ring, so the handover needs no
// certificates, and still works in the update that changes those of the cluster.
func tlsConfig(ring *keys.Keyring) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		ClientAuth:           tls.RequireAnyClientCert,
		InsecureSkipVerify:   true, // VerifyConnection checks the key.
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate(ring) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate(ring) },
		VerifyConnection: func(s tls.ConnectionState) error {
			peer, _ := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey) // Another type equals no key.
			for _, seed := range seeds(ring) {
				if peer.Equal(ed25519.NewKeyFromSeed(seed).Public()) {
					return nil
				}
			}
			return errors.New("the other side has another registrar key")
		},
	}
}

// seeds returns an Ed25519 seed for each key of ring. A cluster without keys has a nil ring, and uses the all-zero
// seed, which authenticates nobody.
func seeds(ring *keys.Keyring) [][]byte {
	if ring == nil {
		return [][]byte{make([]byte, ed25519.SeedSize)}
	}
	return ring.Derive(keys.Handover)
}

// certificate returns a self-signed certificate for the first key of ring. The other side looks only at its public key.
func certificate(ring *keys.Keyring) (*tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(seeds(ring)[0])
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
