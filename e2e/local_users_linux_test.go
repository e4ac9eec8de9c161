package e2e_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// wantForOtherUser checks the status that another user of the machine gets from each of the HTTP servers.
func wantForOtherUser(t *testing.T, want int, urls ...string) {
	t.Helper()
	for _, url := range urls {
		c := testkit.DialAs(t, testkit.OtherUser, strings.TrimPrefix(url, "http://"))
		fmt.Fprint(c, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		answer, err := http.ReadResponse(bufio.NewReader(c), nil)
		succeed(t, err)
		if answer.StatusCode != want {
			t.Errorf("at %s, another user gets status %d, want %d", url, answer.StatusCode, want)
		}
	}
}

func TestLocal_servesOtherUsersOnlyIfTold(t *testing.T) {
	t.Parallel()
	l := startLocal(t)
	wantForOtherUser(t, http.StatusForbidden, l.gateway, l.http)
	l = localWith(t, nil, "--allow-other-users")
	wantForOtherUser(t, http.StatusOK, l.gateway, l.http)
}

func TestSupervised_servesOtherUsersOnlyIfTold(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]int{"": http.StatusForbidden, "true": http.StatusOK} {
		_, _, stdout := startSupervised(t, []string{"TANDEM_ALLOW_OTHER_USERS=" + value}, `exec "$@"`, `{"pools":{}}`)
		gateway := gatewayIn(t, stdout)
		text, err := os.ReadFile(stdout)
		succeed(t, err)
		var where struct{ Dashboard string }
		succeed(t, json.Unmarshal(text, &where))
		wantForOtherUser(t, want, gateway, where.Dashboard)
	}
}

func TestKeylessCluster_servesOtherUsersOnlyIfTold(t *testing.T) {
	t.Parallel()
	for allows, want := range map[string]int{"false": http.StatusForbidden, "true": http.StatusOK} {
		env := append(emptyState(t), "TANDEM_ALLOW_OTHER_USERS="+allows)
		r := serveWith(t, env, bin)
		node := launch(t, env, exec.Command(filepath.Join(bin, "node"), "run", "--join", r.NATS, "--http", anyPort))
		gateway := node.prints(1, `"(http://127\.0\.0\.1:\d+)"`)[1]
		wantForOtherUser(t, want, r.HTTP, gateway)
	}
}
