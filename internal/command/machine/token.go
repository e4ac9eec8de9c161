package machine

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/registrar"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	joinTokenLife = 24 * time.Hour
	// systemState is the state directory of the server under systemd.
	systemState = membership.SystemServerDir
)

func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Make, list and revoke the tokens of a server's cluster",
		Long: `Make, list and revoke tokens. On the machine of a server, as its user or as root, these
commands change its state directory, and tell the other servers. Elsewhere, or with
--use or --registrar, they ask a server, and need a login with the scope admin.`,
	}
	join := &cobra.Command{Use: "join", Short: "Print the command that adds a machine", Args: cli.Args()}
	server := &cobra.Command{Use: "server", Short: "Print the command that adds a server, which gets all keys", Args: cli.Args()}
	login := &cobra.Command{
		Use:   "login NAME",
		Short: "Print the command with which a person or program logs in",
		Long: `Make a token for a person or program. All that it starts belongs to NAME.

  observe  see actors, nodes, everyone's work, events and metrics
  tools    use the tools at /mcp, and nothing else
  call     run endpoints and tools; list and cancel one's own work
  cancel   cancel actors and everyone's work
  admin    everything`,
		Example: `  tandem token login alice
  tandem token login prometheus --scope observe -o name > prometheus.token`,
		Args: cli.Args("NAME"),
	}
	cmd.AddCommand(minting(join, enroll.Join, "24h"), minting(server, enroll.JoinServer, "1h"), minting(login, enroll.Login, never), listCommand(), revokeCommand())
	return cmd
}

// never is the value of --expires for a token without an expiry.
const never = "never"

// minting makes cmd print a new token of that kind. life is the default of --expires.
func minting(cmd *cobra.Command, kind enroll.Kind, life string) *cobra.Command {
	source := addTokenSource(cmd)
	expires := cmd.Flags().String("expires", life, "when the token expires: after a duration like 30d or 12h, at a date like 2027-01-31, in UTC, or never")
	var scopes []string
	if kind == enroll.Login {
		cmd.Flags().StringSliceVar(&scopes, "scope", []string{string(keys.Call), string(keys.Observe)}, "what the token allows: observe, tools, call, cancel, admin")
	}
	var ephemeral ephemeralFlags
	if kind == enroll.Join {
		ephemeral.add(cmd, "each machine of this token")
	}
	out := cli.AddOutput(cmd)
	var t httpapi.TokenRequest
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		removeAfter, err := ephemeral.removeAfter(cmd)
		if err != nil {
			return err
		}
		t, err = describeToken(kind, args, scopes, *expires)
		if removeAfter > 0 {
			t.RemoveAfter = removeAfter.String()
		}
		return err
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		made, err := useTokens(cmd, source, func(ctx context.Context, at tokenStore) (httpapi.NewToken, error) { return at.MakeToken(ctx, t) })
		if err != nil {
			return err
		}
		if made.Untold != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s\n", made.Untold)
		}
		addr := made.Server
		if kind != enroll.JoinServer { // Servers reach each other without a proxy.
			addr = source.address(addr)
		}
		return out.Print(cmd.OutOrStdout(), newToken{cli.API, made.Token, made.Text, commandAt(kind, addr, made.Text)})
	}
	source.fallBack(cmd)
	return cmd
}

// describeToken returns the token that the arguments and flags ask for, or a usage error.
func describeToken(kind enroll.Kind, args, scopes []string, expires string) (t httpapi.TokenRequest, err error) {
	t.Kind = kind
	if expires != never {
		if t.Expires, err = registrar.ParseExpiry(expires, time.Now()); err != nil {
			return t, cli.Errorf(cli.Usage, "give a duration like 30d or 12h, a date like 2027-01-31, or never", "--expires %.40q: %w", expires, err)
		}
	}
	if kind != enroll.Login {
		return t, nil
	}
	t.Name = args[0]
	if _, err := keys.NewSecret(t.Name); err != nil {
		return t, cli.Errorf(cli.Usage, "give a short name, like alice", "%w", err)
	}
	for _, word := range scopes {
		t.Scopes = append(t.Scopes, keys.Scope(strings.ToLower(strings.TrimSpace(word))))
	}
	if len(scopes) == 0 || slices.ContainsFunc(t.Scopes, func(s keys.Scope) bool { return !slices.Contains(keys.Scopes, s) }) {
		return t, cli.Errorf(cli.Usage, "give some of observe, tools, call, cancel and admin", "--scope %.64q: no such scope", strings.Join(scopes, ","))
	}
	return t, nil
}

func revokeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke ID|NAME|TOKEN",
		Short: "Revoke a token, or all login tokens of a name",
		Long: `Revoke the token with that id or text, or all login tokens of that name.

Machines that have joined with a token stay in the cluster, until "tandem machines remove".
Runs that a token has started go on; "tandem cancel --by NAME" ends them.`,
		Args: cli.Args("ID"),
	}
	source := addTokenSource(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		which := httpapi.Revocation{Token: usertext.Clean(args[0])}
		revoked, err := useTokens(cmd, source, func(ctx context.Context, at tokenStore) (httpapi.Tokens, error) { return at.RevokeTokens(ctx, which) })
		switch {
		case err != nil:
			return err
		case len(revoked.Tokens) == 0: // The argument is not quoted, because it may be a token.
			return cli.Errorf(cli.NotFound, "see the ids with: tandem token list", "no token has that id, name or text")
		case revoked.Untold != "":
			return cli.Errorf(cli.Unreachable, "that server hears of it once the two can talk; or run this command there, too", "revoked on this server, but %s", revoked.Untold)
		}
		for _, t := range revoked.Tokens {
			fmt.Fprintf(cmd.OutOrStdout(), "revoked the %s token %s\n", t.Kind, strings.TrimSpace(t.ID+" "+t.Name))
		}
		return nil
	}
	source.fallBack(cmd)
	return cmd
}

func listCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the tokens, without their secrets", Args: cli.Args()}
	source := addTokenSource(cmd)
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := useTokens(cmd, source, func(ctx context.Context, at tokenStore) (httpapi.Tokens, error) { return at.Tokens(ctx) })
		if err != nil {
			return err
		}
		return out.Print(cmd.OutOrStdout(), tokenList{cli.API, list.Tokens})
	}
	source.fallBack(cmd)
	return cmd
}

// A newToken is the output of the commands that make a token.
type newToken struct {
	API string `json:"api"`
	httpapi.Token
	Text    string `json:"token"`
	Command string `json:"command"`
}

// Table has the command that uses the token.
func (t newToken) Table() cli.Table { return cli.Table{Text: []string{t.Command}} }

// Names returns the token alone.
func (t newToken) Names() iter.Seq[string] { return cli.One(t.Text) }

// A tokenList is the output of the command list.
type tokenList struct {
	API    string          `json:"api"`
	Tokens []httpapi.Token `json:"tokens"`
}

// Table has a line for each token.
func (l tokenList) Table() cli.Table {
	table := cli.Table{Header: []string{"ID", "KIND", "NAME", "SCOPES", "STATE", "EXPIRES"}}
	for _, t := range l.Tokens {
		expires := never
		if !t.Expires.IsZero() {
			expires = t.Expires.Format(time.RFC3339)
		}
		scopes := strings.ReplaceAll(strings.Trim(fmt.Sprint(t.Scopes), "[]"), " ", ",")
		kind := string(t.Kind)
		if t.RemoveAfter != "" {
			kind += ",ephemeral"
		}
		table.Rows = append(table.Rows, []string{t.ID, kind, cmp.Or(t.Name, "-"), cmp.Or(scopes, "-"), t.State, expires})
	}
	return table
}

// Names returns the ids.
func (l tokenList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, t := range l.Tokens {
			if !yield(t.ID) {
				return
			}
		}
	}
}
