//go:build linux

package e2e_test

import (
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Each mistake of an operator is named, with advice that fits.
func TestMistakes_areNamed(t *testing.T) {
	t.Parallel()
	keys, state := filepath.Join(t.TempDir(), "keys"), t.TempDir()
	if _, stderr, code := run(t, nil, "registrar", "keys", "new", keys); code != 0 {
		t.Fatal(stderr)
	}
	authority := testkit.NewAuthority(t)
	authority.Equip(keys, 15*24*time.Hour, "127.0.0.1")
	env := []string{"TANDEM_KEYS=" + keys}
	serve := []string{"serve", "--http=127.0.0.1:0", "--nats-listen=127.0.0.1:0", "--gossip=127.0.0.1:0", "--state-dir=" + state}
	r := start(t, env, "registrar", serve...)
	env = append(env, "REGISTRAR_ADDR="+r.prints(1, `(https://[\d.:]+)`)[1], "TANDEM_CLUSTER="+r.prints(1, `(tls://[\d.:]+)`)[1])
	askUntil(t, "check passes", func() bool { _, _, code := run(t, env, "registrar", "check"); return code == 0 })
	fails := func(want, name string, args ...string) {
		t.Helper()
		inMinutes(t, want, func() (string, bool) { // Changed files count after a second.
			stdout, stderr, code := run(t, env, name, args...)
			return stdout + stderr, code != 0 && regexp.MustCompile("(?s)"+want).MatchString(stdout+stderr)
		})
	}

	fails("another process uses it.*--state-dir of its own", "registrar", serve...)
	put(t, filepath.Join(state, "epoch"), "damaged")
	fails("epoch is damaged.*remove that file", "node", "run", "--state-dir="+state)
	fails(`realm "prdo".*--realm`, "node", "exec", "--realm=prdo", "echo")

	authority.Equip(keys, 13*24*time.Hour, "127.0.0.1")
	fails(`its certificate expires at \d{4}-\d\d-\d\d`, "registrar", "check")
	authority.Equip(keys, -time.Hour, "127.0.0.1")
	fails("has expired.*renew the certificate", "node", "exec", "echo")
	fails("has expired.*renew the certificate", "registrar", "check")
	fails("tls.crt: the certificate expired at", "registrar", serve...)
}
