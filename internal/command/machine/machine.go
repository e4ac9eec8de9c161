// Package machine has the commands that make a cluster of several machines: server, join, start, login and token. Package
// enroll does their work.
package machine

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Commands returns the commands of this package.
func Commands() cli.Commands {
	return cli.Commands{"server": serverCommand, "join": joinCommand, "start": startCommand, "serve": serveCommand, "login": loginCommand, "token": tokenCommand}
}

const stateVar = "TANDEM_STATE_DIR"

// A stateFlag is the flag --state-dir of a role, such as "server".
type stateFlag struct{ role, value string }

func addState(cmd *cobra.Command, role string) *stateFlag {
	f := &stateFlag{role: role}
	cmd.Flags().StringVar(&f.value, "state-dir", os.Getenv(stateVar), "`directory` with this machine's keys and state; also $"+stateVar+" (default: ~/.local/state/tandem/"+role+")")
	return f
}

// path returns the absolute path of the directory.
func (f *stateFlag) path() (string, error) {
	if f.value != "" {
		return filepath.Abs(f.value)
	}
	dir := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", cli.Errorf(cli.Usage, "give --state-dir", "find the state directory: %w", err)
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "tandem", f.role), nil
}

// claim makes the state directory at path, and keeps other processes from running in it until the result is closed.
func claim(path string) (io.Closer, error) {
	dir, err := statedir.Open(path)
	if err != nil {
		return nil, cli.Errorf(cli.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	lock, err := dir.File("machine").Lock()
	if err != nil {
		return nil, cli.Errorf(cli.Failed, "is this command running already? a second one needs its own --state-dir", "%w", err)
	}
	return lock, nil
}

// hintsForTokens say how to get a token of each kind.
var hintsForTokens = map[enroll.Kind]string{
	enroll.Join:       "on a server, make a new one with: tandem token join",
	enroll.JoinServer: "on a server, make a new one with: tandem token server",
	enroll.Login:      "on a server, make a new one with: tandem token login NAME",
}

// pinIn returns the pin in a token of that kind, or a usage error.
func pinIn(token string, kind enroll.Kind) (enroll.Pin, error) {
	pin, ok := enroll.PinIn(token)
	if !ok {
		return "", cli.Errorf(cli.Permission, "copy all of it; or "+hintsForTokens[kind], "the token is incomplete, or not a %s token", kind)
	}
	return pin, nil
}

// parseServer returns each host:port that the address of a server may mean, or a usage error.
func parseServer(text string) ([]string, error) {
	addrs, err := enroll.ParseAddresses(text)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "give its name or address, like a.example or 10.0.0.1:8400", "%w", err)
	}
	return addrs, nil
}

// explain gives an exit code and a hint to err, which may be nil, from the use of a token of that kind.
func explain(err error, kind enroll.Kind) error {
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	const hintPort = "check that the server runs, that this is its address, and that its firewall opens this port"
	const hintOld = "only \"tandem server\" of release 0.4 or later takes tokens, by default at port 8400; update it, or set up this machine as docs/deploy.md says"
	switch p, isProblem := errors.AsType[*web.Problem](err); {
	case isProblem && p.Status == http.StatusUnauthorized:
		return cli.Errorf(cli.Permission, hintsForTokens[kind], "%w", err)
	case isProblem:
		return cli.Errorf(cli.Failed, p.Hint, "%w", err)
	case errors.Is(err, enroll.ErrFalseServer):
		return cli.Errorf(cli.Permission, "the token was not sent; check the address, that the token is from this server, and that this machine trusts a proxy in front of it; "+hintOld, "%w", err)
	case errors.Is(err, enroll.ErrNoEnrolling):
		return cli.Errorf(cli.Failed, hintOld, "%w", err)
	case errors.Is(err, enroll.ErrSkew):
		return cli.Errorf(cli.Failed, "set the clock that is wrong, for example with: timedatectl set-ntp true", "%w", err)
	case errors.Is(err, enroll.ErrUnreachable):
		return cli.Errorf(cli.Unreachable, hintPort, "%w", err)
	}
	return err
}

// hostName returns the name of this machine.
func hostName() string {
	name, _ := os.Hostname() // Without one, a node makes up its name.
	return strings.TrimSpace(name)
}
