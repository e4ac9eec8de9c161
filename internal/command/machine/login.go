package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// checkTimeout is how long a gateway may take to accept a login.
const checkTimeout = 15 * time.Second

// A login holds the flags of login.
type login struct {
	flags      *tokenFlags
	name, ca   string
	registrars []string
	secretFlag *secretFlag

	secret  secret.Set // It is empty unless the login is by the secret.
	movedTo string     // If the token is that of an earlier login, the only address that may get it.
}

func loginCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "login SERVER",
		Short: "Save a cluster and your token, so that commands and clients use them",
		Long: `Check a token with a cluster, save both in a file that only you can read, and make that
cluster the current one.

SERVER is HOST, HOST:PORT or https://HOST of "tandem server", and the token is from "tandem
token login". Such a token also proves that the server is the right one. A proxy in front
of the server needs a certificate that this machine trusts, and its URL may have a path.

If the servers have a secret, that replaces the token. With $TANDEM_SECRET or --secret-file,
you get a new token for "admin", which is valid for 30 days. The secret is neither
sent nor saved.

If the servers of your current login have a new address, you need no token.

For any other cluster, SERVER is the URL of a gateway, and the token one of its keys.`,
		Example: `  tandem login a.example --token admin~…
  tandem login a.example --secret-file tandem.secret
  tandem login https://tandem.example.com --token-file alice.token --name production`,
		Args: cli.Args("SERVER"),
	}
	l := &login{flags: addToken(cmd, loginTokenVar), secretFlag: addSecret(cmd)}
	cmd.Flags().StringVar(&l.name, "name", "", "name for the saved cluster (default: its address)")
	cmd.Flags().StringVar(&l.ca, "ca", "", "with the URL of a gateway: `file` with the certificate of its authority (default: those of the system)")
	cmd.Flags().StringSliceVar(&l.registrars, "registrar", nil, "with the URL of a gateway: URLs of its registrars, for the commands that ask one")
	cmd.RunE = l.run
	return cmd
}

func (l *login) run(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("name") {
		if err := saved.CheckName(l.name); err != nil {
			return err
		}
	}
	token, err := l.flags.read(cmd)
	if err != nil {
		return err
	}
	if l.secret, err = l.readSecret(args[0], token); err != nil {
		return err
	}
	if addrs, err := enroll.ParseAddresses(args[0]); err == nil && token == "" && len(l.secret) == 0 {
		token, l.movedTo = l.savedTokenFor(cmd.Context(), addrs)
	}
	find, check := l.byToken, checkGateway
	if len(l.secret) > 0 {
		find, check = l.bySecret, awaitGateway
	}
	name, c, err := find(cmd.Context(), args[0], token)
	if err == nil {
		err = check(cmd.Context(), c)
	}
	if err != nil {
		return err
	}
	if u, _ := web.ParseBaseURL(c.Gateway); token != "" && u.Scheme == "http" && !address.IsLoopback(u.Host) { // The check has used it.
		fmt.Fprintln(cmd.ErrOrStderr(), "note: without https, the token crosses the network in plain text")
	}
	name = cmp.Or(l.name, name)
	if err := saved.CheckName(name); err != nil {
		return err
	}
	if err := saved.Save(name, c); err != nil {
		return err
	}
	saved.PrintCurrent(cmd, name)
	return nil
}

// byToken returns a name for the cluster at text, and how to reach it.
func (l *login) byToken(ctx context.Context, text, token string) (name string, c logins.Cluster, err error) {
	const hintGateway = "a gateway needs its whole URL, like https://tandem.example.com"
	// Without --ca, only the token can verify a server. A URL with a path may lead to any gateway; commands find out
	// whether that has a registrar.
	_, rest, isURL := strings.Cut(strings.TrimRight(text, "/"), "://")
	_, hasPin := enroll.PinIn(token)
	hasGatewayFlags := l.ca != "" || len(l.registrars) > 0
	isGatewayURL := strings.Contains(rest, "/") || strings.HasPrefix(text, "http://")
	mayBeServer := hasPin && !hasGatewayFlags && !isGatewayURL
	if isURL && !mayBeServer {
		return l.atGateway(text, token)
	}
	addrs, err := enroll.ParseServer(text)
	switch {
	case err != nil:
		return "", c, err
	case hasGatewayFlags:
		return "", c, cli.Errorf(cli.Usage, hintGateway, "a server needs neither --ca nor --registrar")
	case ctx.Err() != nil: // It may have ended the search for a saved token.
		return "", c, context.Cause(ctx)
	case token == "":
		return "", c, cli.Errorf(cli.Usage, enroll.TokenHint(enroll.Login)+"; "+hintGateway, "missing --token")
	}
	pin, err := enroll.RequirePin(token, enroll.Login)
	if err != nil {
		return "", c, cli.WithHint(err, hintGateway)
	}
	if l.movedTo != "" {
		addrs = []string{l.movedTo}
	}
	server, err := enroll.Choose(ctx, loginClients(addrs, pin))
	if err == nil {
		_, err = server.AwaitInfo(ctx)
	}
	// The tokens of one's own keys have a pin, too. Only a server describes its cluster to a client without a token.
	if isURL && errors.Is(err, enroll.ErrNoEnrolling) {
		return l.atGateway(text, token)
	}
	if err != nil {
		return "", c, enroll.Explain(err, enroll.Login)
	}
	grant, err := server.Enroll(ctx, enroll.Login, token)
	if err != nil {
		return "", c, enroll.Explain(err, enroll.Login)
	}
	return nameAt(server.Addr, &grant.Info), reachedAt(server.Addr, &grant.Info, token), nil
}

// nameAt returns a name for the cluster whose server at addr has sent info.
func nameAt(addr string, info *enroll.Info) string {
	if proxy, _, hasPath := strings.Cut(addr, "/"); hasPath { // As for its URL.
		return strings.TrimSuffix(proxy, ":443")
	}
	return addressOf(info.Servers[0])
}

// loginClients returns a client for each of addrs. Commands take the proxy of $HTTPS_PROXY if there is one, so the login
// must work in that way.
func loginClients(addrs []string, pin enroll.Pin) (all []enroll.Client) {
	for _, addr := range addrs {
		c := enroll.ClientAt(addr, pin)
		c.Proxy = http.ProxyFromEnvironment
		all = append(all, c)
	}
	return all
}

// reachedAt returns what to save for the cluster of the server that has sent info. addr replaces the advertised address
// of each part that its port serves, because it may be the only way there, as behind a proxy.
func reachedAt(addr string, info *enroll.Info, token string) logins.Cluster {
	c, url := savedCluster(info.Servers, token, info.Authority), "https://"+addr
	c.Stamp = info.Stamp
	if info.IsFronted { // The system's authorities do not vouch for the servers themselves.
		c = logins.Cluster{Gateway: c.Gateway, Registrars: []string{url}, Token: token}
	}
	switch info.Port {
	case enroll.PortAll:
		c.Gateway, c.Registrars[0] = url+enroll.PathGateway, url
		for i := range c.Gateways {
			if info.Servers[i+1].HasOnePort {
				c.Gateways[i] = c.Registrars[i+1] + enroll.PathGateway
			}
		}
	case enroll.PortAPI:
		c.Registrars[0] = url
	case enroll.PortGateway:
		c.Gateway = url
		c.Registrars = slices.DeleteFunc(c.Registrars, func(other string) bool { return other == url })
	}
	return c
}

// savedCluster returns the cluster with the gateways and the registrars of servers. Clients try the first one first.
func savedCluster(servers []enroll.Server, token, authority string) logins.Cluster {
	c := logins.Cluster{Token: token, CA: authority, AnyName: authority != ""}
	var gateways []string
	for _, s := range servers {
		gateways = append(gateways, "https://"+s.At(s.Gateway))
		c.Registrars = append(c.Registrars, "https://"+s.At(s.API))
	}
	c.Gateway, c.Gateways = gateways[0], gateways[1:]
	return c
}

// atGateway returns the cluster to save, and a name for it, given the URL of its gateway.
func (l *login) atGateway(url, token string) (name string, c logins.Cluster, err error) {
	c = logins.Cluster{Gateway: strings.TrimRight(url, "/"), Registrars: l.registrars, Token: token}
	for _, text := range append([]string{url}, l.registrars...) {
		base, err := web.ParseBaseURL(text)
		if err != nil || base.User != nil {
			return "", c, cli.Errorf(cli.Usage, "give a URL without a password, like https://tandem.example.com", "%s cannot be saved", address.Hide(text))
		}
		name = cmp.Or(name, base.Host)
	}
	if l.ca != "" {
		text, err := os.ReadFile(l.ca)
		if err != nil {
			return "", c, cli.Errorf(cli.Usage, "give the file ca.crt from the cluster's keys", "--ca: %w", err)
		}
		c.CA = usertext.Decode(text)
	}
	return name, c, nil
}

// checkGateway returns an error unless the gateway of c accepts its token.
func checkGateway(ctx context.Context, c logins.Cluster) error {
	ctx, stop := context.WithTimeout(ctx, checkTimeout)
	defer stop()
	gw, err := client.New(c.Gateway, "")
	if err != nil {
		return err
	}
	defer gw.Close()
	var bearer cli.Bearer
	bearer.FallBack(c.Token, c.CA)
	bearer.AcceptAnyName(c.AnyName)
	if err := bearer.Equip(gw); err != nil {
		return err
	}
	err = gw.Check(ctx)
	switch p, isProblem := errors.AsType[*web.Problem](err); {
	case err == nil:
		return nil
	case isProblem && p.Status == http.StatusUnauthorized:
		return cli.Errorf(cli.Permission, "give --token or --token-file a token of that cluster", "gateway %s: %w", c.Gateway, err)
	case errors.Is(err, client.ErrNoGateway):
		return cli.Errorf(cli.Failed, "give the URL of a node with --http, by default at port 8080; or that of a server with /gateway at its end", "%s: %w", c.Gateway, err)
	case usererr.AboutKeys(err) != nil:
		return cli.Errorf(cli.Unreachable, "give --ca the certificate of its authority, and a URL with a name that its own certificate has", "%w", err)
	case errors.As(err, new(*client.ConnectionError)):
		return cli.Errorf(cli.Unreachable, "check that the gateway runs, and that its firewall opens this port", "%w", err)
	}
	return remote.ExplainGateway(err)
}
