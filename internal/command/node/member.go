package node

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/otelsetup"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/transport"
)

const defaultNATS = "nats://127.0.0.1:4222"

// joinTimeout is how long the cluster's NATS server may take to answer, by default.
const joinTimeout = 5 * time.Second

// openTimeout is how long an endpoint may take to start, unless its caller has a shorter
// deadline. A pool may take a job early, which then waits there behind others, at most as long as a queued run may.
const openTimeout = queue.MaxWait

// linkTimeoutVar is the environment variable of the setting limits.link_timeout. Other commands read it, too.
const linkTimeoutVar = "TANDEM_LIMITS_LINK_TIMEOUT"

// A member holds the flags of commands that join a cluster.
type member struct {
	join, realm, name string
	hostedURLs        string // If set, it replaces join; see [Hosting].
	keys, credentials string
	state             string        // See cluster.Config.StateDir.
	ring              string        // See cluster.Config.Ring.
	direct            string        // See cluster.Config.Direct.
	joinTimeout       time.Duration // if zero, the constant joinTimeout
	grace             time.Duration // if zero, the default of a node
	linkTimeout       time.Duration // if zero, the default of a node
	tasks, buffer     int           // if zero, the default of a node
	message           pool.Bytes    // size of the largest message; if zero, the default of a node
}

func addMember(cmd *cobra.Command) *member {
	m := new(member)
	cmd.Flags().StringVar(&m.join, "join", cmp.Or(os.Getenv(clusterVar), defaultNATS),
		"URL of the cluster's NATS server; also $TANDEM_CLUSTER")
	cli.HideLogin(cmd, "join")
	cmd.Flags().StringVar(&m.realm, "realm", identity.DefaultRealm, "name of the cluster, where several share a NATS server")
	cmd.Flags().DurationVar(&m.linkTimeout, "link-timeout", 3*time.Second, "how long another node may be silent before all work shared with it ends; give both sides the same; also $"+linkTimeoutVar)
	cli.AddKeys(cmd, &m.keys)
	cli.AddCredentials(cmd, &m.credentials)
	return m
}

// natsFlag returns the name that this program shows for the flag with the URL of NATS.
func natsFlag() string { return cli.IfTandem("--nats", "--join") }

// checkJoin returns a usage error unless --join can be the address of a cluster. An
// empty one is refused because the node would start a cluster of its own, in memory.
func (m *member) checkJoin() error {
	err := transport.CheckURL(m.join)
	if m.join == "" {
		err = errors.New("no URL")
	}
	if err != nil {
		return cli.Errorf(cli.Usage, "set "+natsFlag()+" or $TANDEM_CLUSTER to the URL of the cluster's NATS server, like "+defaultNATS, "%s: %w", natsFlag(), err)
	}
	return nil
}

// checkLinkTimeout returns a usage error if --link-timeout is too short.
func (m *member) checkLinkTimeout() error {
	if m.linkTimeout < remote.MinLinkTimeout {
		return cli.Errorf(cli.Usage, "give at least "+remote.MinLinkTimeout.String()+", like 10s", "--link-timeout %v: too short", m.linkTimeout)
	}
	return nil
}

// start joins the cluster.
func (m *member) start(ctx context.Context, log *slog.Logger) (*cluster.Node, error) {
	if err := m.checkJoin(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.joinTimeout, joinTimeout))
	defer cancel()
	cfg := cluster.Config{
		Name: m.name, Join: cmp.Or(m.hostedURLs, m.join), Keys: m.keys, Credentials: m.credentials, Realm: m.realm, Ring: m.ring, Direct: m.direct, StateDir: m.state,
		CancelGrace: m.grace, LinkTimeout: m.linkTimeout, OpenTimeout: openTimeout, MaxTasks: m.tasks, Buffer: cluster.Buffer{Size: m.buffer, Overrun: cluster.OverrunAdapts}, MaxMessage: int(m.message), Logger: log,
	}
	n, err := m.awaitServer(ctx, log, func() (*cluster.Node, error) { return cluster.Start(ctx, cfg) })
	if err != nil {
		return nil, m.explain(err)
	}
	if registrars := queue.ClientOf(n.Journal()); compat.HasOldRegistrars(ctx, registrars.Bus, registrars.Realm) {
		_ = n.Close() // It has no work, and the refusal matters more.
		return nil, cli.Errorf(cli.Failed, "", "%w", release.TooOld("the registrar at "+address.Hide(cmp.Or(m.hostedURLs, m.join))))
	}
	return n, nil
}

// explain adds a hint to err, with which a node failed to start.
func (m *member) explain(err error) error {
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	if _, ok := errors.AsType[*statedir.CorruptError](err); ok {
		return cli.Errorf(cli.Failed, "remove that file; it only matters if the clock was set back since the node last started", "%w", err)
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok && m.state != "" {
		return cli.Errorf(cli.Failed, "give --state-dir a directory that this process can write to", "%w", err)
	}
	if errors.Is(err, transport.ErrListen) {
		return cli.Errorf(cli.Failed, "choose another address with --direct; port 0 picks a free port, and off turns it off", "%w", err)
	}
	// The error of a ring that cannot listen has no type, so try its address to find out.
	if m.ring != "" && !errors.Is(err, context.DeadlineExceeded) {
		l, taken := net.Listen("tcp", m.ring)
		if taken != nil {
			return cli.Errorf(cli.Failed, "choose another address of this host with --ring; port 0 picks a free port", "%w", err)
		}
		_ = l.Close() // Nothing was accepted.
	}
	if cli.CalledAs() == "" {
		return cli.Errorf(cli.Unreachable, "start a registrar with: tandem registrar start; or give the address of a running one with --join or $TANDEM_CLUSTER", "%w", err)
	}
	const hint = "check that the cluster runs, and that --nats or $TANDEM_CLUSTER is the URL of its NATS server; to use a server, see: tandem login --help"
	return cli.Errorf(cli.Unreachable, hint, "%w", &NoClusterError{address.Hide(cmp.Or(m.hostedURLs, m.join)), err})
}

// A NoClusterError says that a node could not join the cluster at URL.
type NoClusterError struct {
	URL string
	Err error
}

// Error has the words of NATS last. It omits them if nothing runs at the default address, as before a first cluster.
func (e *NoClusterError) Error() string {
	if e.URL == defaultNATS && errors.Is(e.Err, context.DeadlineExceeded) {
		return "no cluster answers on this machine (" + e.URL + ")"
	}
	return "no cluster answers at " + e.URL + ": " + e.Err.Error()
}

// Unwrap returns the error of the node.
func (e *NoClusterError) Unwrap() error { return e.Err }

// addAs gives cmd the flag --as.
func (m *member) addAs(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.name, "as", cli.Me(), "your name, as callees and canceled actors see it; also $TANDEM_AS")
}

// withNode joins the cluster, calls f with the node, and leaves again. service names the command in telemetry.
func (m *member) withNode(cmd *cobra.Command, service string, f func(ctx context.Context, n *cluster.Node) error) (err error) {
	ctx := cmd.Context()
	if text := os.Getenv(linkTimeoutVar); text != "" && !cmd.Flags().Changed("link-timeout") {
		if m.linkTimeout, err = duration.Parse(text); err != nil {
			return cli.Errorf(cli.Usage, "give a duration, like 10s", "$%s: %w", linkTimeoutVar, err)
		}
	}
	if err := m.checkLinkTimeout(); err != nil {
		return err
	}
	defer catchBrokenPipe()()
	shutdown, err := otelsetup.Start(ctx, service, cli.NewLogger(cmd.ErrOrStderr(), slog.LevelWarn))
	if err != nil {
		return cli.Errorf(cli.Usage, "check the OTEL_ environment variables, which configure telemetry", "%w", err)
	}
	defer shutdown(ctx)
	// Ignore an address in the variable: it belongs to a node on this host.
	if os.Getenv("TANDEM_DIRECT") == cluster.DirectOff {
		m.direct = cluster.DirectOff
	}
	n, err := m.start(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	return f(ctx, n)
}

// catchBrokenPipe catches SIGPIPE until stop is called. Otherwise a closed output would end the process, and the
// cluster would take that for a crash.
func catchBrokenPipe() (stop func()) {
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	return func() { signal.Stop(pipe) }
}
