package enroll

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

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
	hosts = append(hosts, host, "localhost", "127.0.0.1", "::1")
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	for _, ip := range OwnAddresses() {
		hosts = append(hosts, ip.String())
	}
	hosts = slices.DeleteFunc(hosts, func(host string) bool { return !IsHost(host) })
	present, err := s.ownCertificate()
	if err != nil {
		return false, err
	}
	key, err := s.ownKey()
	if err != nil || isCurrent(present, hosts, now) && isKeyOf(present, key) {
		return false, err
	}
	cert, err := s.authority.issue(key.Public(), hosts, now)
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
	if cert == nil || cert.CheckSignatureFrom(s.authority.cert) == nil {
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
	key, err := readFile(s.dir, keyFile, parseKey)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	text, err := newKey()
	if err != nil {
		return nil, err
	}
	if err := writeFile(s.dir, keyFile, text); err != nil {
		return nil, err
	}
	return parseKey(text)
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

// OwnAddresses returns the addresses at which other machines may reach this one. Those of IPv4 come first.
func OwnAddresses() (all []netip.Addr) {
	interfaces, _ := net.Interfaces() // After an error, the machine has only its name.
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, addr := range addrs {
			prefix, err := netip.ParsePrefix(addr.String())
			if err == nil && i.Flags&net.FlagUp != 0 && prefix.Addr().IsGlobalUnicast() {
				all = append(all, prefix.Addr())
			}
		}
	}
	slices.SortStableFunc(all, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return all
}
