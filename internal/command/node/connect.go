package node

import (
	"context"
	"sync"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

const (
	clusterVar = "TANDEM_CLUSTER"
	gatewayVar = "TANDEM_GATEWAY"
)

// connectHelp returns the end of the help of each command that has a connection. Tandem finds its cluster by itself.
func connectHelp() string {
	return cli.IfTandem("", `

The command joins the cluster (--nats, $TANDEM_CLUSTER), or goes through a gateway
(--gateway, $TANDEM_GATEWAY), for which a token is enough. A flag overrides a variable.
If both variables are set, it joins.`)
}

// A connection holds the flags by which a command finds its cluster: as a member, or through a gateway.
type connection struct {
	*member
	gateway string
	bearer  *cli.Bearer

	isExpected bool                // A gateway that does not answer is taken to be away, even if it has never answered.
	findLinks  func() weblink.Base // See [connection.links].

	firstJob *remote.Job // What the command will run first, if that is known.
}

// addConnection gives cmd these flags, adds their rule to its help, and completes its arguments.
func addConnection(cmd *cobra.Command) *connection {
	c := &connection{member: addMember(cmd)}
	c.addAs(cmd)
	c.bearer = cli.AddTokenFile(cmd, &c.Keys)
	c.addGateway(cmd)
	cmd.Long += connectHelp()
	cmd.ValidArgsFunction = c.complete
	return c
}

func (c *connection) addGateway(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.gateway, "gateway", usertext.Env(gatewayVar), "use the gateway at this `URL`, in the name that your token proves; also $"+gatewayVar+" (default: none)")
	cli.HideLogin(cmd, "gateway")
}

// usesGateway reports whether the command goes through a gateway. If both variables are set, it joins. A token's
// flag then chooses the gateway, because only gateways check tokens.
func (c *connection) usesGateway(cmd *cobra.Command) (bool, error) {
	switch given := cmd.Flags().Changed; {
	case given("gateway"):
		return true, nil
	case given("token-file") && (given("nats") || c.gateway == ""):
		return false, cli.Errorf(cli.Usage, "add --gateway URL", "--token-file: only gateways check tokens")
	case given("token-file"):
		return true, nil
	default:
		return !given("nats") && usertext.Env(clusterVar) == "" && c.gateway != "", nil
	}
}

// address returns a text that tells this cluster from others, without a password.
func (c *connection) address(cmd *cobra.Command) string {
	if uses, _ := c.usesGateway(cmd); uses { // withCluster reports the error.
		return address.Hide(c.gateway)
	}
	return address.Hide(c.URL) + " " + c.Realm
}

// client returns a client of the gateway. The caller must close it.
func (c *connection) client() (*client.Client, error) {
	gw, err := client.New(c.gateway, c.Name)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "give the URL of a node with --http, like http://127.0.0.1:8080", "--gateway: %w", err)
	}
	if c.isExpected || c.bearer.IsSaved() {
		gw.Expect()
	}
	return gw, c.bearer.Equip(gw)
}

// prepare does what needs no cluster, while the command waits for the answers to its join.
func (c *connection) prepare(joining remote.Joining) {
	// With its gateway, even the shortest command would fill the smallest heap, and take a fifth longer for a collection.
	memlimit.AllowHeadroomLazily()
	if c.firstJob != nil {
		joining.Prepare(c.firstJob)
	}
}

// withCluster connects to the cluster, calls f, and leaves again. service names the command in telemetry.
func (c *connection) withCluster(cmd *cobra.Command, service string, f func(ctx context.Context, to remote.Cluster) error) error {
	usesGateway, err := c.usesGateway(cmd)
	if err == nil {
		err = usererr.CheckNames("--as", c.Name, c.Realm)
	}
	if err != nil {
		return err
	}
	if !usesGateway {
		joining := remote.NewJoining()
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { c.prepare(joining) })
		return c.withNode(cmd, service, func(ctx context.Context, n *cluster.Node) error {
			registrars := queue.ClientOf(n.Internal(door.Key{}).Journal())
			finder := weblink.Watch(registrars.Bus, registrars.Realm)
			defer finder.Close()
			c.findLinks = func() weblink.Base { return finder.Address().Base }
			return f(remote.WithTrace(ctx), joining.Joined(n))
		})
	}
	gw, err := c.client()
	if err != nil {
		return err
	}
	defer gw.Close()
	defer catchBrokenPipe()()
	c.findLinks = gw.Links
	return f(remote.WithTrace(cmd.Context()), remote.Through(gw))
}
