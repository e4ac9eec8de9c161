//go:build linux

package e2e_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// hostsOfAll has one name for the first three computers.
const hostsOfAll = "127.0.0.1 localhost\n10.77.0.1 all.example\n10.77.0.2 all.example\n10.77.0.3 all.example\n"

func TestLongSecret_threeServersMoveToItOneByOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	tandem := commandOf(bin)
	files := &queueCluster{T: t, dir: t.TempDir()}
	all := newComputers(t, "a", "b", "c", "worker", "laptop", "other")
	servers, laptop := all[:3], all[4]
	for _, s := range servers {
		succeed(t, os.WriteFile(filepath.Join(s.home, "hosts"), []byte(hostsOfAll), 0o600))
	}
	running, join := startServers(tandem, servers, laptop)
	files.write("node.yaml", gatePool)
	tandem(all[3], join, "--config", files.path("node.yaml")).prints(1, `"joined the cluster"`)
	jobs := numbered("job", 10)
	batch := laptop.queueAtGate(tandem, files, jobs)
	files.awaitBegun(1)

	env := []string{"TANDEM_SECRET=" + rand.Text(), "TANDEM_PEERS=all.example", "TANDEM_VOTERS=3"}
	restart := func(i int, args ...string) {
		t.Helper()
		running[i] = servers[i].command(env, filepath.Join(bin, "tandem"), append([]string{"server"}, args...)...)
		running[i].prints(1, `^Tandem server `)
		laptop.awaitSuccess(tandem, "check")
	}
	for i := range servers {
		running[i].stop(syscall.SIGTERM)
		restart(i)
	}
	// The first server is no longer special. The third then needs its vote.
	running[0].stop(syscall.SIGKILL)
	restart(0, "--state-dir", t.TempDir())
	running[1].stop(syscall.SIGKILL)
	all[5].command(env, filepath.Join(bin, "tandem"), "login", "10.77.0.1").prints(1, `current cluster`)
	files.write("go", "")
	all[5].awaitSuccess(tandem, "wait "+batch)
	laptop.awaitSuccess(tandem, "machines", "worker")
	files.wantOnce(jobs)
}

func TestLongSecret_serversUnderOneNameFoundOneCluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "laptop")
	laptop, file := all[3], filepath.Join(t.TempDir(), "secret")
	succeed(t, os.WriteFile(file, []byte(rand.Text()+"\n"), 0o600))
	var running []*program
	for _, s := range all[:3] {
		succeed(t, os.WriteFile(filepath.Join(s.home, "hosts"), []byte(hostsOfAll), 0o600))
		running = append(running, s.tandem("server --peers all.example --voters 3 --pool echo=echo --secret-file", file))
		if len(running) == 1 {
			running[0].prints(1, `waiting for the peers.*10.77.0.2:8400 does not answer`)
		}
	}
	for _, p := range running {
		p.prints(1, `^  tandem login https://\S+$`)
	}
	wrong := laptop.command([]string{"TANDEM_SECRET=" + rand.Text()}, filepath.Join(bin, "tandem"), "login", "10.77.0.2")
	wrong.prints(1, `it has another secret`)
	laptop.tandem("login 10.77.0.2 --secret-file", file).prints(1, `current cluster`)
	laptop.awaitSuccess(commandOf(bin), "check")
	laptop.awaitSuccess(commandOf(bin), "servers", " a-", " b-", " c-")
	laptop.awaitSuccess(commandOf(bin), "exec --queue echo")
}
