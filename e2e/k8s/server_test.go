//go:build linux

package k8s_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The one port is a NodePort, which the tests reach at the first machine of the rig.
const (
	frontHost = "10.99.0.11"
	frontPort = "30840"
)

// imagesApp is the app that the values of the chart's README name.
const imagesApp = `import tandem

app = tandem.App("images", workers=1)

@app.function
def area(width: int, height: int) -> int:
    return width * height
`

// Servers run a Python app in pods, and let in a machine that reaches only their one port. Both go on working while the
// pods of the servers are replaced.
func TestServers_letAnOutsideMachineJoin(t *testing.T) {
	r := installServers(t)
	m := newOutsider(t)
	m.run(t, r.inside(t, "tandem", "token", "login", "alice"))
	join := strings.TrimSpace(r.inside(t, "tandem", "token", "join"))
	start(t, "nsenter", m.command(join+" --name gpu --pool 'gpu=echo outside'")...).prints(t, time.Time{}, "joined the cluster")
	m.runJobs(t)

	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"helm test and the commands of the notes work", r.followNotes},
		{"no log has a token, and no outsider the address of a pod", func(t *testing.T) {
			if logs := r.kubectl(t, "logs", "--selector=app.kubernetes.io/instance=tandem", "--tail=-1"); strings.Contains(logs, "~tdm_") {
				t.Errorf("the logs have a token:\n%s", logs)
			}
			m.knowsOnlyTheFront(t)
		}},
		{"a server is deleted", func(t *testing.T) {
			r.kubectl(t, "delete", "pod", "tandem-registrar-0", "--wait=false")
			r.replaced(t, func() { m.runJobs(t) })
			m.runJobs(t)
		}},
		{"all servers get new addresses, and still share their tokens", func(t *testing.T) {
			r.kubectl(t, "delete", "pods", "--selector=app.kubernetes.io/component=registrar")
			r.isWell(t)
			r.revokes(t)
			m.awaitJobs(t)
		}},
		{"three become one", func(t *testing.T) {
			run(t, "helm", "upgrade", "tandem", chart, "--namespace="+r.namespace, "--wait", "--reuse-values", "--set=registrar.replicas=1")
			r.revokes(t)
			m.awaitJobs(t)
		}},
	} {
		if !t.Run(step.name, step.run) {
			return // Later subtests would fail because of this one.
		}
	}
}

// installServers installs three servers, and the Python app of the chart's README, which it builds as that says.
func installServers(t *testing.T) *release {
	t.Helper()
	const heading = "A Python app"
	b, dir := newBuilder(t), t.TempDir()
	b.wheel(t, dir)
	if err := os.WriteFile(filepath.Join(dir, "images.py"), []byte(imagesApp), 0o644); err != nil {
		t.Fatal(err)
	}
	b.build(t, "registry.example.com/images:1", block(t, heading, "dockerfile"), dir)
	r := prepare(t)
	r.provideVolumes(t, 3)
	t.Cleanup(func() { r.kubectl(t, "delete", "secret", "tandem-keys", "--ignore-not-found") }) // Helm leaves it.
	begin := time.Now()
	run(t, "helm", "install", "tandem", chart, "--namespace="+r.namespace, "--wait", "--timeout="+(2*waitTimeout).String(),
		"--values="+file(t, block(t, heading, "yaml")), "--set=nodes.default=null,server.enabled=true,registrar.replicas=3",
		"--set=registrar.service.type=NodePort,server.nodePort="+frontPort+",server.address="+frontHost+":"+frontPort)
	figure(t, "install", time.Since(begin))
	r.isWell(t)
	return r
}

// replaced calls meanwhile again and again, until no server is ending and all are ready.
func (r *release) replaced(t *testing.T, meanwhile func()) {
	t.Helper()
	timeUntil(t, "the server is replaced", func() error {
		meanwhile()
		ready := r.kubectl(t, "get", registrars, "--output=jsonpath={.status.readyReplicas}")
		if n := len(r.pods(t, "registrar")); n != 3 || ready != "3" {
			return fmt.Errorf("%d servers stay, and %s are ready", n, ready)
		}
		return nil
	})
}

// revokes waits until a server can revoke a token, which fails unless all others hear of it.
func (r *release) revokes(t *testing.T) {
	t.Helper()
	timeUntil(t, "all servers hear of a revocation", func() error {
		_, err := r.try("exec", registrars, "--", "tandem", "token", "revoke", "admin") // The notes have made it.
		return err
	})
}

// An outsider is a machine outside of Kubernetes. Its packets are lost unless they go to the one port.
type outsider struct{ home string }

func newOutsider(t *testing.T) outsider {
	t.Helper()
	run(t, "bash", "-euc", `
		ip netns add outside
		ip link add outside type veth peer name eth0 netns outside
		ip link set outside master rig up
		ip -n outside link set lo up
		ip -n outside addr add 10.99.0.100/24 dev eth0
		ip -n outside link set eth0 up
		ip -n outside route add default via 10.99.0.1
		nsenter --net=/run/netns/outside nft -f - <<-E
			table inet wall {
				chain out {
					type filter hook output priority 0; policy drop
					oifname lo accept
					ip daddr `+frontHost+` tcp dport `+frontPort+` accept
				}
			}
		E`)
	t.Cleanup(func() { run(t, "ip", "netns", "delete", "outside") })
	return outsider{home: t.TempDir()}
}

// command returns the arguments with which nsenter runs a line on the machine.
func (m outsider) command(line string) []string {
	return []string{"--net=/run/netns/outside", "env", "-i", "HOME=" + m.home, "PATH=" + os.Getenv("PATH"), "sh", "-c", "exec " + line}
}

func (m outsider) run(t *testing.T, line string) {
	t.Helper()
	run(t, "nsenter", m.command(line)...)
}

// tryJobs queues a job for the machine itself and one for the pods, and waits for their results.
func (m outsider) tryJobs() error {
	for line, want := range map[string]string{
		"tandem exec --queue gpu": "outside",
		`tandem exec --queue images/area --json '{"width": 6, "height": 7}'`: "42",
	} {
		out, err := try("nsenter", m.command(line)...)
		if err == nil {
			out, err = try("nsenter", m.command("tandem attach "+out)...)
		}
		if err != nil {
			return err
		}
		if strings.TrimSpace(out) != want {
			return fmt.Errorf("the run of %s prints %q, want %s", line, out, want)
		}
	}
	return nil
}

func (m outsider) runJobs(t *testing.T) {
	t.Helper()
	if err := m.tryJobs(); err != nil {
		t.Fatal(err)
	}
}

// awaitJobs is runJobs after a time in which the cluster had no server.
func (m outsider) awaitJobs(t *testing.T) {
	t.Helper()
	figure(t, "jobs succeed after", timeUntil(t, "jobs succeed", m.tryJobs))
}

// knowsOnlyTheFront checks the saved login, and what the machine remembers of its cluster.
func (m outsider) knowsOnlyTheFront(t *testing.T) {
	t.Helper()
	found := 0
	err := filepath.WalkDir(m.home, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(filepath.Base(path), "cluster") || strings.HasSuffix(path, ".lock") {
			return err
		}
		found++
		text, err := os.ReadFile(path)
		if !strings.Contains(string(text), frontHost) || strings.Contains(string(text), "10.244.") {
			t.Errorf("%s has %s", path, text)
		}
		return err
	})
	if err != nil || found != 2 {
		t.Errorf("the machine has %d of the two files: %v", found, err)
	}
}
