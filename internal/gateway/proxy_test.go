package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// proxies are the configurations of real proxies, as short as they can be: they listen on
// the socket %[1]s, and pass everything on to %[2]s.
var proxies = map[string]struct{ args, config string }{
	"nginx": {"-p . -e stderr -c config", `daemon off; master_process off; pid pid; events {}
http {
	access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
	server { listen unix:%[1]s; location / { proxy_pass http://%[2]s; } }
}`},
	"caddy": {"run --adapter caddyfile --config config", `{
	admin off
	auto_https off
}
http://localhost {
	bind unix/%[1]s
	reverse_proxy %[2]s
}`},
}

// Heartbeats pass through a proxy at once, and a call behind it ends when its client leaves.
func TestProxy_longCalls(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts real proxies")
	}
	for name, proxy := range proxies {
		t.Run(name, func(t *testing.T) {
			program, err := exec.LookPath(name)
			if err != nil {
				t.Skip("needs " + name)
			}
			w := newWorld(t, Config{Heartbeat: 100 * time.Millisecond, Insecure: true})
			dir := t.TempDir()
			socket := filepath.Join(dir, "s")
			if err := os.WriteFile(filepath.Join(dir, "config"), fmt.Appendf(nil, proxy.config, socket, w.addr), 0o600); err != nil {
				t.Fatal(err)
			}
			var log strings.Builder
			cmd := exec.CommandContext(t.Context(), program, strings.Fields(proxy.args)...)
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir)
			cmd.Stdout = &log
			cmd.Stderr = &log
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				_ = cmd.Wait() // The end of the test has killed it.
				if t.Failed() {
					t.Log(log.String())
				}
			})
			through := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", socket)
			}}
			t.Cleanup(through.CloseIdleConnections)
			w.client.Transport, w.url = through, "http://localhost"
			testkit.Eventually(w, "the proxy listens", func() bool {
				resp, err := w.client.Do(w.request("GET", "/livez", ""))
				return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
			})

			r := w.open("/v1/actors/math/wait", `""`, "Accept: text/event-stream")
			for range 10 {
				if !r.lines.Scan() {
					t.Fatalf("cut off: %s, %v", r.resp.Status, r.lines.Err())
				}
			}
			_ = r.resp.Body.Close()
			if err := w.end(); err == nil || !strings.Contains(err.Error(), job.ErrDisconnected.Error()) {
				t.Errorf("it ended because of %v, want %v", err, job.ErrDisconnected)
			}
		})
	}
}
