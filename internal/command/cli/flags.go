package cli

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/duration"
)

// HideLogin masks credentials in the default value of flag. Defaults can come from the environment, and --help prints
// them.
func HideLogin(cmd *cobra.Command, flag string) {
	f := cmd.Flags().Lookup(flag)
	f.DefValue = address.Hide(f.DefValue)
}

// SetDefault replaces the default of a flag, if cmd has that flag and the user has not given it.
func SetDefault(cmd *cobra.Command, flag string, values ...string) (err error) {
	f := cmd.Flags().Lookup(flag)
	if f == nil || f.Changed || len(values) == 0 {
		return nil
	}
	if list, isList := f.Value.(pflag.SliceValue); isList {
		err = list.Replace(values)
	} else {
		err = f.Value.Set(values[0])
	}
	f.DefValue = address.Hide(f.Value.String())
	f.Usage, _, _ = strings.Cut(f.Usage, " (default: ")
	return err
}

// CheckPeers returns a usage error unless all of addrs, from flag, are host:port.
func CheckPeers(flag string, addrs []string) error {
	for _, addr := range addrs {
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			return Errorf(Usage, fmt.Sprintf("give host:port, several with commas, like --%s 10.0.0.1:7946,10.0.0.2:7946", flag),
				"--%s %q: not host:port", flag, addr)
		}
	}
	return nil
}

// CheckRoutes returns a usage error unless all of routes, from flag, are
// nats://host:port.
func CheckRoutes(flag string, routes []string) error {
	for _, route := range routes {
		if !isRoute(route) {
			return Errorf(Usage, fmt.Sprintf("give the cluster ports of other registrars' NATS, like --%s nats://10.0.0.1:6222", flag),
				"--%s %q: not nats://host:port", flag, address.Hide(route))
		}
	}
	return nil
}

// allowDays makes f accept all that [duration.Parse] does, if its value is a duration.
func allowDays(f *pflag.Flag) {
	if f.Value.Type() != "duration" {
		return
	}
	f.Value = withDays{f.Value}
	if f.DefValue == "0s" { // The help omits a default of zero, but pflag knows "0s" only for its own type.
		f.DefValue = "0"
	}
}

// A withDays is the value of a duration flag.
type withDays struct{ pflag.Value }

// Set reads a duration.
func (v withDays) Set(text string) error {
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

func isRoute(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	return u.Scheme == "nats" && u.Hostname() != "" && u.Port() != ""
}
