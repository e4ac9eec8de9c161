//go:build linux

package e2e_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLongServer_worksBelowThePathOfAProxy_andWithOnlyAGateway(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	plain := testkit.FreeAddr(t)
	proxy := httptest.NewTLSServer(http.StripPrefix("/tools/tandem", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: plain})))
	t.Cleanup(proxy.Close)
	front, authority := proxy.URL+"/tools/tandem", filepath.Join(t.TempDir(), "proxy.crt")
	writeSettings(t, authority, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})))
	a := newLoneTandem(t, "").withHome()
	user := func(env ...string) *loneTandem {
		l := a.withHome()
		l.env = slices.Concat(l.env, env, []string{"SSL_CERT_FILE=" + authority})
		return l
	}
	// The host of the proxy has no port of NATS, so machines need a tunnel.
	ports := strings.Fields(strings.ReplaceAll(strings.Join(freePorts, " "), "127.0.0.1", "127.0.0.2"))
	server := a.start(append([]string{"server", "--name=a", "--plain-http", plain, "--front", front}, ports...)...)
	join := server.prints(1, `^  td join `+regexp.QuoteMeta(front)+` --token (\S+)$`)[1]
	token := server.prints(1, `^  td login `+regexp.QuoteMeta(front)+` --token (\S+)$`)[1]
	user().start("join", front, "--token", join, "--name=m", "--pool=say=echo").prints(1, `"joined the cluster".*wss://`)

	loggedIn := func(addr string) *loneTandem {
		l := user()
		l.expect(0, `current cluster`, "login", addr, "--token", token)
		return l
	}
	withGateway := func(gateway string) *loneTandem { return user("TANDEM_GATEWAY="+gateway, "TANDEM_TOKEN="+token) }
	for _, l := range []*loneTandem{loggedIn(front), withGateway(front)} {
		tryAllCommands(l, front)
	}
	gatewayPort := server.prints(1, `"msg":"http","url":"([^"]+)"`)[1]
	for _, l := range []*loneTandem{loggedIn(strings.TrimPrefix(front, "https://")), withGateway(front + "/gateway/"), withGateway(gatewayPort)} {
		l.expect(0, `a-server`, "nodes")
		l.expect(0, `hi`, "exec", "say", "--", "hi")
	}
	user("TANDEM_GATEWAY="+front).expect(7, `token`, "nodes")

	admin := withGateway(front)
	admin.expect(0, ``, "drain", "m")
	further := admin.expect(0, `^server~`, "token", "server", "-o", "name")
	user().start(append([]string{"server", "--name=b", "--join", front, "--token", further}, ports...)...).prints(1, `^Tandem server b`)
}

// tryAllCommands runs each command that asks a cluster. That has the server a behind front, and the machine m.
func tryAllCommands(l *loneTandem, front string) {
	l.Helper()
	l.await(`say`, "actors")
	run := l.expect(0, ``, "exec", "say", "--queue", "--", "queued")
	words := strings.NewReplacer("RUN", run, "FILE", filepath.Join(l.TempDir(), "backup"))
	for _, c := range [][2]string{
		{"exec say -- hi", `hi`},
		{"wait RUN", ``},
		{"logs RUN", `queued`},
		{"attach RUN", `queued`},
		{"explain RUN", `say`},
		{"cancel RUN", ``},
		{"retry RUN", ``},
		{"runs", `say`},
		{"ps", ``},
		{"queue", ``},
		{"batch", ``},
		{"schedule list", ``},
		{"nodes", `a-server`},
		{"machines", `(?m)^m .*up`},
		{"servers", `(?m)^a `},
		{"top", `say`},
		{"status", ``},
		{"check", ``},
		{"registrar members", ``},
		{"token login bob", regexp.QuoteMeta("login " + front + " ")},
		{"token list", `bob`},
		{"token revoke bob", ``},
		{"backup FILE", ``},
	} {
		l.expect(0, c[1], strings.Fields(words.Replace(c[0]))...)
	}
	l.expect(1, `409`, "evict", "m", "--reason=test")
	l.start("watch").prints(1, `say`)
}
