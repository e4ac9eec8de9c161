package broker

import (
	"errors"
	"log/slog"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

// checkOwnUserOnly returns an error if c has OwnUserOnly, and that cannot work. host is where the broker listens.
func (c Config) checkOwnUserOnly(host string) error {
	hasLinks := c.ClusterName != "" || c.ClusterPort != 0 || len(c.Routes) > 0
	switch {
	case !c.OwnUserOnly:
		return nil
	case c.Doorman != nil || hasLinks:
		return errors.New("OwnUserOnly excludes a Doorman, and links to other brokers")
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
	if err := peeruser.Check(a.server.Addr(), c.RemoteAddress()); err != nil {
		// Log: Another user of the machine has tried to join a local cluster. `--allow-other-users` lets them in.
		a.log.Warn("client of another user refused", slog.String("from", remoteAddr(c)), slog.String("reason", err.Error()))
		return false
	}
	c.RegisterUser(&server.User{Account: a.server.GlobalAccount()})
	return true
}
