//go:build linux

package e2e_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// A server with a queued run moves into a database, goes on hold, and leaves the database to a new cluster.
func TestManual_postgreSQL(t *testing.T) {
	t.Parallel()
	a := newDatabaseAdmin(t)
	example := func(text string, pairs ...string) string {
		return fillIn(t, exampleIn(t, "postgresql.md", text), pairs...)
	}
	setup := example("createuser", "PASSWORD", "secret", "db.example", a.addr)
	steps := regexp.MustCompile(`(?s)(.*)\n(tandem server [^#\n]*)[^\n]*\n(.*)`).FindStringSubmatch(setup)
	if steps == nil {
		t.Fatalf("this example starts no server:\n%s", setup)
	}
	create, serve := steps[1], steps[2]
	check := steps[3]

	server := a.serve("tandem server --queue-for=false --queue-for=later")
	fails := a.sh("tandem exec --queue false")
	waits := a.sh("tandem exec --queue later")
	server.stop(syscall.SIGTERM)

	a.sh(`printf 'secret\nsecret\n' | ` + create)
	a.sh(example("database move", "/var/lib/tandem", "~/.local/state/tandem"))
	server = a.serve(serve + " --pool=false=false")
	a.prints(check, ``)
	a.prints("tandem runs --state error -o name", fails)
	const psql = `psql "$(cat database)" -At -v ON_ERROR_STOP=1 <<'END'` + "\n%s\nEND"
	a.prints(fmt.Sprintf(psql, example("FROM tandem_runs")), `^false\|1\|\d\d:`)
	a.sh(fmt.Sprintf(psql, "SELECT "+columnsOfManual(t)+" FROM tandem_runs"))
	server.stop(syscall.SIGTERM)

	a.prints(example("database hold"), `ON HOLD\n\S+ +1$`)

	a.sh("rm -r .local/state/tandem .config/tandem")
	fingerprint := a.launch(serve).prints(1, `database assign ([0-9a-f]{8})`)[1]
	a.prints(example("database assign FINGERPRINT", "FINGERPRINT", fingerprint), `ON HOLD\n\S+ +1$`)
	a.serve(serve + " --pool=later=true")
	a.prints(check, ``)
	a.prints("tandem runs --state queued -o name", waits)
}

// columnsOfManual returns the columns that the page promises for the view, with commas.
func columnsOfManual(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../docs/postgresql.md")
	succeed(t, err)
	_, table, _ := strings.Cut(string(page), "| columns | contain |")
	cells := regexp.MustCompile("(?m)^\\| `[^|]+").FindAllString(table, -1)
	return fillIn(t, strings.Join(cells, ","), "|", "", "`", "")
}

// A databaseAdmin has an empty home, and is the superuser of a PostgreSQL server whose certificate it trusts.
type databaseAdmin struct {
	*testing.T
	home  string
	addr  string // That of the database.
	ports string // Flags for the ports that the saved login has, which must stay the same.
	env   []string
}

func newDatabaseAdmin(t *testing.T) *databaseAdmin {
	t.Helper()
	db := pgtest.Start(t, "")
	db.Admin(t, "ALTER ROLE tandem RENAME TO other") // The page creates that role.
	_, port, _ := net.SplitHostPort(db.Addr)
	data := db.Admin(t, "SHOW data_directory")
	a := &databaseAdmin{T: t, home: t.TempDir(), addr: db.Addr}
	a.ports = " --http=" + testkit.FreeAddr(t) + " --gateway=" + testkit.FreeAddr(t)
	a.env = []string{
		"HOME=" + a.home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=",
		"PATH=" + bin + ":" + filepath.Dir(pgtest.Program(t, "psql")) + ":" + os.Getenv("PATH"),
		"PGHOST=" + db.Admin(t, "SHOW unix_socket_directories"), "PGPORT=" + port, "PGUSER=postgres",
		"PGDATA=" + data, "PGSSLROOTCERT=" + filepath.Join(data, "ca.crt"),
	}
	testkit.NewAuthority(t).Equip(data, testkit.Year, "127.0.0.1")
	a.sh(`chown --reference="$PGDATA" "$PGDATA"/tls.*`)
	db.Set(t, "ssl_cert_file", "tls.crt")
	db.Set(t, "ssl_key_file", "tls.key")
	db.Set(t, "ssl", "on")
	db.Restart(t)
	return a
}

// shell returns a shell without a terminal, so that createuser reads the password from its input.
func (a *databaseAdmin) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(a.Context(), "sh", "-ec", script)
	cmd.Dir = a.home
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// sh runs a script, which must succeed, and returns its output.
func (a *databaseAdmin) sh(script string) string {
	a.Helper()
	out, errOut, code := runCommand(a.T, a.env, a.shell(script))
	if code != 0 {
		a.Fatalf("%s\nexits with %d, and prints %q and %q", script, code, out, errOut)
	}
	return strings.TrimSpace(out)
}

// prints repeats a script until it succeeds, and its output matches pattern.
func (a *databaseAdmin) prints(script, pattern string) {
	a.Helper()
	askUntil(a.T, script, func() bool {
		out, errOut, code := runCommand(a.T, a.env, a.shell(script))
		a.Log(out + errOut)
		return code == 0 && regexp.MustCompile(pattern).MatchString(strings.TrimSpace(out))
	})
}

// launch starts the command of a server on free ports.
func (a *databaseAdmin) launch(command string) *program {
	a.Helper()
	return launch(a.T, a.env, a.shell("exec "+command+" "+strings.Join(freePorts, " ")+a.ports))
}

// serve launches a server, and waits until it is up.
func (a *databaseAdmin) serve(command string) *program {
	a.Helper()
	p := a.launch(command)
	p.prints(1, `^Tandem server `)
	return p
}
