//go:build unix

package e2e_test

import (
	"path/filepath"
	"testing"
)

func TestLogin_reachesAGatewayWithOwnKeysByItsToken(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	keys := filepath.Join(l.dir, "keys")
	l.expect(0, `USES`, "keys", "new", keys)
	token := l.await(`alice~\S+`, "keys", "token", keys, "alice")[0]
	gateway := l.start("local", "--nodes=1", "--keys", keys).prints(1, `export TANDEM_GATEWAY=(https://\S+)`)[1]
	l.withHome().expect(0, ``, "login", gateway, "--token", token)
}
