//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// limitSending makes a device of the host send 1 Mbit/s, and returns a function that counts its bytes.
func (h *host) limitSending(device string) (sent func() int) {
	tc := func(line string) []byte {
		out, err := exec.Command("tc", strings.Fields("-n "+h.ns()+" "+line)...).CombinedOutput()
		if err != nil {
			h.lab.Skipf("this machine limits no links: %v: %s", err, out)
		}
		return out
	}
	tc("qdisc add dev " + device + " root tbf rate 1mbit burst 16k latency 500ms")
	return func() int {
		n, err := strconv.Atoi(string(regexp.MustCompile(`Sent (\d+)`).FindSubmatch(tc("-s qdisc show dev " + device))[1]))
		succeed(h.lab.T, err)
		return n
	}
}

func TestLongSlowLink_carriesEverythingOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b", "router")
	a, b := all[0], all[1]
	router := all[2]
	b.putBehind(router.host)
	const runs, size = 32, 1_000_000
	succeed(t, os.WriteFile(filepath.Join(b.home, "pools.yaml"), []byte("pools:\n  sh: {command: [sh, -c], protocol: lines, workers: 32}\n"), 0o600))
	var list []byte
	for i := range runs {
		list = fmt.Appendln(list, i)
	}
	succeed(t, os.WriteFile(filepath.Join(a.home, "list"), list, 0o600))
	server := a.tandem("server")
	machine := b.tandem("join a.example --config pools.yaml --token " + server.prints(1, `^  tandem join \S+ --token (\S+)$`)[1])
	a.exits(0, `current cluster`, "login a.example --token "+server.prints(1, `^  tandem login \S+ --token (\S+)$`)[1])
	machine.prints(1, `"joined the cluster"`)
	up, down := router.limitSending("eth0"), router.limitSending("lan")

	a.exits(0, ``, "exec sh --each list -d --label slow --lost-after 20s --", "sleep 2; head -c 23000 /dev/urandom | base64 -w 1000; : {}")
	if out := a.exits(0, ``, "wait --label slow"); regexp.MustCompile(`unknown|not answer`).MatchString(out) {
		t.Errorf("wait takes the machine for silent: %s", out)
	}
	echo := a.command(nil, "sh", "-c", fmt.Sprintf(`head -c %d /dev/zero | "$0" exec sh -i -- cat | wc -c`, size), filepath.Join(bin, "tandem"))
	echo.prints(1, fmt.Sprintf(`^%d$`, size))

	if up() > 3*size || down() > 2*size {
		t.Errorf("%d bytes up and %d down, want little more than %d and %d", up(), down(), 2*size, size)
	}
	logs := strings.Join(append(machine.printed(), server.printed()...), "\n")
	if line := regexp.MustCompile(`.*(connection lost|link lost|evicted).*`).FindString(logs); line != "" {
		t.Errorf("a slow link has caused: %s", line)
	}
}
