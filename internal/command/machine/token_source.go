package machine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// tokenTimeout is the default of --timeout. A server waits for the others.
const tokenTimeout = 15 * time.Second

const hintNoServer = "run this on the machine of a server, with its user and its --state-dir; or log in as an admin with: tandem login"

// A tokenStore is the state directory of a server, or a client of one.
type tokenStore interface {
	Tokens(ctx context.Context) (httpapi.Tokens, error)
	MakeToken(ctx context.Context, r httpapi.TokenRequest) (httpapi.NewToken, error)
	RevokeTokens(ctx context.Context, r httpapi.Revocation) (httpapi.Tokens, error)
}

// A tokenSource holds the flags that say whose tokens a command manages.
type tokenSource struct {
	state   *stateFlag
	addrs   []string
	timeout time.Duration
	bearer  *cli.Bearer

	local *enroll.State // nil if the command asks a server
}

func addTokenSource(cmd *cobra.Command) *tokenSource {
	s := &tokenSource{state: addState(cmd, "server")}
	s.bearer = asking.AddFlags(cmd, &s.addrs, &s.timeout, tokenTimeout)
	return s
}

// fallBack wraps the RunE of cmd, which must be set. The command then works on the state directory of this machine's
// server. Without one that it may read, or with --use or --registrar, it asks the cluster that other commands would use.
func (s *tokenSource) fallBack(cmd *cobra.Command) {
	run, parent := cmd.RunE, new(cobra.Command)
	parent.AddCommand(cmd)
	saved.AddFallback(parent) // It changes only the commands below its argument.
	parent.RemoveCommand(cmd)
	ask := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if slices.ContainsFunc([]string{"use", "registrar"}, cmd.Flags().Changed) {
			if cmd.Flags().Changed("state-dir") {
				return cli.Errorf(cli.Usage, "leave out one of them", "both --state-dir and a cluster")
			}
			return ask(cmd, args)
		}
		if s.state.value == "" {
			awaitFirstStart(cmd.Context(), systemState, s.timeout)
		}
		s.local, err = openServer(s.state)
		switch isMissing := errors.Is(err, enroll.ErrNoState); {
		case err == nil:
			if s.state.value == "" && saved.NamesOther(s.local.Authority()) {
				fmt.Fprintln(cmd.ErrOrStderr(), "note: these are the tokens of this machine's server; for another cluster, give --use or --registrar")
			}
			return run(cmd, args)
		case isMissing && s.state.value != "":
			return cli.Errorf(cli.NotFound, hintNoServer, "%w", err)
		case s.state.value != "", !isMissing && !errors.Is(err, os.ErrPermission):
			return usererr.ExplainKeys(err)
		}
		failure := ask(cmd, args)
		isNamed := s.bearer.IsSaved() || usertext.Env(asking.AddrVar) != "" || s.addrs[0] != asking.DefaultAddr
		if cli.CodeOf(failure) == cli.Unreachable && !isNamed {
			if errors.Is(err, enroll.ErrNoState) {
				return cli.Errorf(cli.NotFound, hintNoServer, "%w", err)
			}
			return usererr.ExplainKeys(err)
		}
		return failure
	}
}

// awaitFirstStart waits, at most for timeout, until the server with the state directory dir has been ready once. So a
// script can ask for a token right after systemctl start. If dir is missing or has not changed for a minute, no server
// is making its keys, and it returns at once.
func awaitFirstStart(ctx context.Context, dir string, timeout time.Duration) {
	if info, err := os.Stat(dir); err != nil || time.Since(info.ModTime()) > time.Minute {
		return
	}
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	for {
		state, err := enroll.Open(dir)
		if err == nil {
			_, err = state.Self()
		}
		if err == nil || errors.Is(err, os.ErrPermission) || sleep.For(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

// openServer returns the state of the server on this machine.
func openServer(flag *stateFlag) (*enroll.State, error) {
	dir, err := flag.path()
	if err != nil {
		return nil, err
	}
	state, err := enroll.Open(dir)
	if _, missing := os.Stat(systemState); errors.Is(err, enroll.ErrNoState) && flag.value == "" && missing == nil {
		return enroll.Open(systemState)
	}
	return state, err
}

// localUser names who changes the tokens in a server's state directory. Variables can set the name, but not the uid.
func localUser() string {
	return fmt.Sprintf("%.64s (uid %d on %s)", cli.Me(), os.Getuid(), enroll.HostName())
}

// useTokens calls use with the state directory of this machine's server, or else with a client of a server. It gives the
// error an exit code and a hint.
func useTokens[T any](cmd *cobra.Command, s *tokenSource, use func(context.Context, tokenStore) (T, error)) (v T, err error) {
	if s.local != nil {
		if v, err = use(cmd.Context(), httpapi.LocalTokens{State: s.local, By: localUser()}); errors.Is(err, enroll.ErrNeverReady) {
			return v, cli.Errorf(cli.Failed, "start it with: tandem server", "%w", err)
		}
		return v, usererr.ExplainKeys(err)
	}
	c, err := asking.Client(s.addrs, s.timeout, s.bearer)
	if err != nil {
		return v, err
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(cmd.Context(), s.timeout)
	defer stop()
	v, err = use(ctx, c)
	return v, asking.ExplainServer(err)
}

// address returns the address at which others probably reach the cluster: that which this command has been given, unless
// it works only on this machine.
func (s *tokenSource) address(advertised string) string {
	u, err := url.Parse(s.addrs[0])
	if s.local != nil || err != nil {
		return advertised
	}
	switch {
	case u.Scheme != "https" || address.IsLoopback(u.Hostname()):
		return advertised
	case u.Port() == "":
		return net.JoinHostPort(u.Hostname(), "443") + strings.TrimRight(u.Path, "/")
	}
	return u.Host + strings.TrimRight(u.Path, "/")
}
