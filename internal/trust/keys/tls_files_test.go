package keys

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Tools write certificates for everybody to read. Whoever could write them could say whom
// this process trusts.
func TestOpenTLS_certificatesAreNoSecrets(t *testing.T) {
	dir := t.TempDir()
	cert, secret := selfSigned(t)
	write := func(name string, text []byte, mode os.FileMode) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, text, 0o600), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(name, want string) {
		t.Helper()
		_, err := OpenTLS(dir)
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Path != filepath.Join(dir, name) || !strings.Contains(err.Error()+e.Hint, want) {
			t.Errorf("OpenTLS: %v, hint %+v, want %s and %q", err, e, name, want)
		}
	}
	write(certFile, cert, 0o644)
	refused(keyFile, "the key of tls.crt")
	write(keyFile, []byte("no key"), 0o600)
	refused(certFile, "PEM texts of a certificate and of its key")
	write(keyFile, secret, 0o644)
	refused(keyFile, "can read it")
	write(keyFile, secret, 0o600)
	write(caFile, cert, 0o666)
	refused(caFile, "can write it")
	write(caFile, cert, 0o644)
	if encrypted, err := OpenTLS(dir); err != nil || encrypted.Server() == nil || encrypted.Client() == nil {
		t.Errorf("OpenTLS = %+v, %v, want a certificate and whom to trust", encrypted, err)
	}
}

func selfSigned(t *testing.T) (cert, key []byte) {
	t.Helper()
	own := issue(t, "localhost", nil)
	private, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
}

// A process with one half of a pair would otherwise answer in plain text, and say nothing. Clients need no pair.
func TestOpenTLS_eachSetOfFiles(t *testing.T) {
	cert, secret := selfSigned(t)
	text := map[string][]byte{certFile: cert, keyFile: secret, caFile: cert}
	for _, c := range []struct {
		files          []string
		missing        string
		server, client bool
	}{
		{},
		{files: []string{caFile}, client: true},
		{files: []string{certFile}, missing: keyFile},
		{files: []string{certFile, caFile}, missing: keyFile},
		{files: []string{keyFile}, missing: certFile},
		{files: []string{keyFile, caFile}, missing: certFile},
		{files: []string{certFile, keyFile}, server: true},
		{files: []string{certFile, keyFile, caFile}, server: true, client: true},
	} {
		dir := t.TempDir()
		for _, name := range c.files {
			if err := os.WriteFile(filepath.Join(dir, name), text[name], 0o600); err != nil {
				t.Fatal(err)
			}
		}
		encrypted, err := OpenTLS(dir)
		if c.missing != "" {
			if e, ok := errors.AsType[*Error](err); !ok || !errors.Is(err, fs.ErrNotExist) || e.Path != filepath.Join(dir, c.missing) {
				t.Errorf("OpenTLS with %v: %v, want that %s is missing", c.files, err, c.missing)
			}
			continue
		}
		if err != nil {
			t.Errorf("OpenTLS with %v: %v", c.files, err)
			continue
		}
		if server, client := encrypted.Server() != nil, encrypted.Client() != nil; server != c.server || client != c.client {
			t.Errorf("OpenTLS with %v has TLS for servers: %t, for clients: %t, want %t and %t", c.files, server, client, c.server, c.client)
		}
	}
}
