// Package pgtest runs real PostgreSQL servers for tests. Without the programs of one, the tests skip.
package pgtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Password is that of the role tandem, which owns the database and has no other privileges.
const Password = "s3cret p@ss/w:rd%#?"

// A Server is a PostgreSQL server. It ends and removes its files with this process at the latest, also after a kill.
type Server struct {
	Addr string // Its host:port.

	dir     string
	args    []string
	process *exec.Cmd      // Nil while it is stopped.
	orders  io.WriteCloser // The input of process.
}

// shared is the server of all tests of a package.
var shared struct {
	mu     sync.Mutex // Guards server.
	server *Server
}

// URL returns the address of an empty schema on a server that the tests of a package share. That server does not wait
// for its disk.
func URL(t *testing.T) string {
	t.Helper()
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.server == nil {
		shared.server = create(t, "127.0.0.1", "-c", "fsync=off")
	}
	return shared.server.URL(t)
}

// Start starts a server for one test, which may stop it. It listens on host, or on 127.0.0.1 if that is "". Starting
// it costs a second of processor time.
func Start(t *testing.T, host string) *Server {
	t.Helper()
	if host == "" {
		host = "127.0.0.1"
	}
	s := create(t, host)
	t.Cleanup(s.remove)
	return s
}

func (s *Server) remove() {
	s.Crash()
	_ = os.RemoveAll(s.dir) // It is in the directory for temporary files.
}

// Proxy returns another address for the database at address. It leads through a proxy, which can cut its users off.
func Proxy(t *testing.T, address string) (string, *testkit.Proxy) {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	p := testkit.NewProxy(t, u.Host)
	u.Host = p.Addr
	return u.String(), p
}

// Program returns the path of a program of PostgreSQL, such as pg_dump. It skips the test if no server is installed.
func Program(t testing.TB, name string) string {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian does not put them into PATH.
	if path, err := exec.LookPath("initdb"); err == nil && len(found) == 0 {
		found = append(found, path)
	}
	if len(found) == 0 {
		t.Skip("no PostgreSQL server is installed: it needs the package postgresql of Debian or conda-forge")
	}
	return filepath.Join(filepath.Dir(found[len(found)-1]), name)
}

// Exec runs statements at address, and returns the first value of the last row that they give, or "".
func Exec(t testing.TB, address, sql string) string {
	t.Helper()
	value, err := execute(address, sql)
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return value
}

func execute(address, sql string) (value string, err error) {
	ctx, stop := context.WithTimeout(context.Background(), testkit.Timeout)
	defer stop()
	conn, err := pgconn.Connect(ctx, address)
	if err != nil {
		return "", err
	}
	results, err := conn.Exec(ctx, sql).ReadAll()
	for _, r := range results {
		for _, row := range r.Rows {
			value = string(row[0])
		}
	}
	return value, errors.Join(err, conn.Close(ctx))
}

// newServer returns a server with an empty directory.
func newServer(t *testing.T, host string, args ...string) *Server {
	t.Helper()
	program := Program(t, "postgres")
	dir, err := os.MkdirTemp("", "tandem-pg-") //nolint:usetesting // That of the test is closed to other users, and too long for a socket.
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(testkit.FreePort(t))
	s := &Server{Addr: net.JoinHostPort(host, port), dir: dir}
	s.args = slices.Concat([]string{
		program, "-D", "data", "-k", dir, "-h", host, "-p", port,
		"-c", "max_connections=300", "-c", "password_encryption=md5", "-c", "dynamic_shared_memory_type=mmap",
	}, args)
	return s
}

// create makes the files of a server, and starts it.
func create(t *testing.T, host string, args ...string) *Server {
	t.Helper()
	s := newServer(t, host, args...)
	const script = `"$0" -D data -U postgres -E UTF8 --locale=C --no-sync -A trust &&
		printf 'local all all trust\nlocal replication all trust\nhost all tandem all md5\n' >data/pg_hba.conf`
	if out, err := s.command(t, "-c", script, Program(t, "initdb")).CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", errors.Join(err, os.RemoveAll(s.dir)), out)
	}
	s.Restart(t)
	Exec(t, s.AdminURL(), "CREATE ROLE tandem LOGIN PASSWORD '"+Password+"'")
	Exec(t, s.AdminURL(), "ALTER DATABASE postgres OWNER TO tandem")
	return s
}

// command returns a shell in the directory of s. PostgreSQL refuses to run as root.
func (s *Server) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("sh", args...)
	cmd.Dir = s.dir
	if err := dropRoot(cmd); err != nil {
		t.Skipf("cannot run PostgreSQL here: %v", errors.Join(err, os.RemoveAll(s.dir)))
	}
	return cmd
}

// AdminURL returns the address for the superuser.
func (s *Server) AdminURL() string {
	_, port, _ := net.SplitHostPort(s.Addr) // JoinHostPort has made it.
	return fmt.Sprintf("host='%s' port=%s user=postgres dbname=postgres", s.dir, port)
}

// Admin runs statements as the superuser, and returns the first value of their last row, or "".
func (s *Server) Admin(t *testing.T, sql string) string {
	t.Helper()
	return Exec(t, s.AdminURL(), sql)
}

// URLAt returns the address of the schema public at the first of addrs that takes writes.
func URLAt(addrs ...string) string {
	return "postgres://" + url.UserPassword("tandem", Password).String() + "@" + strings.Join(addrs, ",") + "/postgres?sslmode=disable"
}

// URL returns the address of a new, empty schema.
func (s *Server) URL(t *testing.T) string {
	t.Helper()
	schema := "test_" + strings.ToLower(rand.Text())
	u := url.URL{
		Scheme: "postgres", User: url.UserPassword("tandem", Password), Host: s.Addr, Path: "postgres",
		RawQuery: "sslmode=disable&options=-csearch_path%3D" + schema,
	}
	Exec(t, u.String(), "CREATE SCHEMA "+schema)
	return u.String()
}

// watcher runs a server until it reads the name of a signal. If its input ends first, the tests are gone.
const watcher = `"$@" >>log 2>&1 </dev/null &
if read -r signal; then kill -s "$signal" $!; wait; else kill -s QUIT $!; kill $!; wait; rm -rf "$0"; fi`

// Restart starts the server again, after it has stopped it if necessary. It returns when the server answers.
func (s *Server) Restart(t *testing.T) {
	t.Helper()
	s.Stop()
	s.start(t, s.AdminURL())
}

// start starts the process, and waits until it answers at address.
func (s *Server) start(t *testing.T, address string) {
	t.Helper()
	cmd := s.command(t, append([]string{"-c", watcher, s.dir}, s.args...)...)
	orders, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	s.process, s.orders = cmd, orders
	testkit.Retry(t, func() error {
		if _, err := execute(address, "SELECT 1"); err != nil {
			log, _ := os.ReadFile(filepath.Join(s.dir, "log")) // It may not be there yet.
			return fmt.Errorf("%w\n%s", err, log)
		}
		return nil
	})
}

// Set changes a setting of the server. It holds after [Server.Restart].
func (s *Server) Set(t *testing.T, name, value string) {
	t.Helper()
	Exec(t, s.AdminURL(), "ALTER SYSTEM SET "+name+" = '"+value+"'")
}

// Stop shuts the server down in order, and keeps its files.
func (s *Server) Stop() { s.end("INT") }

// Crash ends the server at once. It recovers from its log when it starts again.
func (s *Server) Crash() { s.end("QUIT") }

func (s *Server) end(signal string) {
	if s.process != nil {
		_, _ = fmt.Fprintln(s.orders, signal) // If that fails, the watcher has ended already.
		_ = s.process.Wait()
		s.process = nil
	}
}
