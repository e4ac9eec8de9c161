package usererr

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// ErrNotPinned says that a server does not have the authority which a token names.
var ErrNotPinned = errors.New("the certificate is neither of the token's cluster, nor one that the system trusts")

// ExplainKeys gives errors that are about keys an exit code and a hint, and returns
// others as they are.
func ExplainKeys(err error) error {
	if e := AboutKeys(err); e != nil {
		return e
	}
	return err
}

// AboutKeys returns an error that is about keys, with an exit code and a hint, or nil
// if err is about something else.
func AboutKeys(err error) *Error {
	if e, ok := errors.AsType[*keys.Error](err); ok {
		return &Error{Code: Permission, Err: err, Hint: e.Hint}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &Error{Code: Unreachable, Err: err, Hint: aboutCertificate(err)}
	}
	if errors.Is(err, transport.ErrRefused) {
		return &Error{Code: Permission, Err: err, Hint: "give --keys or $TANDEM_KEYS the directory of keys that the registrars have, or a copy; for a NATS that others run, --nats-creds or a URL with user and password; the local cluster of another user needs --allow-other-users"}
	}
	if errors.Is(err, transport.ErrCredentials) {
		return &Error{Code: Permission, Err: err, Hint: "give --nats-creds or $TANDEM_NATS_CREDS a credentials file that the user of this process may read; a cluster's own NATS needs none"}
	}
	return nil
}

// aboutCertificate returns the hint for err, a failure to verify a server's certificate.
func aboutCertificate(err error) string {
	if errors.Is(err, ErrNotPinned) {
		return "the token was not sent; check the address, and that the token is whole and from this cluster; the system must trust a proxy in front of it, and on Linux $SSL_CERT_FILE can name its authority"
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return "renew the certificate of the server, or that of its authority; if the dates are right, check the clock of this machine"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "use an address that is in the server's certificate, or give the server a certificate for this address"
	}
	return "put the certificate of its authority, as ca.crt, into the directory of --keys or $TANDEM_KEYS; intermediate authorities belong in the server's tls.crt"
}
