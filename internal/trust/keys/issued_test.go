package keys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func keysWithAuthority(t *testing.T) string {
	t.Helper()
	dir := newKeys(t)
	if err := AddAuthority(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOpenServerTLS_issuesForEachHostAndNeverExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := keysWithAuthority(t)
		server := must.Get(OpenServerTLS(dir))
		saveFile(t, dir, namesFile, []byte("\uFEFF203.0.113.5\r\n"))
		time.Sleep(400 * 24 * time.Hour)
		for host, name := range map[string]string{"a.example": "a.example", "127.0.0.1": "localhost", "203.0.113.5": "localhost"} {
			cert := must.Get(server.Server().GetCertificate(&tls.ClientHelloInfo{ServerName: name}))
			if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: must.Get(OpenTLS(dir)).Roots(), DNSName: host}); err != nil {
				t.Errorf("%s: %v", host, err)
			}
		}
	})
}

func TestOpenServerTLS_leavesOtherKeysAsTheyAre(t *testing.T) {
	t.Parallel()
	foreign := newKeys(t)
	testkit.NewAuthority(t).Equip(foreign, time.Hour)
	before := textOf(t, foreign, caFile)
	if err := AddAuthority(foreign); err != nil || textOf(t, foreign, caFile) != before {
		t.Errorf("the authority was replaced, or %v", err)
	}
	saveFile(t, foreign, caKeyFile, []byte("encrypted"))
	if err := errors.Join(os.Remove(filepath.Join(foreign, certFile)), os.Remove(filepath.Join(foreign, keyFile))); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{newKeys(t), foreign} {
		if files, err := OpenServerTLS(dir); err != nil || files.Server() != nil {
			t.Errorf("keys without a certificate have got TLS, or %v", err)
		}
	}
}

func TestOpenServerTLS_refusesTheKeyOfAnotherAuthority(t *testing.T) {
	t.Parallel()
	dir := keysWithAuthority(t)
	saveFile(t, dir, caKeyFile, []byte(textOf(t, keysWithAuthority(t), caKeyFile)))
	if _, err := OpenServerTLS(dir); err == nil || !strings.Contains(err.Error(), caKeyFile) {
		t.Errorf("got %v", err)
	}
}
