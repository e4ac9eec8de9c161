//go:build unix

package e2e_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// callingPools has the pool outer, whose jobs run the command td. The first argument is its directory.
const callingPools = `pools:
  outer: {command: [sh, -c], protocol: lines, workers: 2, dir: %q, calls: [%s]}
  who: {command: [sh, -c, 'echo "for $TANDEM_JOB_CALLER [$TANDEM_JOB_GATEWAY$TANDEM_JOB_TOKEN]"'], protocol: lines, allow: [alice]}
`

// The machine has keys and no gateway.
func TestLongCalls_workOnAJoinedMachine(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	server := a.start(append([]string{"server"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	login := func(name string) *loneTandem {
		person := a.withHome()
		person.expect(0, ``, strings.Fields(a.expect(0, `^td login `, "token", "login", name))[1:]...)
		return person
	}
	alice, bob := login("alice"), login("bob")

	settings := filepath.Join(a.dir, "node.yaml")
	writeSettings(t, settings, fmt.Sprintf(callingPools, a.dir, ""))
	elsewhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("a job has sent %s to the cluster in the variables of its node", r.URL)
	}))
	defer elsewhere.Close()
	b := a.withHome()
	b.env = append(b.env, "TANDEM_JOB_GATEWAY=http://127.0.0.1:1", "TANDEM_JOB_TOKEN=inherited")
	b.env = append(b.env, "TANDEM_GATEWAY="+elsewhere.URL, "TANDEM_TOKEN=of-the-operator", "REGISTRAR_ADDR="+elsewhere.URL)
	machine := b.start(append(join, "--config", settings)...)
	machine.prints(1, `"joined the cluster"`)
	alice.await(`^\[\]$`, "exec", "outer", "--", `printf "[$TANDEM_JOB_GATEWAY$TANDEM_JOB_TOKEN]"`)

	writeSettings(t, settings, fmt.Sprintf(callingPools, a.dir, "who"))
	machine.signal(syscall.SIGUSR1)
	machine.prints(1, `settings reloaded`)
	alice.await(`^for alice\S* \[\]\n$`, "exec", "outer", "--", "./td exec who")
	bob.expect(7, `"bob" may not use this pool`, "exec", "outer", "--", "./td exec who")
	alice.expect(7, `add outer to calls of the pool outer\n$`, "exec", "outer", "--", "./td exec outer -- true")
	alice.expect(0, `for alice`, "exec", "outer", "--", `./td logs -f $(./td exec --detach who)`)
	alice.expect(7, `a job cannot put runs into a batch`, "exec", "outer", "--", `echo a | ./td exec --each - --queue who`)
	alice.expect(7, `the token of a job does not allow`, "exec", "outer", "--", `./td explain $TANDEM_JOB_ID`)

	lent := strings.Fields(alice.expect(0, ``, "exec", "outer", "--", "echo $TANDEM_JOB_GATEWAY $TANDEM_JOB_TOKEN"))
	late := a.withHome()
	late.env = append(late.env, "TANDEM_JOB_GATEWAY="+lent[0], "TANDEM_JOB_TOKEN="+lent[1])
	late.expect(7, `that job may have ended`, "exec", "who")

	job := alice.start("exec", "outer", "--", "echo begun; until [ -e go ]; do sleep 0.02; done; ./td exec who")
	job.prints(1, `begun`)
	machine.signal(syscall.SIGTERM)
	testkit.Eventually(t, "the machine takes no more jobs", func() bool {
		out, _, _ := a.run("actors")
		return strings.Contains(out, "NAME") && !strings.Contains(out, "\nwho ")
	})
	succeed(t, os.WriteFile(filepath.Join(a.dir, "go"), nil, 0o600))
	job.prints(1, `for alice`)
	if code := machine.wait(); code != 0 {
		t.Errorf("the machine exits with %d", code)
	}
	if log := strings.Join(append(machine.printed(), server.printed()...), "\n"); strings.Contains(log, lent[1]) {
		t.Errorf("a log has the token of a job:\n%s", log)
	}
}
