//go:build linux

package e2e_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var operator = flag.Bool("operator", false, "run the tests that operate a cluster, which take minutes")

// operate skips the test unless it was asked for, and the tools are there.
func operate(t *testing.T, tools ...string) {
	t.Helper()
	if !*operator || os.Getuid() != 0 {
		t.Skip("it takes minutes: run `make e2e-ops` as root")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
}

// A deployment is three registrars and a node, each on a machine of its own and with TLS, as the docs set them up.
type deployment struct {
	*lab
	dir, keys  string
	registrars []*program
	desk       *host // The operator'd.
}

// deploy starts a deployment. The lines are added to the settings of its node.
func deploy(t *testing.T, lines ...string) *deployment {
	t.Helper()
	d := &deployment{lab: newLab(t, "r1", "r2", "r3", "n1", "desk"), dir: t.TempDir()}
	d.keys, d.desk = filepath.Join(d.dir, "keys"), d.hosts[4]
	settings := filepath.Join(d.dir, "node.yaml")
	put(t, settings, d.quote("deploy/systemd/node.yaml", "(?s)(.*)")+strings.Join(lines, "\n"))
	certify := d.quote("docs/security.md", "(?s)```sh\n(openssl.*?)```")
	expose := strings.ReplaceAll(d.quote("docs/monitoring.md", "(?m)^(sed .*)"), "/etc/tandem", d.dir)
	if out, err := d.shell("registrar keys new keys\n" + certify + expose); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	unit := d.quote("deploy/systemd/tandem-registrar.service", `(?s)ExecStart=\S+ (.*?)\$OPTIONS`)
	for _, h := range d.hosts[:3] {
		args := strings.NewReplacer(`\`, "", "%H", h.name, "${ADDRESS}", h.ip, "/etc/tandem", d.dir, "/var/lib/tandem", t.TempDir()).Replace(unit)
		d.registrars = append(d.registrars, h.start("registrar", append(strings.Fields(args), "--peers=10.77.0.1:7946,10.77.0.2:7946,10.77.0.3:7946", "--voters=3")...))
	}
	d.isWell()
	d.hosts[3].start("node", "run", "--name=n1", "--keys="+d.keys, "--config="+settings).prints(1, "actor registered")
	return d
}

// quote returns a part of a file of the repository, with the addresses of the lab.
func (d *deployment) quote(path, pattern string) string {
	d.Helper()
	text, err := os.ReadFile(filepath.Join("..", path))
	found := regexp.MustCompile(pattern).FindSubmatch(text)
	if found == nil {
		d.Fatalf("nothing like %s in %s: %v", pattern, path, err)
	}
	return strings.ReplaceAll(string(found[1]), "10.0.0.", "10.77.0.")
}

// shell runs a script at the operator's desk.
func (d *deployment) shell(script string) (string, error) {
	cmd := exec.CommandContext(soon(d.T), "ip", "netns", "exec", d.desk.ns(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = d.dir, []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (d *deployment) check() (string, error) {
	script := d.quote("docs/deploy.md", `(export REGISTRAR_ADDR=.*\n)`) + d.quote("docs/deploy.md", `until (tandem check .*?);`)
	return d.shell(strings.ReplaceAll(script, "/etc/tandem", d.dir))
}

func (d *deployment) isWell() {
	d.Helper()
	inMinutes(d.T, "registrar check passes", func() (string, bool) {
		out, err := d.check()
		return out, err == nil && !strings.Contains(out, "warning:")
	})
}

// inMinutes waits until look succeeds, and returns what it saw.
func inMinutes(t *testing.T, what string, look func() (saw string, ok bool)) string {
	t.Helper()
	for begin, tick := time.Now(), time.Tick(time.Second); ; <-tick {
		saw, ok := look()
		if ok {
			t.Logf("%s: after %.1f s", what, time.Since(begin).Seconds())
			return saw
		}
		if time.Since(begin) > 3*time.Minute {
			t.Fatalf("%s: not within 3 minutes:\n%s", what, saw)
		}
	}
}

func TestOperator_findsEachClosedPort(t *testing.T) {
	operate(t, "openssl")
	d := deploy(t)
	finds := func(h *host, in, out []string, want string) string {
		t.Helper()
		h.drop(in, out)
		saw := inMinutes(t, fmt.Sprintf("%s drops %q in and %q out, and check finds it", h.name, in, out), func() (string, bool) {
			saw, err := d.check()
			return saw, err != nil && regexp.MustCompile(want).MatchString(saw)
		})
		t.Log("\n" + saw)
		h.heal()
		d.isWell()
		return saw
	}
	for _, r := range d.registrars {
		if log := strings.Join(r.printed(), "\n"); strings.Contains(log, "handshake error") {
			t.Errorf("checks of ports are logged as errors:\n%s", log)
		}
	}
	r3 := d.hosts[2]
	for _, closed := range []string{"tcp 4222", "tcp 6222", "tcp 7946", "udp 7946", "tcp 7947", "udp 7947"} {
		protocol, port, _ := strings.Cut(closed, " ")
		saw := finds(r3, []string{protocol + " dport " + port}, nil, fmt.Sprintf(`r3 does not answer at %s:%s \(%s`, r3.ip, port, strings.ToUpper(protocol)))
		for _, blamed := range regexp.MustCompile(`:(\d+) \((TCP|UDP)`).FindAllStringSubmatch(saw, -1) {
			if strings.ToLower(blamed[2])+" "+blamed[1] != closed {
				t.Errorf("%s is closed, and check blames %s", closed, blamed[0])
			}
		}
	}
	finds(r3, []string{"tcp dport 8400"}, nil, r3.ip+":8400.*is that port open")
	routes, gossip := []string{"tcp dport 6222"}, []string{"tcp dport 7946", "udp dport 7946"}
	finds(r3, routes, routes, "not linked to that of registrar r3 at "+r3.ip+":6222")
	finds(r3, gossip, gossip, "r3 does not answer at "+r3.ip+":7946.*gossip")
	finds(d.hosts[3], nil, []string{"tcp dport 4222"}, "node n1 on 10.77.0.4 runs, but does not reach NATS")
	finds(r3, []string{""}, []string{""}, "r3 at .* answers neither by gossip nor by NATS")
}

func TestOperator_movesARegistrar(t *testing.T) {
	operate(t, "openssl")
	d := deploy(t)
	if err := d.registrars[2].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	d.desk.start("registrar", "serve", "--name=r3", "--keys="+d.keys, "--gossip=:7946", "--nats-listen=:4222", "--advertise="+d.desk.ip, "--join=10.77.0.1:7946", "--voters=3")
	for _, host := range []string{"10.77.0.1", "10.77.0.2", "localhost"} {
		inMinutes(t, host+" counts three registrars, and is well", func() (string, bool) {
			out, err := d.shell("export TANDEM_KEYS=keys REGISTRAR_ADDR=https://" + host + ":8400; registrar status; registrar check")
			return out, err == nil && strings.Contains(out, "r3 at "+d.desk.ip) && strings.Count(out, "r3 at") == 1
		})
	}
}
