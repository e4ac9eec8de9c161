package daemon

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/external"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func named(url string) string { return strings.Replace(url, "127.0.0.1", "localhost", 1) }

// With certificates among the keys, all that travels by NATS and HTTP is encrypted,
// also between registrars, and who has a certificate of somebody else is not trusted.
func TestTLS_everywhere(t *testing.T) {
	t.Parallel()
	dir, other := newKeys(t), newKeys(t)
	testkit.NewAuthority(t).Equip(dir, testkit.Year)
	testkit.NewAuthority(t).Equip(other, testkit.Year)
	ready := lockedTrio(t, dir)
	if r := ready[0]; !strings.HasPrefix(r.HTTPURL, "https://") || !strings.HasPrefix(r.NATSURL, "tls://") {
		t.Errorf("it answers at %+v", r)
	}
	one := node(t, cluster.Config{Name: "one", Join: named(ready[0].NATSURL), Keys: dir})
	two := node(t, cluster.Config{Name: "two", Join: named(ready[1].NATSURL), Keys: dir})
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	wantUse(ctx, t, one, two)
	ask := func(trusted string) error {
		c, err := httpapi.NewClient(named(ready[2].HTTPURL))
		if err != nil {
			return err
		}
		defer c.Close()
		token, err := keys.TokenOf(dir)
		if err != nil {
			return err
		}
		encrypted, err := keys.OpenTLS(trusted)
		if err != nil {
			return err
		}
		c.Authorize(token)
		c.Trust(encrypted.Client())
		_, err = c.Status(ctx)
		return err
	}
	if err := ask(dir); err != nil {
		t.Errorf("by HTTP: %v", err)
	}
	if err := ask(other); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("who trusts another authority gets %v", err)
	}
	if _, err := cluster.Start(ctx, cluster.Config{Join: named(ready[0].NATSURL), Keys: other}); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("a node that trusts another authority gets %v", err)
	}
}

func TestTLS_nodesFollowANewAuthority(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	cfg := fixed(t, Config{Keys: newKeys(t)})
	testkit.NewAuthority(t).Equip(cfg.Keys, testkit.Year)
	r, stop := start(t, cfg)
	n := node(t, cluster.Config{Join: named(r.NATSURL), Keys: cfg.Keys})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the node has lost its NATS", func() bool { return n.Err() != nil })
	testkit.NewAuthority(t).Equip(cfg.Keys, testkit.Year)
	start(t, cfg)
	testkit.Eventually(t, "the node is back", func() bool { return n.Err() == nil })
}

func TestTLS_registrarChecksItsOwnCertificate(t *testing.T) {
	t.Parallel()
	for want, equip := range map[string]func(dir string){
		"the certificate expired at": func(dir string) { testkit.NewAuthority(t).Equip(dir, -time.Hour) },
		"has expired":                func(dir string) { testkit.NewAuthority(t).Intermediate(-time.Hour).Equip(dir, time.Hour) },
		"unknown authority": func(dir string) {
			testkit.NewAuthority(t).Intermediate(time.Hour).Equip(dir, time.Hour)
			path := filepath.Join(dir, "tls.crt")
			text, err := os.ReadFile(path)
			leaf, _ := pem.Decode(text)
			if err = errors.Join(err, os.WriteFile(path, pem.EncodeToMemory(leaf), 0o600)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		cfg := fixed(t, Config{Keys: newKeys(t)})
		equip(cfg.Keys)
		err := Registrar(testkit.Soon(t), cfg)
		if e, ok := errors.AsType[*keys.Error](err); !ok || filepath.Base(e.Path) != "tls.crt" || !strings.Contains(err.Error(), want) {
			t.Errorf("Registrar = %v, want an error about tls.crt with %q", err, want)
		}
	}
}

func TestTLS_ofAnExternalNATS(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	dir := newKeys(t)
	testkit.NewAuthority(t).Equip(dir, testkit.Year, "127.0.0.1")
	s := external.Start(t, fmt.Sprintf(`
		authorization {user: u, password: p, timeout: 60}
		tls {cert_file: "%[1]s/tls.crt", key_file: "%[1]s/tls.key", ca_file: "%[1]s/ca.crt", verify: true, handshake_first: true, timeout: 60}`, dir), nil)
	url := "tls-first://u:p@" + s.Addr().String()
	start(t, Config{NATS: url, Keys: dir})
	wantUse(testkit.Soon(t), t, node(t, cluster.Config{Name: "one", Join: url, Keys: dir}), node(t, cluster.Config{Name: "two", Join: url, Keys: dir}))

	once, stop := context.WithCancel(t.Context())
	stop()
	_, err := cluster.Start(once, cluster.Config{Join: "tls://u:p@" + s.Addr().String(), Keys: dir})
	if err == nil || !strings.Contains(err.Error(), "handshake_first, use tls-first://") {
		t.Errorf("Start with tls:// = %v, want advice", err)
	}
}
