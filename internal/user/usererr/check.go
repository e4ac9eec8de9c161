package usererr

import (
	"fmt"
	"net"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
)

// CheckBind checks the listen address addr, the value of flag. An address other than loopback is a usage error unless
// there are keys or insecure is set, because without keys anyone who can connect has full access.
func CheckBind(flag, addr, keys string, insecure bool) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return Errorf(Usage, fmt.Sprintf("give host:port, like --%s 127.0.0.1:0", flag), "--%s %q: not host:port", flag, addr)
	}
	if keys != "" || insecure || address.IsLoopback(host) {
		return nil
	}
	return Errorf(Usage, "without keys, anyone who can connect can do everything: make keys with \"tandem keys new DIR\" and give --keys DIR; on a network that you trust, tandem start and tandem registrar start also take --insecure",
		"--%s %q: not a loopback address", flag, addr)
}

// CheckNames returns a usage error if name, the value of flag, or realm is invalid. An empty name is allowed, and
// means that the flag was not given.
func CheckNames(flag, name, realm string) error {
	if name != "" {
		if err := identity.CheckName(name); err != nil {
			return Errorf(Usage, "give 1 to 255 printable characters, without spaces at the ends", "%s: %w", flag, err)
		}
	}
	if err := identity.CheckRealm(realm); err != nil {
		return Errorf(Usage, "give 1 to 63 of a-z, 0-9 and -, like --realm "+identity.DefaultRealm, "--realm: %w", err)
	}
	return nil
}
