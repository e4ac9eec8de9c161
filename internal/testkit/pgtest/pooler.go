package pgtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A Pooler is a pgbouncer in transaction mode. Its clients take turns on two connections to the server.
type Pooler struct {
	URL string // The address of the schema public.

	process *Server
}

const poolerConfig = `[databases]
postgres = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = md5
auth_file = users
admin_users = tandem
pool_mode = transaction
default_pool_size = 2
server_round_robin = 1
`

// Pooler starts a pooler in front of s. It skips the test if pgbouncer is not installed.
func (s *Server) Pooler(t *testing.T) *Pooler {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/pgbouncer")
	}
	if err != nil {
		t.Skip("no pooler is installed: it needs the package pgbouncer of Debian")
	}
	p := &Pooler{process: newServer(t, "127.0.0.1")}
	p.URL = URLAt(p.process.Addr)
	p.process.args = []string{program, "config"}
	t.Cleanup(func() {
		p.process.end("KILL")
		p.process.remove()
	})
	p.configure(t, s)
	p.process.start(t, p.URL)
	return p
}

// Switch sends all further transactions to s. The clients stay connected.
func (p *Pooler) Switch(t *testing.T, s *Server) {
	t.Helper()
	p.configure(t, s)
	for _, command := range []string{"PAUSE", "RELOAD", "RESUME"} {
		Exec(t, strings.Replace(p.URL, "/postgres?", "/pgbouncer?", 1), command)
	}
}

// configure writes the files that make p lead to s. A pooler that runs must then reload them.
func (p *Pooler) configure(t *testing.T, s *Server) {
	t.Helper()
	host, port, _ := net.SplitHostPort(s.Addr) // JoinHostPort has made both.
	_, own, _ := net.SplitHostPort(p.process.Addr)
	for name, text := range map[string]string{"config": fmt.Sprintf(poolerConfig, host, port, own), "users": `"tandem" "` + Password + "\"\n"} {
		if err := os.WriteFile(filepath.Join(p.process.dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
