package keys

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// This file gives TLS to a cluster whose addresses nobody knows when its keys are made: each process that has the key of the
// authority issues its own certificate. That stays in memory, because the directory may be shared or read-only.

const (
	caKeyFile = "ca.key"
	namesFile = "names" // further hosts, such as an address that a router forwards

	// reissueInterval is how soon a certificate has new addresses of the machine, and new lines of namesFile.
	reissueInterval = 10 * time.Second
)

// AddAuthority gives the keys in dir a new certificate authority, unless they have files for TLS.
func AddAuthority(dir string) error {
	if slices.ContainsFunc([]string{caFile, caKeyFile, certFile}, func(name string) bool { return has(dir, name) }) {
		return nil
	}
	cert, key, err := issuer.NewAuthority()
	if err != nil {
		return fmt.Errorf("make a certificate authority: %w", err)
	}
	return errors.Join(writeNew(filepath.Join(dir, caKeyFile), key), writeNew(filepath.Join(dir, caFile), cert))
}

// OwnAuthority returns the first authority from [AddAuthority] in dir, or nil. The servers of such a cluster have TLS.
func OwnAuthority(dir string) *x509.Certificate {
	if dir == "" {
		return nil
	}
	text, _ := readText(filepath.Join(dir, caFile), maxFile) // OpenTLS reports the error.
	for _, a := range parseAuthorities([]byte(text)) {
		if issuer.IsOwn(a.Certificate) {
			return a.Certificate
		}
	}
	return nil
}

// OpenServerTLS is [OpenTLS] for a process that others connect to. If dir has no certificate, but an authority from
// [AddAuthority] and its key, the process issues its own.
func OpenServerTLS(dir string) (*TLS, error) {
	t, err := OpenTLS(dir)
	if err != nil || t.cert != nil {
		return t, err
	}
	cert := OwnAuthority(dir)
	if cert == nil || !has(dir, caKeyFile) {
		return t, nil
	}
	path := filepath.Join(dir, caKeyFile)
	text, err := readText(path, maxFile)
	if err != nil {
		return nil, err
	}
	i := &issued{dir: dir, authority: issuer.Authority{Cert: cert}}
	if i.authority.Key, err = issuer.ParseKey([]byte(text)); err == nil {
		err = i.begin()
	}
	if err != nil {
		return nil, &Error{path, err, "it must be the key of the first authority of Tandem in " + caFile + "; copy both from the same directory"}
	}
	t.issued = i
	return t, nil
}

// An issued has the certificate that a process issues for itself.
type issued struct {
	dir       string
	authority issuer.Authority
	key       crypto.Signer

	mu       sync.Mutex // guards the fields below
	cert     *tls.Certificate
	issuedAt time.Time
	disk     diskAccess
}

// begin makes the key of the process, and its first certificate.
func (i *issued) begin() error {
	text, err := issuer.NewKey()
	if err != nil {
		return err
	}
	if i.key, err = issuer.ParseKey(text); err != nil {
		return err
	}
	i.cert, err = i.issue(i.hosts()...)
	i.issuedAt = time.Now()
	return err
}

func (i *issued) hosts() []string {
	names, _ := inTime(&i.disk, readCertificate, filepath.Join(i.dir, namesFile), maxFile) // The file is optional.
	return issuer.Hosts(strings.Fields(names)...)
}

func (i *issued) issue(hosts ...string) (*tls.Certificate, error) {
	text, err := i.authority.Issue(i.key.Public(), hosts, time.Now())
	if err != nil {
		return nil, err
	}
	chain := parseAuthorities(text)
	return &tls.Certificate{Certificate: [][]byte{chain[0].Raw, chain[1].Raw}, Leaf: chain[0].Certificate, PrivateKey: i.key}, nil
}

// current returns the certificate for the hosts of this machine.
func (i *issued) current() *tls.Certificate {
	i.mu.Lock()
	defer i.mu.Unlock()
	if now := time.Now().Round(0); now.Sub(i.issuedAt).Abs() >= reissueInterval { // By the wall clock, as clients judge it.
		if cert, err := i.issue(i.hosts()...); err == nil { // The same keys have worked before.
			i.cert, i.issuedAt = cert, now
		}
	}
	return i.cert
}

// forHost returns a certificate that a client accepts which has dialed host. Only this cluster's clients trust the
// authority, and any name that leads them here is one of this process.
func (i *issued) forHost(host string) (*tls.Certificate, error) {
	cert := i.current()
	if !issuer.IsHost(host) || cert.Leaf.VerifyHostname(host) == nil {
		return cert, nil
	}
	return i.issue(host)
}
