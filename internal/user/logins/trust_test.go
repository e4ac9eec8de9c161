package logins

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// newChain returns a certificate for hosts, and that of its new authority.
func newChain(t *testing.T, hosts ...string) (leaf, authority *x509.Certificate) {
	t.Helper()
	dir := t.TempDir()
	testkit.NewAuthority(t).Intermediate(testkit.Year).Equip(dir, testkit.Year, hosts...)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
	if err == nil {
		authority, err = x509.ParseCertificate(pair.Certificate[1])
	}
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf, authority
}

func TestTrustPinned_takesTheClusterUnderAnyName_andOthersOnlyUnderTheirs(t *testing.T) {
	t.Parallel()
	server, cluster := newChain(t)
	proxy, public := newChain(t, "a.example", "10.0.0.1")
	stranger, _ := newChain(t, "a.example")
	system := x509.NewCertPool()
	system.AddCert(public)
	for i, c := range []struct {
		leaf       *x509.Certificate
		name, host string
		isTrusted  bool
	}{
		{server, "a.example", "a.example", true},
		{server, "", "10.0.0.2", true},
		{proxy, "a.example", "a.example", true},
		{proxy, "", "10.0.0.1", true},
		{proxy, "b.example", "b.example", false},
		{proxy, "", "10.0.0.2", false},
		{stranger, "a.example", "a.example", false},
	} {
		// Anybody can show the certificate of the cluster's authority.
		state := tls.ConnectionState{ServerName: c.name, PeerCertificates: []*x509.Certificate{c.leaf, cluster}}
		err := TrustPinned(keys.PinOf(cluster), []string{c.host}, system).VerifyConnection(state)
		if (err == nil) != c.isTrusted || err != nil && usererr.AboutKeys(err) == nil {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}
