//go:build linux

package e2e_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// nginxSite is what the settings of the manual need around them. Its arguments are an address, and those settings.
const nginxSite = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
  access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {
    listen %s ssl; ssl_certificate tls.crt; ssl_certificate_key tls.key;
    %s
  }
}`

// nginxLocation returns the settings of the manual for a server at addr.
func nginxLocation(t *testing.T, addr string) string {
	t.Helper()
	return fillIn(t, exampleIn(t, "security.md", "location / {"), "127.0.0.1:8400", addr)
}

func TestManual_nginxPassesMachinesCommandsAndBrowsers(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skipf("needs nginx: %v", err)
	}
	a := newLoneTandem(t, "").withHome()
	// A machine would prefer the port of NATS, but looks for it at 127.0.0.1.
	server := a.start(slices.Concat([]string{"server"}, freePorts, []string{"--nats-listen=127.0.0.2:0", "--certificate-names=127.0.0.2"})...)
	joinToken := server.prints(1, `^  td join \S+ --token (\S+)$`)[1]
	login := server.prints(1, `^  td login (\S+) --token (\S+)$`)

	dir, addr := t.TempDir(), testkit.FreeAddr(t)
	testkit.NewAuthority(t).Equip(dir, testkit.Year, "127.0.0.1")
	belowPath := fillIn(t, nginxLocation(t, login[1]+"/"), "location /", "location /tandem/")
	put(t, filepath.Join(dir, "nginx.conf"), fmt.Sprintf(nginxSite, addr, nginxLocation(t, login[1])+belowPath))
	launch(t, nil, exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", "nginx.conf"))
	public, err := keys.OpenTLS(dir)
	succeed(t, err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: public.Client(), DisableKeepAlives: true}}
	url := "https://" + addr
	ask := func(method, path, accept, body, want string) error {
		req, err := http.NewRequestWithContext(soon(t), method, url+path, strings.NewReader(body))
		succeed(t, err)
		req.Header.Set("Authorization", "Bearer "+login[2])
		req.Header.Set("Accept", accept)
		req.Header.Set("Origin", url) // The server compares it with Host.
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK || !strings.Contains(string(got), want) {
			return fmt.Errorf("%s %s answers %s with %.500q, want %q", method, path, resp.Status, got, want)
		}
		return err
	}
	testkit.Retry(t, func() error { return ask(http.MethodGet, "/tandem/", "text/html", "", "<html") })

	b := a.withHome()
	b.env = append(b.env, "SSL_CERT_FILE="+filepath.Join(dir, "ca.crt"))
	machine := b.start("join", url, "--token", joinToken, "--name=worker", "--pool=count=wc -c", "--pool=say=echo")
	machine.prints(1, `"joined the cluster".*wss://`+addr)
	b.expect(0, `current cluster`, "login", url, "--token", login[2])
	b.expect(0, `hello`, "exec", "say", "--", "hello")

	upload := strings.Repeat(rand.Text(), 100_000) // By default, nginx refuses more than 1 MiB.
	succeed(t, ask(http.MethodPost, "/gateway/v1/exec/count?input=body", "application/octet-stream", upload, fmt.Sprint(len(upload))))

	b.expect(0, `worker`, "machines", "remove", "worker")
	machine.prints(1, `this machine was removed`)
}
