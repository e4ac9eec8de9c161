//go:build unix

package e2e_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A command finds out by refusals whether a name is a program or a function, and the wait for a deploy must not mislead it.
func TestDeploy_commandsQueueWorkBeforeItsCode(t *testing.T) {
	t.Parallel()
	pools := func(version string) string {
		return "pools:\n" + pythonPool("shop", version) + pythonPool("who", version) + keyPool("cart", version) +
			"  say: {command: [echo], endpoints: [say], protocol: lines}\n"
	}
	r, gateway := startKeys(t, pools("one"))
	command := func(args ...string) string {
		t.Helper()
		stdout, stderr, code := run(t, nil, "node", args...)
		if code != 0 {
			t.Fatalf("%q: %s", args, stderr)
		}
		return strings.TrimSpace(stdout)
	}
	var waits [][]string
	for _, way := range [][]string{{"--join", r.registrar}, {"--gateway", gateway.url}} {
		queue := func(args ...string) string {
			return command(append([]string{"exec", way[0], way[1], "--queue"}, args...)...)
		}
		for _, unnamed := range [][]string{{"who"}, {"say", "--", "hello"}} {
			command("wait", way[0], way[1], queue(unnamed...))
		}
		for _, target := range []string{"shop/extra", "entity:cart:x/extra"} {
			id := queue(target)
			testkit.Eventually(t, "the reason for which "+target+" waits", func() bool {
				return strings.Contains(command("explain", way[0], way[1], id), "waits for a deploy")
			})
			waits = append(waits, []string{"wait", way[0], way[1], id})
		}
	}
	r.accepts(syscall.SIGUSR1, pools("more"))
	for _, wait := range waits {
		command(wait...)
	}
}
