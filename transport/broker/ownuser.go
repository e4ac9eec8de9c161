package broker

import (
	"errors"
	"log/slog"
	"net"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

// checkOwnUserOnly returns an error if c has OwnUserOnly, and that cannot work. host is where the broker listens.
func (c Config) checkOwnUserOnly(host string) error {
	switch {
	case !c.OwnUserOnly:
		return nil
	case c.Doorman != nil:
		return errors.New("OwnUserOnly excludes a Doorman")
	case !address.IsLoopback(host):
		return errors.New("OwnUserOnly needs a loopback address as Host")
	case !peeruser.IsSupported():
		return errors.New("OwnUserOnly: this system does not tell which user has opened a connection")
	}
	return nil
}

// A userAuth admits the clients that belong to the user of this process, or to root.
type userAuth struct {
	server *server.Server
	log    *slog.Logger
}

// Check implements [server.Authentication].
func (a *userAuth) Check(c server.ClientAuthentication) bool {
	if !a.admits(a.server.Addr(), c) {
		return false
	}
	c.RegisterUser(&server.User{Account: a.server.GlobalAccount()})
	return true
}

// admits checks the user of c, who has connected to local.
func (a *userAuth) admits(local net.Addr, c server.ClientAuthentication) bool {
	err := peeruser.Check(local, c.RemoteAddress())
	if err != nil {
		// Log: Another user of the machine has tried to join a cluster without keys. `--allow-other-users` lets them in.
		a.log.Warn("client of another user refused", slog.String("from", remoteAddr(c)), slog.String("reason", err.Error()))
	}
	return err == nil
}

// A userLinkAuth admits the brokers of the same users as a userAuth.
type userLinkAuth struct{ users *userAuth }

// Check implements [server.Authentication].
func (a userLinkAuth) Check(c server.ClientAuthentication) bool {
	return a.users.admits(a.users.server.ClusterAddr(), c)
}
