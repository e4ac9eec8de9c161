package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/logging"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/program"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// Main is service.Main with an embedded server. It starts the server, calls setup with its node, runs until it is
// stopped, and never returns. service.HTTP, service.Go and service.Defer take the ctx of setup.
//
// Main prints the URL of the dashboard. At the first start of a new cluster, it also prints tokens for further copies,
// for machines and for an administrator, if its output is a terminal and cfg has no Secret. Otherwise it makes no
// token, and prints the command with which an administrator gets in.
//
// If cfg.Node.Join is set, Main embeds no server, and joins that cluster as service.Main does. So one image runs by itself
// and under the Helm chart. It refuses to do so if Dir has the state of a server, whose runs would be left behind.
func Main(cfg Config, setup func(ctx context.Context, node *cluster.Node) error) {
	program.Program{Node: cfg.Node, Setup: setup, RunNode: cfg.runMain, IsServer: cfg.Node.Join == ""}.Main()
}

// runMain runs the node of [Main], with or without a server.
func (c *Config) runMain(ctx context.Context, node runner.Config) error {
	if c.Node.Join == "" {
		c.clean()
		s := new(Server)
		return program.Explain(s.run(ctx, *c, node, func() error { return s.printBanner(ctx, os.Stdout, c) }))
	}
	if c.err != nil {
		return c.err
	}
	url := address.Hide(c.Node.Join)
	if dir := cmp.Or(c.Dir, c.Node.StateDir, defaultDir); hasServer(dir) {
		const hint = "unset $TANDEM_CLUSTER or Node.Join to run that server, or use another directory"
		return fmt.Errorf("%s has the state of a server, but the program is told to join %s without one: %s", dir, url, hint)
	}
	// Log: `server.Main` joins the cluster at `url` as a node, because `$TANDEM_CLUSTER` or `Node.Join` is set.
	node.Logger.Info("no server is embedded", slog.String("url", url))
	return program.RunMember(ctx, node)
}

// printBanner says where the server listens, and how others get in.
func (s *Server) printBanner(ctx context.Context, w io.Writer, c *Config) error {
	ledger, err := s.state.Ledger()
	if err != nil {
		return err
	}
	dir := usererr.Quote(c.Dir)
	if c.isStateless() {
		dir = "its database"
	}
	text := fmt.Sprintf("Tandem server %s, with its keys and history in %s.\n\n  dashboard  %s\n\n", s.self.Name, dir, s.URL())
	if len(ledger.Others(s.self.Name)) == 1 && !c.isStateless() && c.Peers == "" {
		text += "The cluster has two servers, and needs both until a third has joined.\n\n"
	}
	tokens := fmt.Sprintf(`These print the commands that add a server, that add a machine, and that log in an administrator:

  tandem token server --state-dir %[1]s
  tandem token join --state-dir %[1]s
  tandem token login admin --scope admin --state-dir %[1]s

`, dir)
	if c.Secret != "" {
		tokens = fmt.Sprintf("To log in, with the secret in $TANDEM_SECRET:\n\n  tandem login %s\n\n", usererr.Quote(s.URL()))
	} else if len(ledger.Tokens) == 0 && logging.MayShowSecrets(w) {
		if tokens, err = s.firstTokens(context.WithoutCancel(ctx)); err != nil { // A signal must not leave some unprinted.
			return err
		}
	}
	_, err = io.WriteString(w, text+tokens)
	return err
}

// firstTokens makes the tokens of a new cluster, and returns the text that says how to use them.
func (s *Server) firstTokens(ctx context.Context) (string, error) {
	server, serverErr := s.ServerToken(ctx)
	join, joinErr := s.JoinToken(ctx)
	admin, adminErr := s.makeToken(ctx, httpapi.TokenRequest{Kind: enroll.Login, Name: "admin", Scopes: []keys.Scope{keys.Admin}})
	return fmt.Sprintf(`For three servers, start two more copies within an hour, with:

  TANDEM_JOIN=%[1]s TANDEM_JOIN_TOKEN=%[2]s

On each further machine that shall run work, within a day:

  tandem join %[1]s --token %[3]s

On your own machine:

  tandem login %[1]s --token %[4]s

`, usererr.Quote(s.URL()), server, join, admin), errors.Join(serverErr, joinErr, adminErr)
}
