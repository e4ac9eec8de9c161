//go:build linux

package e2e_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestServer_hasItsGatewayAtThePortOfTheAPI(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	b := a.withHome()
	server := a.start(append([]string{"server", "--pool=true=true"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	login := strings.Fields(server.prints(1, `^  td (login \S+ --token \S+)$`)[1])
	b.expect(0, `current cluster`, login...)
	b.expect(0, regexp.QuoteMeta(login[1]+"/gateway"), "clusters")
	b.expect(0, `^$`, "exec", "true")

	machine := b.start(join...)
	machine.prints(1, `"this machine offers no pools"`)
	args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", machine.cmd.Process.Pid))
	if err != nil || strings.Contains(string(args), "tdm_") {
		t.Errorf("the list of processes shows %q, %v", args, err)
	}
}

func TestServer_takesACertificateOfItsOperator_andATokenProvesItsOwn(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	b := a.withHome()
	dir := t.TempDir()
	testkit.NewAuthority(t).Equip(dir, 24*time.Hour, "127.0.0.1")
	server := a.start(slices.Concat([]string{"server", "--pool=true=true"}, freePorts, broughtIn(dir))...)
	login := server.prints(1, `^  td login (\S+) --token (\S+)$`)
	api, gateway := "https://"+login[1], server.prints(1, `^  gateway +(\S+)$`)[1]
	public, err := keys.OpenTLS(dir)
	succeed(t, err)
	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: public.Client(), DisableKeepAlives: true}}
	for _, url := range []string{api, gateway} {
		resp, err := browser.Get(url + "/livez")
		succeed(t, err)
		resp.Body.Close()
	}
	server.prints(1, `tls\.crt expires at`)

	b.env = append(b.env, "TANDEM_TOKEN="+login[2])
	b.expect(0, `^$`, "exec", "true", "--gateway", api)
	if out, errOut, code := b.run("check", "--registrar", api); code == 0 || !strings.Contains(out, "certificate expires at") {
		t.Errorf("the check exits with %d, and prints %q and %q", code, out, errOut)
	}
	b.env = append(b.env, "TANDEM_TOKEN="+login[2][:len(login[2])-26]+strings.Repeat("A", 26)) // It has the pin of another cluster.
	b.expect(5, `the token was not sent`, "exec", "true", "--gateway", gateway)
}

// nginxSettings are for three servers. Their argument is the location of docs/security.md.
const nginxSettings = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
  access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  upstream tandem { server 10.77.0.1:8400; server 10.77.0.2:8400; server 10.77.0.3:8400; }
  server {
    listen 443 ssl; ssl_certificate proxy.crt; ssl_certificate_key proxy.key;
    %s
  }
}`

// startNginx makes c the proxy example.com. It returns the file with its authority.
func (c *computer) startNginx() (authority string) {
	t := c.lab.T
	t.Helper()
	source := httptest.NewTLSServer(nil) // Its certificate has that name, and is its own authority.
	source.Close()
	key, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	succeed(t, err)
	authority = filepath.Join(c.home, "proxy.crt")
	writeSettings(t, authority, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw})))
	writeSettings(t, filepath.Join(c.home, "proxy.key"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	writeSettings(t, filepath.Join(c.home, "nginx.conf"), fmt.Sprintf(nginxSettings, nginxLocation(t, "tandem")))
	c.command(nil, "nginx", "-e", "stderr", "-p", c.home, "-c", filepath.Join(c.home, "nginx.conf"))
	askUntil(t, "nginx listens", func() bool {
		conn, err := c.dial(c.ip + ":443")
		return err == nil && conn.Close() == nil
	})
	return authority
}

func TestLongMachines_outlastEachServerBehindOnePort(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skipf("needs nginx: %v", err)
	}
	all := newComputers(t, "a", "b", "c", "proxy", "router", "worker", "laptop")
	servers, proxy := all[:3], all[3]
	router, worker := all[4], all[5]
	laptop := all[6]
	worker.putBehind(router.host)
	for _, s := range servers {
		s.drop([]string{"ip saddr " + router.ip, "ip saddr " + laptop.ip}, nil)
	}
	for _, c := range []*computer{worker, laptop} {
		writeSettings(t, filepath.Join(c.home, "hosts"), "127.0.0.1 localhost\n"+proxy.ip+" example.com\n")
	}
	running := []*program{servers[0].tandem("server")}
	admin := running[0].prints(1, `^  tandem login \S+ --token (\S+)$`)[1]
	join := running[0].prints(1, `^  tandem join \S+ --token (\S+)$`)[1]
	further := servers[0].commandIn("token server")
	for _, s := range servers[1:] {
		running = append(running, s.tandem(further))
		running[len(running)-1].prints(1, `^Tandem server `)
	}
	awaitThree := func() {
		askUntil(t, "three servers that are well", func() bool {
			check, members := servers[0].tandem("check --strict"), servers[0].tandem("registrar members -o name")
			return check.wait() == 0 && members.wait() == 0 && len(members.printed()) == 3
		})
	}
	awaitThree()

	authority := proxy.startNginx()
	trust := []string{"SSL_CERT_FILE=" + authority}
	tandem := func(c *computer, line string, more ...string) *program {
		return c.command(trust, filepath.Join(bin, "tandem"), append(strings.Fields(line), more...)...)
	}
	succeeds := func(line string, more ...string) string {
		t.Helper()
		p := tandem(laptop, line, more...)
		if code := p.wait(); code != 0 {
			t.Fatalf("tandem %s exits with %d", line, code)
		}
		return strings.Join(p.printed(), "\n")
	}
	queue := func(script string, flags ...string) (id string) {
		t.Helper()
		words := strings.Fields(succeeds("exec sh --queue", append(flags, "--", script)...)) // A note about a fault may come first.
		return words[len(words)-1]
	}
	worker.exits(7, `its certificate is not that of the cluster`, "join https://example.com --token "+join)
	machine := tandem(worker, "join https://example.com --token "+join, shellFlag)
	machine.prints(1, `"joined the cluster".*wss://example\.com:443`)
	succeeds("login https://example.com --token " + admin)
	succeeds("nodes")
	// These clients use no login, and know only the bare address.
	clients := laptop.startRuns(worker.home, trust[0], "NODE_EXTRA_CA_CERTS="+authority, "TANDEM_GATEWAY=https://example.com", "TANDEM_TOKEN="+admin)

	for i, s := range servers {
		note, gate := filepath.Join(worker.home, "begun-"+s.name), filepath.Join(worker.home, "gate-"+s.name)
		id := queue(fmt.Sprintf("echo once >>%s; echo begun; until [ -e %s ]; do sleep 0.1; done; uname -n", note, gate))
		job := tandem(laptop, "logs -f "+id)
		job.prints(1, `^begun$`)
		clients.goOn()
		running[i].stop(syscall.SIGKILL)
		clients.goOn()
		succeeds("wait " + queue("true"))
		writeSettings(t, gate, "")
		job.prints(1, `^worker$`)
		succeeds("wait " + id)
		if begun, _ := os.ReadFile(note); string(begun) != "once\n" {
			t.Errorf("without %s, a run has noted %q", s.name, begun)
		}
		s.tandem("server").prints(1, `^Tandem server `)
		awaitThree()
	}
	clients.finish(t)

	begun := queue("echo begun; sleep 600", "--at-most-once")
	tandem(laptop, "logs -f "+begun).prints(1, `^begun$`)
	machine.signal(syscall.SIGSTOP) // So it takes no part in its removal.
	// The servers may still be finding each other. Then the command says what is left, which ends by itself.
	if code := tandem(laptop, "machines remove worker --reason stolen").wait(); code != 0 && code != 5 {
		t.Fatalf("the removal exits with %d", code)
	}
	askUntil(t, "the machine's run is lost", func() bool { return strings.Contains(succeeds("runs --state lost -o name"), begun) })
	late := filepath.Join(worker.home, "late")
	waiting := queue("touch " + late)
	machine.signal(syscall.SIGCONT)
	machine.prints(1, `this machine was removed`)
	first := machine.wait()
	if second := tandem(worker, "join https://example.com --token "+join, shellFlag).wait(); first != 7 || second != 7 {
		t.Errorf("the removed machine exits with %d, and after a restart with %d", first, second)
	}
	_, missing := os.Stat(late)
	if queued := succeeds("runs --state queued -o name"); missing == nil || !strings.Contains(queued, waiting) {
		t.Errorf("after the removal, %q are queued; the machine has done the last: %t", queued, missing == nil)
	}
}

// serveProxy makes h a proxy for HTTPS, and returns its URL.
func (h *host) serveProxy() string {
	t := h.lab.T
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		far, err := h.dial(r.Host)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()
		near, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		var wg sync.WaitGroup
		wg.Go(func() { io.Copy(near, far); near.Close() })
		io.Copy(far, near)
		far.Close()
		wg.Wait()
	}))
	s.Listener.Close()
	succeed(t, h.inside(func() (err error) {
		s.Listener, err = net.Listen("tcp", h.ip+":3128")
		return err
	}))
	s.Start()
	t.Cleanup(s.Close)
	return s.URL
}

func TestLongMachines_joinThroughTheProxyOfTheirNetwork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "proxy", "b")
	a, b := all[0], all[2]
	a.drop([]string{"ip saddr " + b.ip}, nil)
	join := a.tandem("server").prints(1, `^  tandem (join .*)$`)[1]
	viaProxy := []string{"HTTPS_PROXY=" + all[1].serveProxy(), "NO_PROXY=", "no_proxy=", filepath.Join(bin, "tandem")}
	for _, line := range []string{join, "join"} { // The machine remembers its way.
		machine := b.command(nil, "env", slices.Concat(viaProxy, strings.Fields(line), []string{shellFlag})...)
		machine.prints(1, `"joined the cluster"`)
		a.exits(0, `^b$`, "exec sh --", "uname -n")
		machine.stop(syscall.SIGINT)
	}
}
