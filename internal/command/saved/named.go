package saved

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// This file lets one variable stand for a whole local cluster. A variable has only one of the cluster's three addresses,
// and a command may need another one, the realm or the keys.

// AddNamedLocal makes the commands below root use all of the local cluster that a variable names. It is for the programs
// node and registrar, which do not fall back to a cluster that nothing names.
func AddNamedLocal(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		AddNamedLocal(cmd)
		if cli.BearerOf(cmd) != nil || cmd.Flags().Lookup("join-timeout") != nil { // It asks a cluster, or has the settings of a node.
			wrap(cmd, func(cmd *cobra.Command) (choice, error) {
				_, err := useNamedLocal(cmd)
				return choice{isPlain: true}, err
			})
		}
	}
}

// NamedLocal returns the local cluster that the environment names. ok is false if no variable has an address, or if one
// of them may mean another cluster. A job does not get the keys, which have the rights of its user.
func NamedLocal() (l logins.Local, ok bool) {
	if len(AddressVars()) == 0 {
		return l, false
	}
	fits := func(name string, addresses ...string) bool {
		isMeant := func(address string) bool { return plainURL(address) == plainURL(usertext.Env(name)) }
		return usertext.Env(name) == "" || slices.ContainsFunc(addresses, isMeant)
	}
	l, ok = logins.FindLocal(func(l logins.Local) bool {
		return fits(clusterVar, l.NATS) && fits(gatewayVar, l.Gateway) && fits("REGISTRAR_ADDR", l.Registrars...)
	})
	if hasNoLogin() {
		l.Keys = ""
	}
	return l, ok
}

// AddressVars returns the names of the variables that are set to an address of a cluster.
func AddressVars() []string {
	return slices.DeleteFunc(slices.Clone(clusterVars), func(name string) bool { return usertext.Env(name) == "" })
}

// plainURL returns one text for the ways in which people write an address: with a slash at its end, and with localhost.
func plainURL(address string) string {
	u, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil {
		return address
	}
	if strings.EqualFold(u.Hostname(), "localhost") {
		u.Host = net.JoinHostPort("127.0.0.1", u.Port())
	}
	return u.String()
}

// useNamedLocal gives cmd what its flags and variables leave open, if the variables name a local cluster. It reports
// whether they do.
func useNamedLocal(cmd *cobra.Command) (ok bool, err error) {
	flags := cmd.Flags()
	if slices.ContainsFunc(clusterFlags, flags.Changed) {
		return false, nil
	}
	l, ok := NamedLocal()
	if !ok || mayNameOther(cmd, l) {
		return false, nil
	}
	defaults := map[string][]string{"nats": {l.NATS}, "realm": {l.Realm}, "registrar": l.Registrars}
	// Only gateways check tokens. The variable may say localhost. The gateway listens
	// only on IPv4, and another program may have its port on IPv6.
	if flags.Changed("token-file") || usertext.Env(gatewayVar) != "" {
		defaults["gateway"] = []string{plainURL(l.Gateway)}
	}
	if !hasKeys(cmd) {
		defaults["keys"] = []string{l.Keys}
	}
	for flag, values := range defaults {
		err = errors.Join(err, cli.SetDefault(cmd, flag, values...))
	}
	return true, err
}

// mayNameOther reports whether a settings file of cmd may name another cluster than l, which must not get the keys or the
// realm of l. $TANDEM_CLUSTER overrides that file.
func mayNameOther(cmd *cobra.Command, l logins.Local) bool {
	file, _ := cmd.Flags().GetString("config") // Most commands have no such flag.
	hasOnlyDefaults := l.Keys == "" && l.Realm == identity.DefaultRealm
	return file != "" && !hasOnlyDefaults && usertext.Env(clusterVar) == ""
}
