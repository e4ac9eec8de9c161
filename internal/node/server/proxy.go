package server

import (
	"context"
	"net"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// rejoinTimeout is how long the search for the server of --join may delay one that has its keys already.
const rejoinTimeout = 7 * time.Second

// checkPlainHTTP returns an error unless --plain-http is empty or an address.
func (c *Config) checkPlainHTTP() error {
	if c.Registrar.PlainHTTP == "" {
		return nil
	}
	return usererr.CheckBind("plain-http", c.Registrar.PlainHTTP, c.Registrar.Keys, false)
}

// resolveJoin replaces Join, which may lack its port or name a proxy, with the host:port of a server itself.
func (c *Config) resolveJoin(ctx context.Context) error {
	if c.Join == "" {
		return nil
	}
	addrs, err := enroll.ParseServer(c.Join)
	if err != nil {
		return err
	}
	c.Join = net.JoinHostPort(enroll.SplitAddress(addrs[0]))
	if state, err := enroll.Open(c.StateDir); err == nil {
		ctx, stop := context.WithTimeout(ctx, rejoinTimeout)
		defer stop()
		if peer, err := enroll.FindPeer(ctx, addrs, state.Pin()); err == nil { // If it is down, the known addresses must do.
			c.Join = peer
		}
		return nil
	}
	if pin, ok := enroll.PinIn(c.Token); ok { // Otherwise the start says what is wrong with the token.
		c.Join, err = enroll.FindPeer(ctx, addrs, pin)
	}
	return err
}
