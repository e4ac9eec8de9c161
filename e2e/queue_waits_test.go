//go:build linux

package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// bodyOf returns the body of the answer to a request.
func bodyOf(t *testing.T, method, url, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestQueue_saysAtEachEntranceWhyARunWaits(t *testing.T) {
	t.Parallel()
	r := serveWith(t, emptyState(t), bin, "--queue-for", "absent")
	file := filepath.Join(t.TempDir(), "node.yaml")
	put(t, file, "pools: {one: {command: [sleep], protocol: lines, workers: 1}, many: {command: [sleep], protocol: lines, workers: 4}}")
	gateway := start(t, nil, "node", "run", "--join", r.NATS, "--config", file, "--http", anyPort, "--owner-runs", "2").prints(1, `(http://127\.0\.0\.1:\d+)`)[1]
	awaitDispatcher(t, r.join("client"))
	output := func(args ...string) string {
		out, errOut, _ := run(t, nil, "node", args...)
		return out + errOut
	}
	queue := func(owner, pool string, flags ...string) (id identity.UUID) {
		testkit.Retry(t, func() error { // The pools may not be known yet.
			out, errOut, _ := run(t, nil, "node", append(append([]string{"exec", "--join", r.NATS, "--as", owner, "--queue", "--detach"}, flags...), pool, "--", "1000")...)
			if id.UnmarshalText([]byte(strings.TrimSpace(out))) != nil {
				return fmt.Errorf("exec prints %s%s", out, errOut)
			}
			return nil
		})
		return id
	}
	says := func(want string, ask func() string) {
		t.Helper()
		testkit.Retry(t, func() error {
			if got := ask(); !strings.Contains(got, want) {
				return fmt.Errorf("no %q in:\n%s", want, got)
			}
			return nil
		})
	}
	queue("alice", "one")
	first := queue("bob", "many", "--group", "deploy")
	queue("carol", "many")
	queue("carol", "many")
	waits := map[identity.UUID]string{
		queue("alice", "one"):                     "all workers of the pool one are busy",
		queue("alice", "absent"):                  "no machine has the pool absent",
		queue("bob", "many", "--group", "deploy"): "run " + journal.Short(first) + " is ahead of it in the group",
		queue("carol", "many"):                    "the machines with the pool many are at their limit of runs",
	}
	for id, want := range waits {
		says("queued: "+want, func() string { return output("explain", "--registrar", r.HTTP, id.String()) })
		for _, url := range []string{
			gateway + "/v1/runs/" + id.String() + "?wait=1ms", gateway + "/v1/runs", gateway + "/v1/jobs", gateway + "/v1/explain/" + id.String(),
			r.HTTP + "/v1/runs/" + id.String(), r.HTTP + "/v1/runs",
		} {
			says(want, func() string { return bodyOf(t, http.MethodGet, url, "") })
		}
	}
	for _, command := range []string{"ps", "runs"} {
		says("queued (no machine has the pool absent", func() string { return output(command, "--join", r.NATS) })
		says("queued (no machine has the pool absent", func() string { return output(command, "--gateway", gateway) })
	}
}
