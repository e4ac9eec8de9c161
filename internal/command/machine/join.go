package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// serverTimeout is the default of --join-timeout. After a power failure, the servers may start later than this machine.
const serverTimeout = "10m"

// serverPause is the time between two tries to send a token.
const serverPause = time.Second

// A machine waits up to enrollTimeout while another of its commands uses a token, and looks every enrollPause.
const (
	enrollTimeout = 2 * time.Minute
	enrollPause   = 20 * time.Millisecond
)

// A joiner holds the flags of join, and what it has read.
type joiner struct {
	node  *node.Embedded
	state *stateFlag
	flags *tokenFlags
	hide  *hideFlag

	dir, token string   // dir has the keys. token may be empty.
	hostDir    string   // With a shared home, where this host may have keys of its own; otherwise empty.
	name       string   // That of the machine. If empty, that of its node.
	addrs      []string // What SERVER may mean, or nil.
	tunnels    tunnels
	isTunneled atomic.Bool
	member     *enroll.Member // nil until the machine has joined; once the node has, only stayMember uses it
	urls       string         // Those of the member at the start.
	log        *slog.Logger
	usageHint  string // how to give the command a server
}

func joinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "join [SERVER]",
		Short: "Add this machine to a cluster, and run work on it until Ctrl-C",
		Long: `Run a node in the cluster of SERVER, which is HOST, HOST:PORT or https://HOST. The first
time, this needs a token from "tandem token join". The machine then remembers its cluster,
and needs neither SERVER nor the token again. It only dials out, so it may be behind NAT
or $HTTPS_PROXY. If the port 4222 of SERVER is closed, it uses only the port of SERVER.

--pool, --app and the file of --config say what the machine runs. Signals and further
settings are those of "tandem start".`,
		Example: `  tandem join a.example --token join~… --pool gzip=gzip
  tandem join --config pools.yaml`,
		Args: cli.OptionalArg("SERVER"),
	}
	j := &joiner{state: addState(cmd, "join"), flags: addToken(cmd, joinTokenVar), usageHint: "usage: tandem join SERVER --token TOKEN"}
	j.hide = addHide(cmd, j.flags)
	j.node = node.Embed(cmd, map[string]string{"name": hostName(), "ring": "", "join-timeout": serverTimeout}, "http", "allow-origin", "http-memory", "owner-requests")
	cli.GroupFlags(cmd, cli.FlagGroup{Title: "Flags", Flags: []string{"token", "token-file", "pool", "app", "config", "name", "state-dir"}})
	cmd.RunE = j.run
	return cmd
}

func (j *joiner) run(cmd *cobra.Command, args []string) (err error) {
	if len(args) > 0 {
		if j.addrs, err = parseServer(args[0]); err != nil {
			return err
		}
	}
	if j.token, err = j.flags.read(cmd); err != nil {
		return err
	}
	if j.dir, err = j.state.path(); err != nil {
		return err
	}
	if err := j.hide.apply(j.dir); err != nil {
		return err
	}
	own, shared := j.dir, j.dir
	if j.state.value == "" {
		if own, err = ownDir(j.dir, hostName()); err != nil {
			return err
		}
	}
	j.preferOwnKeys(own)
	lock, err := claim(own)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	return j.runMember(cmd.Context(), node.Hosting{
		StateDir: own, SharedDir: shared, Flags: map[string]string{"http": ""},
		Ready: func(string) error {
			if j.node.ServesNothing() {
				// Log: A machine remembers its cluster, but not its pools. Start it again with `--pool`, `--app` or `--config`.
				j.log.Warn("this machine offers no pools", slog.String("reason", "it was started without --pool, --app, or a --config that has pools"))
			}
			// Log: The machine takes work.
			j.log.Info("joined the cluster", slog.String("url", j.urls))
			return nil
		},
	})
}

// runMember completes h, and runs the node in the cluster of the state directory or the token. If the machine is removed
// meanwhile, it stops the node without a drain, and returns that as its error.
func (j *joiner) runMember(ctx context.Context, h node.Hosting) error {
	defer j.tunnels.close()
	var wg sync.WaitGroup
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	staying, leave := context.WithCancel(context.WithoutCancel(ctx)) // A machine may be removed while it drains.
	defer leave()
	removed := make(chan struct{})
	var removal error // It is read after the wait.
	h.EndsDrain = removed
	h.Keys = enroll.KeysIn(j.dir)
	h.Connect = j.connect
	h.Explain = explainNATS
	h.IsTunneled = j.isTunneled.Load
	h.Joined = func(isConnected func() bool) {
		wg.Go(func() {
			removal = j.stayMember(staying, isConnected)
			stop(removal)
			close(removed)
		})
	}
	err := j.node.Run(j.tunnels.attachTo(ctx), h)
	leave()
	wg.Wait()
	return cmp.Or(removal, err)
}

// lockKeys keeps other commands of this machine from using a token, until the result is closed.
func (j *joiner) lockKeys(ctx context.Context) (io.Closer, error) {
	dir, err := statedir.Open(j.dir)
	if err != nil {
		return nil, cli.Errorf(cli.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	ctx, stop := context.WithTimeout(ctx, enrollTimeout)
	defer stop()
	for {
		lock, err := dir.File("enroll").Lock()
		if !errors.Is(err, statedir.ErrInUse) {
			return lock, err
		}
		if err := sleep.For(ctx, enrollPause); err != nil {
			return nil, fmt.Errorf("wait for another command that is joining a cluster in %s: %w", j.dir, err)
		}
	}
}

// connect makes the machine a member if it is none, and returns the URLs of the cluster's NATS servers, or those of
// local tunnels to them. It fails if the machine was removed.
func (j *joiner) connect(ctx context.Context, log *slog.Logger) (urls string, err error) {
	j.log = log
	j.name = cmp.Or(j.name, j.node.Name())
	if !j.enrollHost(ctx) {
		if err := j.becomeMember(ctx); err != nil {
			return "", err
		}
	}
	if err := j.followStanding(ctx); err != nil {
		return "", err
	}
	j.urls = j.member.URLs()
	if j.member.Route.IsTunneled {
		j.isTunneled.Store(true)
		j.tunnels.set(j.member.Tunnels())
		return j.tunnels.open(ctx, log)
	}
	return j.urls, nil
}

// becomeMember sets j.member from the keys in j.dir, or from the token.
func (j *joiner) becomeMember(ctx context.Context) (err error) {
	if j.token != "" {
		lock, err := j.lockKeys(ctx)
		if err != nil {
			return err
		}
		defer lock.Close() //nolint:errcheck // Nothing was written.
	}
	if j.member, err = enroll.OpenMember(j.dir); err != nil && !errors.Is(err, enroll.ErrNoState) {
		return usererr.ExplainKeys(err)
	}
	switch {
	case j.token != "" && (j.member == nil || !j.member.HasUsed(j.token)):
		// A key from an earlier token may still do.
		if err = j.enroll(ctx); j.member != nil && isAway(err) {
			err = j.findServers(ctx)
		}
	case j.member == nil:
		const hint = "on a server, this prints the command for this machine: tandem token join"
		return cli.Errorf(cli.Usage, hint, "this machine has not joined a cluster yet, so it needs a server and a token")
	default:
		if err = j.findServers(ctx); err == nil && j.token != "" && j.member.Standing().IsUnknown {
			err = j.enroll(ctx)
		}
	}
	return explain(err, enroll.Join)
}

// findServers updates the addresses that the machine remembers. If no server answers, the node waits for one of them.
func (j *joiner) findServers(ctx context.Context) (err error) {
	if j.addrs == nil {
		err = j.member.Resume(ctx)
	} else {
		err = j.member.Move(ctx, j.addrs)
	}
	switch {
	case errors.Is(err, enroll.ErrFalseServer):
		const hint = "check the address; if the server was set up anew, remove this machine's state directory, and join with a new token"
		return cli.Errorf(cli.Permission, hint, "the server is not of the cluster that this machine remembers in %s", j.dir)
	case errors.As(err, new(*web.Problem)) && !isAway(err) && j.addrs != nil, errors.Is(err, enroll.ErrSkew):
		return err
	case err != nil:
		j.warnOfWait(j.member.URLs(), err)
	}
	return nil
}

// enroll exchanges the token for a key.
func (j *joiner) enroll(ctx context.Context) error {
	pin, err := pinIn(j.token, enroll.Join)
	switch {
	case err != nil:
		return err
	case j.member != nil && j.member.Pin != pin:
		const hint = "to leave that cluster, remove the directory; to be in both, give another --state-dir"
		return cli.Errorf(cli.Permission, hint, "the token is not from the cluster that this machine remembers in %s", j.dir)
	case j.addrs == nil && j.member == nil:
		return cli.Errorf(cli.Usage, j.usageHint, "missing SERVER")
	case j.addrs == nil:
		j.addrs = []string{j.member.Address()}
	}
	clients := enroll.Clients(j.addrs, pin)
	applicant := enroll.NewApplicant(j.name, j.member)
	return j.awaitServer(ctx, func(ctx context.Context) (isFinal bool, err error) {
		server, err := enroll.Choose(ctx, clients)
		if err != nil {
			return false, err
		}
		server.Applicant = applicant
		return j.enrollAt(ctx, server)
	})
}

// enrollAt is one try of enroll. isFinal says that the server runs, so another try would end in the same way.
func (j *joiner) enrollAt(ctx context.Context, server enroll.Client) (isFinal bool, err error) {
	info, err := server.AwaitInfo(ctx)
	if err != nil {
		return false, err
	}
	route, err := server.FindNATS(ctx, &info) // First, so that the cluster gets no machine that cannot reach it.
	if err != nil {                           // The node would wait for minutes at a port that a firewall closes.
		_, failure := server.Info(ctx)
		return !isAway(failure), err
	}
	grant, err := server.Enroll(ctx, enroll.Join, j.token)
	if err != nil {
		return false, err
	}
	j.member, err = enroll.SaveMember(j.dir, j.token, grant, route)
	return true, err
}

// awaitServer calls try, which sends the token. A new machine repeats that while the server is away, for the time of
// --join-timeout. If that flag is not given and nothing takes a connection, the address is probably wrong, so it fails
// at once.
func (j *joiner) awaitServer(ctx context.Context, try func(context.Context) (isFinal bool, err error)) error {
	timeout, isGiven := j.node.JoinTimeout()
	var isReached atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeStart: func() { isReached.Store(true) }})
	begun := time.Now()
	for isFirst := true; ; isFirst = false {
		isFinal, err := try(ctx)
		mayWait := j.member == nil && (isGiven || isReached.Load()) && time.Since(begun) < timeout
		if isFinal || !isAway(err) || !mayWait {
			return err
		}
		if isFirst {
			j.warnOfWait(j.addrs[0], err)
		}
		if err := sleep.For(ctx, serverPause); err != nil {
			return err
		}
	}
}

// isAway reports whether err says that a server does not answer, or is starting.
func isAway(err error) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return errors.Is(err, enroll.ErrUnreachable) || ok && p.Status == http.StatusServiceUnavailable
}

func (j *joiner) warnOfWait(url string, err error) {
	// Log: No server answers at the start of `tandem join` or `tandem start`. Start one, or give its new address.
	j.log.Warn("waiting for a server", slog.String("url", url), slog.String("error", err.Error()))
}

// explainNATS replaces the hint of an error with which the node has not reached NATS, because that names other flags.
func explainNATS(err error) error {
	switch code := cli.CodeOf(err); code {
	case cli.Permission:
		return cli.Errorf(code, "if this machine was removed, or the cluster's keys were replaced, join again; "+hintsForTokens[enroll.Join], "%w", err)
	case cli.Unreachable:
		return cli.Errorf(code, "check that a server runs, that its firewall opens this port, and that the clocks of both machines are right", "%w", err)
	default:
		return err
	}
}
