package saved

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// newServer starts a server whose certificate is not for localhost. It returns a login there, and counts the questions
// for its cluster.
func newServer(t *testing.T) (logins.Cluster, *atomic.Int32) {
	t.Helper()
	asked := new(atomic.Int32)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/cluster" {
			asked.Add(1)
		}
		if r.Header.Get(webcore.HeaderServers) == "old" {
			w.Header().Set(webcore.HeaderServers, "new")
		}
		fmt.Fprint(w, `{"stamp": "new", "servers": [{"host": "127.0.0.1", "gateway": 1}, {"host": "127.0.0.1", "gateway": 2}]}`)
	}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return logins.Cluster{Gateway: server.URL, Token: "secret", CA: string(ca)}, asked
}

// ping runs a command that pings the gateway of the current cluster.
func ping(t *testing.T, args ...string) error {
	t.Helper()
	cmd := &cobra.Command{Use: "ping"}
	gateway := cmd.Flags().String("gateway", "", "")
	bearer := cli.AddToken(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		gw, err := client.New(*gateway, "")
		if err != nil {
			return err
		}
		defer gw.Close()
		if err := bearer.Equip(gw); err != nil {
			return err
		}
		return gw.Ping(cmd.Context())
	}
	root := &cobra.Command{Use: "program", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cmd)
	AddFallback(root)
	root.SetArgs(append([]string{"ping"}, args...))
	return root.ExecuteContext(t.Context())
}

func TestSaved_trustsAnyNameAndFurtherGatewaysOnlyWithItsOwnAuthority(t *testing.T) {
	newHome(t)
	c, _ := newServer(t)
	misnamed := strings.Replace(c.Gateway, "127.0.0.1", "localhost", 1)
	given, other := t.TempDir(), t.TempDir()
	testkit.NewAuthority(t).Equip(other, testkit.Year)
	otherCA, err := os.ReadFile(filepath.Join(other, "ca.crt"))
	if err := errors.Join(err, os.WriteFile(filepath.Join(given, "ca.crt"), []byte(c.CA), 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		login     logins.Cluster
		args      []string
		isTrusted bool
	}{
		"any name":                {logins.Cluster{Gateway: misnamed, CA: c.CA, AnyName: true}, nil, true},
		"only its name":           {logins.Cluster{Gateway: misnamed, CA: c.CA}, nil, false},
		"another authority":       {logins.Cluster{Gateway: misnamed, CA: string(otherCA), AnyName: true}, nil, false},
		"the system's":            {logins.Cluster{Gateway: misnamed, AnyName: true}, nil, false},
		"that of a flag":          {logins.Cluster{Gateway: misnamed, CA: c.CA, AnyName: true}, []string{"--keys", given}, false},
		"a further gateway":       {logins.Cluster{Gateway: misnamed, CA: c.CA, Gateways: []string{c.Gateway}}, nil, true},
		"a further one, and flag": {logins.Cluster{Gateway: misnamed, CA: c.CA, Gateways: []string{c.Gateway}}, []string{"--keys", given}, false},
	} {
		if err := Save("a", tt.login); err != nil {
			t.Fatal(err)
		}
		err := ping(t, append(tt.args, "--use", "a")...)
		if tt.isTrusted && err != nil || !tt.isTrusted && !errors.As(err, new(*tls.CertificateVerificationError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSaved_learnsTheGatewaysOfItsCluster(t *testing.T) {
	newHome(t)
	c, _ := newServer(t)
	want := []string{"https://127.0.0.1:2", "https://127.0.0.1:1"}
	// A busy machine may miss askTimeout.
	for range 30 {
		if err := errors.Join(Save("a", c), ping(t)); err != nil {
			t.Fatal(err)
		}
		all, _ := logins.Load()
		got := all.Clusters["a"]
		if got.Gateway == c.Gateway && got.Token == c.Token && !got.AskedAt.IsZero() && slices.Equal(got.Gateways, want) {
			return
		}
	}
	t.Errorf("the login has not learned %q", want)
}

func TestSaved_learnsAtOnceWhenAnAnswerSaysSo(t *testing.T) {
	newHome(t)
	c, _ := newServer(t)
	testkit.Eventually(t, "the login has the new list", func() bool { // A busy machine may miss askTimeout.
		c.Stamp, c.AskedAt = "old", time.Now()
		if err := errors.Join(Save("a", c), ping(t)); err != nil {
			t.Fatal(err)
		}
		all, _ := logins.Load()
		return all.Clusters["a"].Stamp == "new" && len(all.Clusters["a"].Gateways) == 2
	})
}

func TestSaved_asksNeitherOftenNorThroughALink(t *testing.T) {
	newHome(t)
	c, asked := newServer(t)
	c.AskedAt = time.Now().Add(askEvery - time.Second) // This counts as recent for twice askEvery.
	path, _ := logins.PathOf(logins.ClustersFile)
	err := errors.Join(Save("a", c), ping(t))
	c.AskedAt = time.Time{}
	err = errors.Join(err, Save("a", c), os.Rename(path, path+".real"), os.Symlink(path+".real", path), ping(t))
	if err != nil || asked.Load() > 0 {
		t.Errorf("%d questions, %v", asked.Load(), err)
	}
}

func TestSaved_remembersTheServerThatCanServe(t *testing.T) {
	newHome(t)
	c, _ := newServer(t)
	var refused atomic.Int32
	failed := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refused.Add(1)
		web.CannotServe(errors.New("its disk has failed")).Write(w)
	}))
	defer failed.Close()
	c.Gateway, c.Gateways = failed.URL, []string{c.Gateway}
	c.AskedAt = time.Now().Add(askEvery - time.Second)
	if err := errors.Join(Save("a", c), ping(t), ping(t)); err != nil || refused.Load() != 1 {
		t.Errorf("%d refusals, %v", refused.Load(), err)
	}
}
