package saved

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file finds the registrar for a command that knows only a gateway.

// findTimeout is how long a gateway may take to say where its registrar is.
const findTimeout = 5 * time.Second

// needsRegistrar reports whether cmd asks a registrar, and cannot use a gateway instead.
func needsRegistrar(cmd *cobra.Command) bool {
	return cmd.Flags().Lookup("gateway") == nil && cmd.Flags().Lookup("registrar") != nil
}

// findRegistrar gives c, which was saved with the URL of a gateway, the registrar of that gateway.
func (c *choice) findRegistrar(cmd *cobra.Command) error {
	if _, isOfServer := keys.PinIn(c.Token); isOfServer {
		var bearer cli.Bearer
		lend(&c.Cluster, &bearer)
		if url, err := registrarOf(cmd.Context(), c.Gateway, &bearer); url != "" || err != nil {
			c.Registrars = []string{url}
			return err
		}
	}
	return cli.Errorf(cli.Usage, "give --registrar here, or to: tandem login", "the saved cluster %s has no registrar, which this command needs", c.name)
}

// followGateway makes the registrar of $TANDEM_GATEWAY the default of cmd, if nothing else says where to ask. That
// gateway is not a local cluster's. So keys without an address are for the registrar of this machine, and so is
// "registrar drain".
func followGateway(cmd *cobra.Command) error {
	gateway := usertext.Env(gatewayVar)
	drainsRegistrar := cmd.Name() == "drain" && cmd.Parent().Name() == "registrar"
	isForThisMachine := hasKeys(cmd) || drainsRegistrar
	hasRegistrar := isForThisMachine || cmd.Flags().Changed("registrar") || usertext.Env(asking.AddrVar) != ""
	if gateway == "" || hasRegistrar || !needsRegistrar(cmd) {
		return nil
	}
	url, err := registrarOf(cmd.Context(), gateway, cli.BearerOf(cmd))
	if url == "" {
		return err
	}
	return cli.SetDefault(cmd, "registrar", url)
}

// registrarOf returns the URL of the registrar that belongs to a gateway, or "" for the default one. The gateway of a
// plain node knows only the address of the dashboard, so a registrar on this machine comes before that.
func registrarOf(ctx context.Context, gateway string, bearer *cli.Bearer) (string, error) {
	ctx, stop := context.WithTimeout(ctx, findTimeout)
	defer stop()
	gw, err := client.New(gateway, "")
	if err != nil {
		return "", cli.Errorf(cli.Usage, "give $"+gatewayVar+" a URL, like https://tandem.example.com", "the address of the gateway: %w", err)
	}
	defer gw.Close()
	if err := bearer.Equip(gw); err != nil {
		return "", err
	}
	hasTLS := strings.HasPrefix(gateway, "https://")
	url, err := gw.Registrar(ctx)
	if url != "" && (err == nil || hasTLS) { // If the server is away, the command says so.
		return url, nil
	}
	dashboard := strings.TrimRight(string(gw.Links()), "/")
	exposesToken := gw.HasToken() && !isAsPrivate(dashboard, gateway)
	if dashboard == "" || exposesToken || hasLocalRegistrar(ctx) {
		return "", nil
	}
	return dashboard, nil
}

// isAsPrivate reports whether a token for gateway may also go to dashboard, which the user has not named. Without TLS,
// it goes only to a host that already gets it that way.
func isAsPrivate(dashboard, gateway string) bool {
	to, err := web.ParseBaseURL(dashboard)
	if err != nil {
		return false
	}
	named, err := web.ParseBaseURL(gateway)
	if err != nil {
		return false
	}
	return to.Scheme == "https" || named.Scheme == "http" && to.Hostname() == named.Hostname()
}

// hasLocalRegistrar reports whether the default address of registrars takes connections.
func hasLocalRegistrar(ctx context.Context) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(asking.DefaultAddr, "http://"))
	return err == nil && conn.Close() == nil
}
