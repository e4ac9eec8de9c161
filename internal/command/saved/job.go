package saved

import (
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// jobName names the gateway for jobs, in the processes of a pool with the setting calls.
const jobName = "job"

// hintCalls tells the author of a job how it can reach a cluster.
const hintCalls = "name the actors that the job calls in the setting calls of its pool, or give the pool a TANDEM_TOKEN in env"

// hasNoLogin reports whether this process belongs to a pool whose settings name no saved cluster.
func hasNoLogin() bool { return os.Getenv(grant.EnvNoLogin) != "" }

// withoutLogin returns c for a job, which may use the address and the authority of a login, but not its rights. A local
// cluster without keys has no logins.
func (c *choice) withoutLogin(cmd *cobra.Command) (choice, error) {
	if c.name == "" || c.name == logins.LocalName && c.Keys == "" {
		return *c, nil
	}
	hasToken := cmd.Flags().Changed("token-file") || os.Getenv("TANDEM_TOKEN") != "" || usertext.Env("TANDEM_TOKEN_FILE") != ""
	if !hasToken && !hasKeys(cmd) {
		return choice{}, cli.Errorf(cli.Permission, hintCalls, "a job does not act with a login that is saved on its machine")
	}
	bare := *c
	bare.Token, bare.Keys = "", ""
	bare.needsGateway = !hasKeys(cmd)
	return bare, nil
}

// prefersJob reports whether cmd runs in a pool with the setting calls, and has not been given another gateway or token.
// Variables that name a cluster to join or a registrar do not count, because a job inherits those of its node.
func prefersJob(cmd *cobra.Command) bool {
	isSet := func(variable string) bool { return os.Getenv(variable) != "" } // Even a blank token declines the rights of the job.
	flags := cmd.Flags()
	switch {
	case !isSet(grant.EnvGateway) || slices.ContainsFunc(clusterFlags, flags.Changed):
		return false
	case usertext.Env(useVar) == jobName:
		return true
	}
	hasCredentialFlag := flags.Changed("token-file") || flags.Changed("keys")
	hasLoginVariable := slices.ContainsFunc([]string{"TANDEM_GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE", useVar}, isSet)
	return flags.Lookup("gateway") != nil && !hasCredentialFlag && !hasLoginVariable
}

// chooseJob returns the gateway for the job that runs this process.
func chooseJob() (choice, error) {
	c := choice{name: jobName, isJob: true}
	c.Gateway = os.Getenv(grant.EnvGateway)
	c.Token = os.Getenv(grant.EnvToken)
	if c.Token == "" {
		return c, cli.Errorf(cli.Usage, "in a worker, set $"+grant.EnvToken+" to the token of the job", "this process has no token of a job")
	}
	return c, nil
}

// applyJob makes the gateway for jobs the default of the flags of cmd. The command then acts under the name of the
// job's caller.
func (c *choice) applyJob(cmd *cobra.Command) (err error) {
	if cmd.Flags().Lookup("gateway") == nil {
		return cli.Errorf(cli.Usage, "name a cluster with --registrar", "a job has no registrar, which this command needs")
	}
	for _, variable := range append([]string{"TANDEM_TOKEN"}, clusterVars...) {
		err = errors.Join(err, os.Unsetenv(variable))
	}
	for flag, value := range map[string]string{"gateway": c.Gateway, "registrar": "", "keys": "", "token-file": "", "as": ""} {
		err = errors.Join(err, cli.SetDefault(cmd, flag, value))
	}
	cli.BearerOf(cmd).FallBack(c.Token, "")
	return err
}
