package saved

import (
	"cmp"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const (
	useFlag    = "use"
	useVar     = "TANDEM_USE"
	clusterVar = "TANDEM_CLUSTER"
	gatewayVar = "TANDEM_GATEWAY"
	keysVar    = "TANDEM_KEYS"
)

// Each of these names a cluster. If one does, nothing saved is used, because it might be another cluster. The exception
// is a local cluster that has the same addresses; see [useNamedLocal].
var (
	clusterFlags = []string{"nats", "gateway", "registrar"}
	clusterVars  = []string{clusterVar, gatewayVar, "REGISTRAR_ADDR"}
)

// A choice is the cluster that a command falls back to.
type choice struct {
	name  string
	isJob bool // It is the gateway for the job that runs the command.
	// isPlain says that the program has no logins, so that its errors must not mention them.
	isPlain bool
	// needsGateway says that the command has a token, but may not use the keys of the local cluster.
	needsGateway bool
	logins.Local
}

// AddFallback makes the commands below root that ask a cluster fall back to the local or a saved one.
func AddFallback(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		AddFallback(cmd)
		if cli.BearerOf(cmd) != nil {
			cmd.Flags().String(useFlag, "", "`NAME` of a saved cluster; also $"+useVar+" (default: the local cluster while it runs, else the current one)")
			_ = cmd.RegisterFlagCompletionFunc(useFlag, completeNames) // It fails only if there is no such flag.
			wrap(cmd, chooseFor)
		}
	}
}

// AddLocalFallback makes cmd, which has the settings of a node, fall back to the local cluster.
func AddLocalFallback(cmd *cobra.Command) {
	wrap(cmd, func(cmd *cobra.Command) (c choice, err error) {
		if isNamed(cmd) {
			_, err := useNamedLocal(cmd)
			return c, err
		}
		l, ok, err := logins.RunningLocal()
		if ok && !mayNameOther(cmd, l) {
			c = choice{name: logins.LocalName, Local: l}
		}
		return c, err
	})
}

// wrap makes cmd and its completion use the cluster that choose returns, if that has a name.
func wrap(cmd *cobra.Command, choose func(*cobra.Command) (choice, error)) {
	prepare := func(cmd *cobra.Command) (choice, error) {
		c, err := choose(cmd)
		if err == nil && c.name != "" {
			err = c.apply(cmd)
		}
		return c, err
	}
	run, complete := cmd.RunE, cmd.ValidArgsFunction
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Name() == "check" { // It asks each saved server, and would fail for one that was removed.
			renewNow(cmd, choose)
		}
		c, err := prepare(cmd)
		if err != nil {
			return err
		}
		err = run(cmd, args)
		c.rememberGateway(cli.BearerOf(cmd))
		changesList := err == nil && cmd.HasParent() && cmd.Parent().Name() == "servers"
		isChanged := cli.BearerOf(cmd).HaveServersChanged() || changesList
		if isChanged {
			c.AskedAt = time.Time{}
		}
		// If all saved registrars are gone, the gateway that the user has named may still know the new ones.
		if err == nil || isChanged || errors.As(err, new(*httpapi.UnreachableError)) {
			c.learnGateways(cmd.Context())
		}
		if err != nil {
			return c.mention(cmd, err)
		}
		return nil
	}
	if complete == nil {
		return
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if _, err := prepare(cmd); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, typed)
	}
}

// renewNow saves the servers that the cluster of cmd has now, however recently a command has asked for them.
func renewNow(cmd *cobra.Command, choose func(*cobra.Command) (choice, error)) {
	if c, err := choose(cmd); err == nil && c.AnyName { // The command itself reports the error.
		c.AskedAt = time.Time{}
		c.learnGateways(cmd.Context())
	}
}

// NamesOther reports whether a variable or the current login may name another cluster than that with the authority in PEM.
func NamesOther(authority string) bool {
	all, err := logins.Load()
	if err != nil || len(AddressVars()) > 0 {
		return err == nil
	}
	c, err := all.Find(cmp.Or(usertext.Env(useVar), all.Current))
	return err == nil && c.CA != authority
}

// isNamed reports whether a flag of cmd or a variable names a cluster.
func isNamed(cmd *cobra.Command) bool {
	return slices.ContainsFunc(clusterFlags, cmd.Flags().Changed) || len(AddressVars()) > 0
}

// chooseFor returns the cluster to which cmd falls back. It has no name if there is none.
func chooseFor(cmd *cobra.Command) (c choice, err error) {
	flags := cmd.Flags()
	name, _ := flags.GetString(useFlag) // AddFallback has made the flag.
	switch i := slices.IndexFunc(clusterFlags, flags.Changed); {
	case flags.Changed(useFlag) && i >= 0:
		return c, cli.Errorf(cli.Usage, "leave out one of them", "both --%s and --%s", useFlag, clusterFlags[i])
	case flags.Changed(useFlag) && name == "":
		return c, cli.Errorf(cli.Usage, "see the names with: tandem clusters", "--%s: empty", useFlag)
	case flags.Changed(useFlag) && name != jobName && os.Getenv(grant.EnvNoUse) != "":
		return c, cli.Errorf(cli.Permission, hintCalls, "--%s: the caller of a job cannot choose a login of this machine", useFlag)
	case flags.Changed(useFlag):
		if err := dropVariables(cmd); err != nil {
			return c, err
		}
		return choose(name)
	case prefersJob(cmd):
		return choose(jobName)
	case isNamed(cmd):
		if ok, err := useNamedLocal(cmd); ok {
			return c, err
		}
		return c, followGateway(cmd)
	}
	name = usertext.Env(useVar)
	c, err = choose(name)
	switch {
	case name != "":
		return c, err
	case hasKeys(cmd) && c.name != logins.LocalName: // Keys are for a cluster on this machine, unless the user names another.
		return choice{}, nil
	case err == nil && hasNoLogin():
		return c.withoutLogin(cmd)
	}
	return c, err
}

// hasKeys reports whether a flag of cmd or a variable names a directory of keys.
func hasKeys(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("keys") || usertext.Env(keysVar) != ""
}

// dropVariables removes the variables that name a cluster, because --use stands before them. If one was set, a token in a
// variable belongs to that cluster, and goes, too.
func dropVariables(cmd *cobra.Command) (err error) {
	if !isNamed(cmd) {
		return nil
	}
	for _, variable := range append([]string{"TANDEM_TOKEN"}, clusterVars...) {
		err = errors.Join(err, os.Unsetenv(variable))
	}
	return errors.Join(err, cli.SetDefault(cmd, "token-file", ""))
}

// choose returns the cluster with that name. Without a name, it is the local one, else the current one, else none.
func choose(name string) (c choice, err error) {
	if name == jobName && os.Getenv(grant.EnvGateway) != "" {
		return chooseJob()
	}
	if name == "" || name == logins.LocalName {
		switch l, ok, err := logins.RunningLocal(); {
		case ok || err != nil:
			return choice{name: logins.LocalName, Local: l}, err
		case name == logins.LocalName:
			return c, cli.Errorf(cli.Unreachable, "start one with: tandem local", "no local cluster runs")
		}
	}
	all, err := logins.Load()
	if name == "" {
		name = all.Current
	}
	if err != nil || name == "" {
		return c, err
	}
	c.name = name
	c.Cluster, err = all.Find(name)
	switch {
	case err == nil:
		return c, c.Check(name)
	case name == jobName:
		return c, cli.Errorf(cli.NotFound, hintCalls, "there is no cluster %q, because no pool with the setting calls has started this process", name)
	}
	return c, err
}

// apply makes c the default of the flags of cmd. Commands join a local cluster, unless they have a token's flag.
func (c *choice) apply(cmd *cobra.Command) error {
	if c.isJob {
		return c.applyJob(cmd)
	}
	flags := cmd.Flags()
	if needsRegistrar(cmd) && len(c.Registrars) == 0 {
		if err := c.findRegistrar(cmd); err != nil {
			return err
		}
	}
	defaults := map[string][]string{"gateway": {c.Gateway}, "registrar": c.Registrars}
	if len(c.Registrars) == 0 { // The token must not go to the default address.
		defaults["registrar"] = []string{""}
	}
	defaults["keys"] = []string{""} // Those in the variable have the token of another cluster.
	if c.name == logins.LocalName {
		defaults["nats"] = []string{c.NATS}
		defaults["realm"] = []string{c.Realm}
		if !flags.Changed("token-file") && !c.needsGateway {
			defaults["gateway"] = []string{""}
		}
		defaults["keys"] = []string{cmp.Or(c.Keys, usertext.Env(keysVar))}
	}
	for flag, values := range defaults {
		if err := cli.SetDefault(cmd, flag, values...); err != nil {
			return err
		}
	}
	if bearer := cli.BearerOf(cmd); bearer != nil {
		lend(&c.Cluster, bearer)
	}
	return nil
}

// mention adds to err which cluster cmd has used.
func (c *choice) mention(cmd *cobra.Command, err error) error {
	switch nats := cmd.Flags().Lookup("nats"); {
	case cli.CodeOf(err) == cli.Usage:
		return err
	case c.isJob, c.isPlain:
		return err
	case c.name == "":
		return hintAtMissingCluster(cmd, err)
	case c.name == logins.LocalName && nats != nil && nats.Value.String() != c.NATS: // A settings file has named another.
		return err
	case c.name == logins.LocalName:
		return cli.WithHint(err, "this was the local cluster")
	case cli.CodeOf(err) == cli.Permission && !errors.As(err, new(*keys.Error)): // No login mends a file of the user.
		return cli.Errorf(cli.Permission, "this was the saved cluster "+c.name+"; give it another token with: tandem login", "%w", err)
	case cli.CodeOf(err) == cli.Unreachable && c.AnyName && hasFoundNoServer(err): // With AnyName, it is a cluster of servers.
		return cli.WithHint(err, "this was the saved cluster "+c.name+"; see all with: tandem clusters; if its servers have moved: tandem login SERVER; "+
			"if all are lost, on a new one: tandem restore FILE --state-dir DIR")
	case cli.CodeOf(err) == cli.Unreachable && !hasAnswer(err):
		return cli.WithHint(err, "this was the saved cluster "+c.name+"; see all with: tandem clusters")
	}
	return cli.WithHint(err, "this was the saved cluster "+c.name)
}

// hasFoundNoServer reports whether err says that nothing has answered at the addresses of the cluster. A server with
// another certificate, a proxy, or a connection that breaks later does not count.
func hasFoundNoServer(err error) bool {
	if !errors.As(err, new(net.Error)) || usererr.AboutKeys(err) != nil {
		return false
	}
	if lost, ok := errors.AsType[*client.ConnectionError](err); ok {
		return !lost.MayHaveArrived
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" && errors.As(err, new(*httpapi.UnreachableError))
}

// hasAnswer reports whether err is the answer of a gateway, or is about one node of a cluster that answers.
func hasAnswer(err error) bool {
	return errors.As(err, new(*web.Problem)) || errors.As(err, new(*runs.SilentError))
}

// hintAtMissingCluster adds to err how to get a cluster, if cmd has reached none and the user has named none.
func hintAtMissingCluster(cmd *cobra.Command, err error) error {
	if cli.CodeOf(err) != cli.Unreachable || cli.BearerOf(cmd) == nil || isNamed(cmd) {
		return err
	}
	if hasAnswer(err) {
		return err
	}
	if hasNoLogin() {
		return cli.Errorf(cli.Unreachable, hintCalls, "%w", err)
	}
	const hint = "no cluster is named or saved; start one with: tandem local; or save one with: tandem login; " +
		"for a login token, run on a server: tandem token login NAME"
	return cli.Errorf(cli.Unreachable, hint, "%w", err)
}
