package daemon

import (
	"os"
	"os/exec"
	"testing"
)

// The test runs itself again in a network of its own, where a firewall rejects connections to port 2.
func TestRefuses_tellsAClosedPortFromAFirewall(t *testing.T) {
	t.Parallel()
	if os.Getenv("TANDEM_TEST_FIREWALL") != "" {
		for addr, want := range map[string]bool{"127.0.0.1:1": true, "127.0.0.1:2": false} {
			if got := refuses(t.Context(), addr); got != want {
				t.Errorf("%s refuses: %t", addr, got)
			}
		}
		return
	}
	const setUp = `ip link set lo up && nft 'add table inet t; add chain inet t i { type filter hook input priority 0; }; add rule inet t i tcp dport 2 reject'`
	if out, err := exec.Command("unshare", "-rn", "sh", "-c", setUp).CombinedOutput(); err != nil {
		t.Skipf("no network of its own with ip and nft: %v: %s", err, out)
	}
	cmd := exec.Command("unshare", "-rn", "sh", "-c", setUp+` && exec "$0" -test.run="^$1\$"`, os.Args[0], t.Name())
	cmd.Env = append(os.Environ(), "TANDEM_TEST_FIREWALL=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
