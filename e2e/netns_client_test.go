//go:build linux

package e2e_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The machine of one client vanishes, and another client stops reading. The first loses its job and
// its connection to the registrar. The second gets all of its output.
func TestLongNetns_vanishedClientIsCutOffButPausedOneIsNot(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l := newLab(t, "server", "vanished", "paused")
	server := l.hosts[0]
	vanished := l.hosts[1]
	paused := l.hosts[2]
	dir := t.TempDir()
	config, finish := filepath.Join(dir, "node.yaml"), filepath.Join(dir, "finish")
	if err := os.WriteFile(config, []byte("pools:\n  sh: {command: [sh, -c], protocol: lines, workers: 2}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	registrar, gateway := server.ip+":8400", server.ip+":8080"
	server.start("registrar", "serve", "--insecure", "--http", "0.0.0.0:8400").prints(1, "nats://")
	server.start("node", "run", "--insecure", "--http", gateway, "--config", config)
	testkit.Eventually(t, "a ready gateway", func() bool {
		status, _, _ := server.getFrom(gateway, "/readyz")
		return status == http.StatusOK
	})
	const job = "/v1/actors/sh/run"

	slow := paused.openStream(gateway, http.MethodPost, job, fmt.Sprintf(
		`{"args": ["printf '%%01000d\\n' $(seq 200); until [ -e %s ]; do sleep 0.2; done; echo finished"]}`, finish))
	askUntil(t, "a closed receive window", func() bool { return strings.Contains(server.connectionsTo(paused), "backoff:") })

	vanished.openStream(registrar, http.MethodGet, "/v1/watch", "")
	lines, pid := bufio.NewScanner(vanished.openStream(gateway, http.MethodPost, job, `{"args": ["echo pid $$; exec sleep 600"]}`)), 0
	for pid == 0 && lines.Scan() {
		if groups := regexp.MustCompile(`pid (\d+)`).FindStringSubmatch(lines.Text()); groups != nil {
			pid = number(t, groups[1])
		}
	}
	if pid == 0 {
		t.Fatalf("the job did not print its pid: %v", lines.Err())
	}
	vanished.drop([]string{""}, []string{""})
	for tick, deadline := time.Tick(200*time.Millisecond), time.Now().Add(2*stepTimeout); alive(pid) || server.connectionsTo(vanished) != ""; <-tick {
		if time.Now().After(deadline) {
			t.Fatalf("job of the vanished client runs: %v; connections:\n%s", alive(pid), server.connectionsTo(vanished))
		}
	}

	if err := os.WriteFile(finish, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(slow); err != nil || !bytes.Contains(got, []byte(`"finished"`)) {
		t.Errorf("the paused client got %d bytes and error %v, want all output", len(got), err)
	}
}

// openStream sends a request from the host, and returns the body of the answer. The receive buffer
// does not grow, so the window closes if nobody reads.
func (h *host) openStream(addr, method, path, body string) io.Reader {
	h.lab.Helper()
	c, err := h.dial(addr)
	if err != nil {
		h.lab.Fatal(err)
	}
	h.lab.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(4 * stepTimeout))
	_ = c.(*net.TCPConn).SetReadBuffer(64 << 10)
	_, _ = fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", method, path, addr, len(body), body)
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || resp.StatusCode != http.StatusOK {
		h.lab.Fatalf("%s %s: %v, %v", method, path, resp, err)
	}
	return resp.Body
}

// connectionsTo describes the TCP connections of the host with another, as ss does.
func (h *host) connectionsTo(other *host) string {
	h.lab.Helper()
	out, err := exec.Command("ip", "netns", "exec", h.ns(), "ss", "-Htni", "dst", other.ip).Output()
	if err != nil {
		h.lab.Fatalf("ss: %v", err)
	}
	return string(out)
}
