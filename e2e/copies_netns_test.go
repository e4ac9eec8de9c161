//go:build linux

package e2e_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// isReady reports whether the server on h says that it is.
func (h *host) isReady() bool {
	h.lab.Helper()
	transport := &http.Transport{
		DialContext:     func(_ context.Context, _, addr string) (net.Conn, error) { return h.dial(addr) },
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}
	request, err := http.NewRequestWithContext(soon(h.lab.T), http.MethodGet, "https://127.0.0.1:8400/readyz", http.NoBody)
	succeed(h.lab.T, err)
	answer, err := transport.RoundTrip(request)
	succeed(h.lab.T, err)
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// cutFrom drops the packets between h and others.
func (h *host) cutFrom(others ...*computer) {
	h.lab.Helper()
	var in, out []string
	for _, other := range others {
		in, out = append(in, "ip saddr "+other.ip), append(out, "ip daddr "+other.ip)
	}
	h.drop(in, out)
}

// isWellWith waits until the server on c lists n servers, and tandem check finds nothing.
func (c *computer) isWellWith(n int) {
	c.lab.Helper()
	askUntil(c.lab.T, "the copies are well", func() bool {
		check, servers := c.tandem("check --strict"), c.tandem("servers -o name")
		return check.wait()+servers.wait() == 0 && len(servers.printed()) == n
	})
}

func TestLongCopies_theDatabaseDecidesWhichSideOfASplitServes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "d")
	a, b := all[0], all[1]
	c, d := all[2], all[3]
	env := []string{"TANDEM_SECRET=0b7d41c6e95a4f38a2d3c87e16f0945b"}
	succeed(t, d.inside(func() error {
		env = append(env, "TANDEM_DATABASE="+pgtest.Start(t, d.ip).URL(t))
		return nil
	}))
	withSecret := func(on *computer, args ...string) *program {
		return on.command(slices.Clone(env), filepath.Join(bin, "tandem"), args...)
	}
	var running []*program
	for _, on := range all[:3] {
		running = append(running, withSecret(on, "server", shellFlag))
		running[len(running)-1].prints(1, `^Tandem server`)
		if login := withSecret(on, "login", on.ip); login.wait() != 0 {
			t.Fatal(login.printed())
		}
	}
	a.isWellWith(3)
	a.exits(0, `\na-\S+ +up +leader`, "servers")
	a.exits(1, `leave the list by themselves`, "servers remove b --reason gone")

	mistaken := withSecret(d, "server", "--advertise", a.ip) // As if all had one setting.
	if code, out := mistaken.wait(), strings.Join(mistaken.printed(), "\n"); code == 0 || !strings.Contains(out, "another server answers at "+a.ip) {
		t.Errorf("a copy with the address of another exits %d and prints %s", code, out)
	}

	a.cutFrom(b, c)
	askUntil(t, "only the larger side is ready", func() bool { return !a.isReady() && b.isReady() && c.isReady() })
	b.exits(0, ``, "exec -d sh -- true")
	b.exits(0, `\na-\S+ +down(.|\n)* up +leader(.|\n)*check the network`, "servers")
	b.exits(1, `a-\S+ at .* answers neither`, "check")

	b.cutFrom(c)
	askUntil(t, "one of three that reach only the database is ready", func() bool { return b.isReady() != c.isReady() && !a.isReady() })

	a.heal()
	b.heal()
	a.isWellWith(3)

	running[1].signal(syscall.SIGKILL)
	running[2].signal(syscall.SIGKILL)
	a.isWellWith(1)
	a.exits(0, ``, "exec -d sh -- true")
}
