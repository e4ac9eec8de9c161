package runner

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

// DefaultURL is where a registrar with the default settings has its NATS server.
const DefaultURL = "nats://127.0.0.1:4222"

// MinLinkTimeout is three heartbeats of a node.
const MinLinkTimeout = 1500 * time.Millisecond

// DefaultJoinTimeout is how long the NATS server may take to answer, by default.
const DefaultJoinTimeout = 5 * time.Second

// openTimeout is how long an endpoint may take to start, unless its caller has a shorter
// deadline. A pool may take a job early, which then waits there behind others.
const openTimeout = 7 * 24 * time.Hour

// A Member says how a process joins a cluster. Fields without a comment go to [cluster.Config] as they are.
type Member struct {
	// URL has the NATS servers of the cluster, with commas between them.
	URL string
	// JoinTimeout is how long they may take to answer. If zero, 5 seconds.
	JoinTimeout time.Duration

	Name, Realm              string
	Keys, Credentials        string
	StateDir                 string
	Ring, Direct             string
	CancelGrace, LinkTimeout time.Duration
	MaxTasks, Buffer         int
	MaxMessage               pool.Bytes

	// Program, if not nil, is the Config of a user's program, with which the node starts instead. A server replaces only
	// its name, keys, state directory and addresses. Such a node has no pools, and leaves the environment as it is.
	Program *cluster.Config

	serverURLs string // replaces URL in the cluster of a server
	tunnels    tunneling.Ends
}

// CheckURL returns a usage error unless url, the value of flag, can be the address of a cluster. An empty one is refused
// because the node would start a cluster of its own, in memory.
func CheckURL(flag, url string) error {
	err := transport.CheckURL(url)
	if url == "" {
		err = errors.New("no URL")
	}
	if err != nil {
		return usererr.Errorf(usererr.Usage, "set "+flag+" or $TANDEM_CLUSTER to the URL of the cluster's NATS server, like "+DefaultURL, "%s: %w", flag, err)
	}
	return nil
}

// CheckLinkTimeout returns a usage error if the link timeout is so short that healthy links would break.
func CheckLinkTimeout(timeout time.Duration) error {
	if timeout < MinLinkTimeout {
		return usererr.Errorf(usererr.Usage, "give at least "+MinLinkTimeout.String()+", like 10s", "--link-timeout %v: too short", timeout)
	}
	return nil
}

// Join joins the cluster. The caller must close the node. log may be nil.
func (m *Member) Join(ctx context.Context, log *slog.Logger) (*cluster.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.JoinTimeout, DefaultJoinTimeout))
	defer cancel()
	cfg := cluster.Config{
		Name: m.Name, Join: cmp.Or(m.serverURLs, m.URL), Keys: m.Keys, Credentials: m.Credentials, Realm: m.Realm, Ring: m.Ring, Direct: m.Direct, StateDir: m.StateDir,
		CancelGrace: m.CancelGrace, LinkTimeout: m.LinkTimeout, OpenTimeout: openTimeout, MaxTasks: m.MaxTasks, Buffer: cluster.Buffer{Size: m.Buffer, Overrun: cluster.OverrunAdapts}, MaxMessage: int(m.MaxMessage), Logger: log,
	}
	if m.Direct == "" && m.Ring == "" { // A command only dials out, unless its user opens a port.
		cfg.Direct = "127.0.0.1:0"
	}
	if m.Program != nil {
		cfg = m.programConfig(cfg)
	}
	cfg = cluster.Internal(door.Key{}).WithTunnels(cfg, m.tunnels)
	n, err := m.awaitServer(ctx, log, func() (*cluster.Node, error) { return cluster.Start(ctx, cfg) })
	if err != nil {
		return nil, m.explain(err)
	}
	if err := n.Internal(door.Key{}).AwaitAdmission(ctx); err != nil {
		_ = n.Close() // It has no work, and the refusal matters more.
		return nil, usererr.Errorf(usererr.Failed, "", "%w", err)
	}
	return n, nil
}

// explain adds a hint to err, with which a node failed to start.
func (m *Member) explain(err error) error {
	if m.Program != nil { // The hints name flags.
		return err
	}
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	if _, ok := errors.AsType[*statedir.CorruptError](err); ok {
		return usererr.Errorf(usererr.Failed, "remove that file; it only matters if the clock was set back since the node last started", "%w", err)
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok && m.StateDir != "" {
		return usererr.Errorf(usererr.Failed, "give --state-dir a directory that this process can write to", "%w", err)
	}
	if errors.Is(err, transport.ErrListen) {
		return usererr.Errorf(usererr.Failed, "choose another address with --direct; port 0 picks a free port, and off turns it off", "%w", err)
	}
	// The error of a ring that cannot listen has no type, so try its address to find out.
	if m.Ring != "" && !errors.Is(err, context.DeadlineExceeded) {
		l, taken := net.Listen("tcp", m.Ring)
		if taken != nil {
			return usererr.Errorf(usererr.Failed, "choose another address of this host with --ring; port 0 picks a free port", "%w", err)
		}
		_ = l.Close() // Nothing was accepted.
	}
	const hint = "check that the cluster runs, and that --nats or $TANDEM_CLUSTER is the URL of its NATS server; to use a server, see: tandem login --help"
	return usererr.Errorf(usererr.Unreachable, hint, "%w", &NoClusterError{address.Hide(cmp.Or(m.serverURLs, m.URL)), err})
}

// A NoClusterError says that a node could not join the cluster at URL.
type NoClusterError struct {
	URL string
	Err error
}

// Error has the words of NATS last. It omits them if nothing runs at the default address, as before a first cluster.
func (e *NoClusterError) Error() string {
	if e.URL == DefaultURL && errors.Is(e.Err, context.DeadlineExceeded) {
		return "no cluster answers on this machine (" + e.URL + ")"
	}
	return "no cluster answers at " + e.URL + ": " + e.Err.Error()
}

// Unwrap returns the error of the node.
func (e *NoClusterError) Unwrap() error { return e.Err }
