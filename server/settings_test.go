//go:build unix

package server_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
)

func TestStart_theDashboardHasActionsAfterALogin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, server.Config{Dir: dir, Listen: anyPort})
	login, err := s.LoginToken(t.Context(), "shop")
	noError(t, err)
	for token, want := range map[string]string{"": `"status":401`, login: `"actions":true,"may_stop":"own"`} {
		if body := get(t, dir, s.URL()+"/dashboard/me", token); !strings.Contains(body, want) {
			t.Errorf("got %s, want %s", body, want)
		}
	}
}

func TestStart_privateCallsOfClientsStayOutOfTheHistory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, server.Config{Dir: dir, Listen: anyPort, Node: cluster.Config{PrivateCalls: true}})
	_, err := s.Node().Spawn(t.Context(), "vault", Greet.Serve(func(_ context.Context, name string) (string, error) {
		return "", errors.New(name)
	}))
	noError(t, err)
	login, err := s.LoginToken(t.Context(), "shop")
	noError(t, err)
	c, err := client.New(client.Config{URL: s.URL(), Token: login})
	noError(t, err)
	defer c.Close()
	if _, err := Greet.Call(testkit.Soon(t), c.Named("vault"), "secret"); err == nil {
		t.Fatal("the call has succeeded")
	}
	var body string
	testkit.Eventually(t, "the failed call", func() bool {
		body = get(t, dir, s.URL()+"/dashboard/failures", login)
		return strings.Contains(body, "vault")
	})
	if strings.Contains(body, "secret") {
		t.Errorf("the history has %s", body)
	}
}

// get returns an answer of the server whose directory is dir.
func get(t *testing.T, dir, url, token string) string {
	t.Helper()
	authority, err := os.ReadFile(filepath.Join(dir, "keys", "ca.crt"))
	noError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(testkit.Soon(t), http.MethodGet, url, http.NoBody)
	noError(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := browser.Do(req)
	noError(t, err)
	body, err := io.ReadAll(res.Body)
	noError(t, errors.Join(err, res.Body.Close()))
	return string(body)
}

func TestFromEnv_hasTheVariablesOfTheCommand(t *testing.T) {
	testkit.WithoutSettings(t)
	t.Setenv("TANDEM_LISTEN", anyPort)
	t.Setenv("TANDEM_STATE_DIR", t.TempDir())
	mistakes := map[string]string{"TANDEM_QUEUE_FOR": "a\tb", "TANDEM_ALLOW_ORIGINS": "nowhere", "TANDEM_LOST_AFTER": "soon"}
	for _, key := range node.Keys() {
		if limit, ok := strings.CutPrefix(key.Name, "limits."); ok {
			mistakes["TANDEM_LIMITS_"+strings.ToUpper(limit)] = "much"
		}
	}
	mistakes["TANDEM_LIMITS_HTTP_MEMORY"] = "1KiB" // It is a size, but too small.
	for name, value := range mistakes {
		t.Setenv(name, value)
		if _, err := server.Start(testkit.Soon(t), server.FromEnv()); !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), name) {
			t.Fatalf("%s=%s: got %v, want ErrMisuse with the variable", name, value, err)
		}
		t.Setenv(name, "")
	}

	logs := filepath.Join(t.TempDir(), "logs")
	t.Setenv("TANDEM_RUN_LOG_DIR", logs)
	t.Setenv("TANDEM_QUEUE_FOR", "other,later")
	s := start(t, server.FromEnv())
	_, err := Greet.Queue(testkit.Soon(t), s.Node().Named("later"), "Ann", cluster.RunOptions{})
	noError(t, err)
	_, err = os.Stat(logs)
	noError(t, err)
}
