package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/node/program"
	"github.com/tandem-actors/tandem/internal/node/runner"
	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/user/nodeenv"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// defaultDir is the Dir of [FromEnv].
const defaultDir = "tandem-data"

// A Config says how to start a [Server].
type Config struct {
	// Dir has the keys and the store of this server alone, and is created if needed. Commands like "tandem token" take it
	// as --state-dir. It is required, unless there are both Secret and Database. Then the database has everything, and Dir
	// only serves to move the keys of an earlier server there.
	Dir string

	// Listen is the host:port for machines, clients and the dashboard. Port 0 is a free one. The ports between servers are
	// then free ones on the same host. All are kept in ports.json in Dir, and apply again if Listen is empty.
	// A new server without Listen has :8400 and the other ports of "tandem server", except :8080.
	Listen string

	// Advertise is the name or address, without a port, at which other machines reach this one. If empty, it is the host
	// of Listen, else the one of the last start, else the first address of this machine.
	Advertise string

	// Join is the URL of a running server, and Token a server token of its cluster. They are needed only at the first
	// start. Without them, that start makes a new cluster.
	Join, Token string

	// Secret makes this server one of equal copies, which all have the same Config and start in any order. They need
	// neither Join nor Token. Make it with "openssl rand -hex 32". While it changes, it has the new secret, a comma, and
	// the old one.
	Secret string

	// Peers says where all copies with a Secret and without a Database are, including this one. It has the host:port of
	// each, with commas between them, or one name that resolves to all. The default port is that of Listen. The copies
	// found their cluster once all of them run, and one that has lost its Dir joins the others again.
	Peers string

	// Voters is the number of those copies. If zero, it is the number of addresses in Peers. One name needs it.
	Voters int

	// Database is the URL of a PostgreSQL database, for all servers and at each start. If empty, the store is in Dir.
	Database string

	// Node has the Owner, Kinds, Logger and so on of the server's node. Its Name names the server, whose node is called
	// NAME-server. If empty, it is the name of the last start, else that of the host, with the port of Listen if that is set.
	// If OpenTimeout is zero, calls wait for an endpoint to start as long as those of a gateway.
	//
	// [Start] refuses Join, Token, Keys, Credentials, Peer, Bus, Control, StateDir and another Realm than the default.
	Node cluster.Config

	// RegistrarMeterProvider gets the metrics of the queue and the registrar, which /metrics at Listen also serves. Set it
	// to a provider of your own unless Prometheus reads that page, since sums would count them twice. If nil, they go to
	// the collector that [Main] has set up, if any.
	RegistrarMeterProvider metric.MeterProvider

	dashboardURL, traceURL string
	queueFor               []string
	isStateTemporary       bool
	envNode                *runner.Config // the settings that Node has no fields for; nil without FromEnv
	databaseFile           string         // has the URL in Database, and is read again when the password changes
	secretAsGiven          string         // Secret before it was cleaned, which may be what has sealed the keys
	err                    error          // of FromEnv

	_ [0]func()
}

// FromEnv returns the Config that these variables describe. [Start] and [Main] report their mistakes.
//
//	TANDEM_STATE_DIR          Dir; default: ./tandem-data
//	TANDEM_LISTEN             Listen
//	TANDEM_ADVERTISE          Advertise
//	TANDEM_JOIN               Join
//	TANDEM_JOIN_TOKEN[_FILE]  Token
//	TANDEM_SECRET[_FILE]      Secret
//	TANDEM_PEERS              Peers
//	TANDEM_VOTERS             Voters
//	TANDEM_DATABASE[_FILE]    Database
//
// Node gets its Name, Owner, Direct and limits as in [cluster.FromEnv]. These mean the same as for "tandem server":
// TANDEM_QUEUE_FOR, TANDEM_DASHBOARD_URL, TANDEM_TRACE_URL, TANDEM_ALLOW_ORIGINS, TANDEM_LOST_AFTER, TANDEM_RUN_LOG_DIR,
// TANDEM_JOIN_TIMEOUT and all TANDEM_LIMITS_*. Only Main reads TANDEM_HTTP and TANDEM_LOG_LEVEL. The log warns of variables
// that do not apply, such as TANDEM_CONFIG.
//
// If TANDEM_CLUSTER is set, as under the Helm chart, the cluster has its servers already. The Config then has only Node,
// which is that of cluster.FromEnv, and Main embeds no server.
func FromEnv() Config {
	if usertext.Env("TANDEM_CLUSTER") != "" {
		return Config{Node: cluster.FromEnv()}
	}
	s, badLimits := nodeenv.Read()
	token, badToken := nodeenv.JoinToken()
	shared, badSecret := nodeenv.Secret("TANDEM_SECRET")
	database, badDatabase := nodeenv.Secret("TANDEM_DATABASE")
	peers, voters, badVoters := nodeserver.PeersFromEnv()
	if peers == "" && shared == "" { // $TANDEM_VOTERS may be meant for registrars. The log says that it is ignored.
		voters, badVoters = 0, nil
	}
	c := Config{
		Dir: cmp.Or(usertext.EnvDir("TANDEM_STATE_DIR"), defaultDir), Listen: usertext.Env("TANDEM_LISTEN"), Advertise: usertext.Env("TANDEM_ADVERTISE"),
		Join: usertext.Env("TANDEM_JOIN"), Token: token, Peers: peers, Voters: voters,
		Secret: usertext.Clean(shared), secretAsGiven: shared, Database: usertext.Clean(database),
		Node: cluster.Config{
			Name: s.Name, Owner: s.Owner, Direct: usertext.Env("TANDEM_DIRECT"),
			CancelGrace: s.CancelGrace, LinkTimeout: s.LinkTimeout, MaxTasks: s.MaxTasks, MaxMessage: s.MaxMessage,
		},
		dashboardURL: usertext.Env("TANDEM_DASHBOARD_URL"), traceURL: usertext.Env("TANDEM_TRACE_URL"),
		err: errors.Join(badLimits, badToken, badSecret, badDatabase, badVoters),
	}
	if s.Buffer > 0 {
		c.Node.Buffer = cluster.Buffer{Size: s.Buffer, Overrun: cluster.OverrunAdapts}
	}
	if usertext.Env("TANDEM_DATABASE") == "" {
		c.databaseFile = usertext.Env("TANDEM_DATABASE_FILE")
	}
	if err := c.readServerEnv(); err != nil {
		c.err = errors.Join(c.err, fmt.Errorf("%w: %w", cluster.ErrMisuse, err))
	}
	return c
}

// readServerEnv reads the variables for the queue, the gateway and runs.
func (c *Config) readServerEnv() error {
	node, badNode := program.NodeFromEnv(usertext.Env, true)
	c.envNode = &node
	var r daemon.Config
	if err := daemon.ReadQueueEnv(&r); err != nil {
		return errors.Join(badNode, fmt.Errorf("$%s: %w", daemon.QueueForVar, err))
	}
	c.queueFor, c.isStateTemporary = r.QueueFor, r.IsStateTemporary
	return badNode
}

// nodeForStart returns the settings of the node of [Start].
func (c *Config) nodeForStart() runner.Config {
	node := c.Node
	node.Logger = cmp.Or(node.Logger, observe.DefaultLogger())
	if c.envNode == nil {
		return program.Configure(program.Defaults(true), node)
	}
	program.WarnOfIgnored(node.Logger, usertext.Env, true)
	return program.Configure(*c.envNode, node)
}

// clean removes from the texts of c what a file or a variable has added to them.
func (c *Config) clean() {
	if usertext.Clean(c.secretAsGiven) != c.Secret { // The program has set it.
		c.secretAsGiven = c.Secret
	}
	for _, text := range []*string{&c.Listen, &c.Advertise, &c.Join, &c.Token, &c.Peers, &c.Database} {
		*text = cmp.Or(usertext.Clean(*text), *text) // A blank one is a mistake, and asks for no default.
	}
	c.Secret = usertext.Clean(c.Secret)
}

// isStateless reports whether c is that of a copy without state.
func (c *Config) isStateless() bool { return c.Secret != "" && c.Database != "" }

// portsDir returns the directory that keeps the ports, or "". A copy without state uses those from before its move, because
// its machines look for it there.
func (c *Config) portsDir() string {
	if _, err := os.Stat(filepath.Join(c.Dir, portsFile)); err != nil && c.isStateless() {
		return ""
	}
	return c.Dir
}

// check returns the first mistake in c.
func (c *Config) check(ctx context.Context) error {
	n := &c.Node
	if n.Join != "" {
		return errors.New("config has Node.Join, which $TANDEM_CLUSTER sets, too: use Join for a further server, or cluster.Start for a node without one")
	}
	for _, field := range []struct {
		name  string
		isSet bool
	}{
		{"Token", n.Token != ""},
		{"Keys", n.Keys != ""},
		{"Credentials", n.Credentials != ""},
		{"Peer", n.Peer != nil},
		{"Bus", n.Bus != nil},
		{"Control", n.Control != nil},
		{"StateDir", n.StateDir != ""},
		{"Realm", n.Realm != "" && n.Realm != identity.DefaultRealm},
	} {
		if field.isSet {
			return fmt.Errorf("config has Node.%s: leave it out, because the server connects its node", field.name)
		}
	}
	if c.Dir == "" && !c.isStateless() {
		return errors.New("config has no Dir: give a directory for the keys and the store, or both Secret and Database")
	}
	if c.dashboardURL != "" && c.dashboardURL != daemon.NoLinks {
		if _, err := weblink.Parse(c.dashboardURL); err != nil {
			return fmt.Errorf("$TANDEM_DASHBOARD_URL: %w", err)
		}
	}
	return checkNode(ctx, c.Node)
}

// checkNode tries cfg in memory. The real node starts only when its server counts for the majority, where a mistake would
// hold up the others.
func checkNode(ctx context.Context, cfg cluster.Config) error {
	cfg.Ring, cfg.Direct = "", cluster.DirectOff
	cfg.Logger = slog.New(slog.DiscardHandler)
	n, err := cluster.Start(context.WithoutCancel(ctx), cfg)
	if err != nil {
		return err
	}
	return n.Close()
}

// database returns the address in Database, or nil for the built-in store.
func (c *Config) database() (*postgres.Address, error) {
	if c.Database == "" {
		return nil, nil
	}
	address, err := postgres.ParseAddress(c.Database)
	if err != nil {
		return nil, fmt.Errorf("%w: Database: %w", cluster.ErrMisuse, err)
	}
	if info, err := os.Stat(c.databaseFile); err == nil && info.Mode().IsRegular() { // A pipe can be read only once.
		address.Reread = func() (string, error) { return usertext.ReadFile(c.databaseFile) }
	}
	return address, nil
}
