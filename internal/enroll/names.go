package enroll

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// maxNames is how many names clients may add to the certificate of a server. With the longest names, it still fits
// into a file of keys.
const maxNames = 64

// Renew gives the server a new certificate, unless its present one is valid for long enough, and for all of this
// machine's names and addresses, all names that were added, and host (E6). It reports whether it has done so.
// It never replaces a certificate that the cluster's authority has not issued.
func (s *State) Renew(host string, now time.Time) (isRenewed bool, err error) {
	lock, err := s.lock()
	if err != nil {
		return false, err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	hosts, err := s.names()
	if err != nil {
		return false, err
	}
	hosts = issuer.Hosts(append(hosts, host)...)
	present, err := s.ownCertificate()
	if err != nil {
		return false, err
	}
	key, err := s.ownKey()
	if err != nil || isCurrent(present, hosts, now) && isKeyOf(present, key) {
		return false, err
	}
	cert, err := s.authority.Issue(key.Public(), hosts, now)
	if err != nil {
		return false, err
	}
	return true, writeFile(s.dir, certFile, cert)
}

// ownCertificate returns the certificate of the server, or nil if that is missing or damaged. One from another authority
// is an error.
func (s *State) ownCertificate() (*x509.Certificate, error) {
	data, err := readFile(s.dir, certFile, asBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	cert := firstCertificate(data)
	if cert == nil || cert.CheckSignatureFrom(s.authority.Cert) == nil {
		return cert, err
	}
	return nil, &keys.Error{
		Path: filepath.Join(s.dir, certFile),
		Err:  fmt.Errorf("it is from %q, but machines and logins trust only the cluster's authority", cert.Issuer),
		Hint: "move it and " + keyFile + " out of this directory, and name them with --tls-cert and --tls-key; the server makes its own again",
	}
}

// ownKey returns the key of the server's certificate, and makes one if that is missing. The key stays, so that a
// renewal changes one file, and all at once.
func (s *State) ownKey() (crypto.Signer, error) {
	key, err := readFile(s.dir, keyFile, issuer.ParseKey)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	text, err := issuer.NewKey()
	if err != nil {
		return nil, err
	}
	if err := writeFile(s.dir, keyFile, text); err != nil {
		return nil, err
	}
	return issuer.ParseKey(text)
}

// names returns the names that were added.
func (s *State) names() ([]string, error) {
	text, err := readFile(s.dir, namesFile, asText)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(text), err
}

// addName makes all further certificates valid for host.
func (s *State) addName(host string) error {
	if s.IsShared() {
		return s.shareName(host)
	}
	lock, err := s.lock()
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	names, err := s.names()
	switch {
	case err != nil, slices.Contains(names, host):
		return err
	case len(names) >= maxNames:
		return fmt.Errorf("the server has %d names already; remove some from the file %s in its directory of keys", maxNames, namesFile)
	}
	return writeFile(s.dir, namesFile, []byte(strings.Join(append(names, host), "\n")+"\n"))
}
