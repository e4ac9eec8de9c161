package discovery

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// bindTries is how often listen tries to get a free port. A port that is free for TCP may be taken for UDP.
const bindTries = 10

// A dialer is memberlist's network transport with dials that can be canceled. Otherwise a dial to a dead address
// would delay the shutdown for seconds.
type dialer struct {
	*memberlist.NetTransport
	done context.Context // cancels dials; a field because memberlist passes no context
}

// listen opens the TCP and UDP ports of c and sets c.Transport, unless a test has set it. It also picks the address
// to advertise if memberlist finds no usable one. Canceling done aborts the transport's dials.
func listen(done context.Context, c *memberlist.Config) (err error) {
	if c.Transport != nil {
		return nil
	}
	d := &dialer{done: done}
	for range bindTries {
		d.NetTransport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{c.BindAddr}, BindPort: c.BindPort, Logger: c.Logger,
		})
		// Another try helps only if the kernel picks the port.
		if err == nil || c.BindPort != 0 {
			break
		}
	}
	if err != nil {
		return err
	}
	if c.BindPort == 0 {
		c.BindPort = d.GetAutoBindPort()
		c.AdvertisePort = c.BindPort
	}
	// Ask memberlist which address it would advertise. It returns an unspecified one if it listens on [::], and only
	// then can this process be reached over IPv6.
	if ip, _, err := d.FinalAdvertiseAddr("", c.AdvertisePort); (err != nil || ip.IsUnspecified()) && c.AdvertiseAddr == "" {
		addrs, err := net.InterfaceAddrs()
		if err != nil {
			return err
		}
		c.AdvertiseAddr = ownAddress(addrs, ip.IsUnspecified())
	}
	c.Transport = d
	return nil
}

// ownAddress picks the address to advertise when memberlist finds none. Memberlist considers only private
// addresses of the interface with the default route, and mistakes [::] for an address. ownAddress prefers IPv4 to
// IPv6, and then private addresses to public ones. It considers IPv6 only if withIPv6 is set. On a machine
// without a network, it returns 127.0.0.1.
func ownAddress(addrs []net.Addr, withIPv6 bool) string {
	own, best := "127.0.0.1", 0
	for _, addr := range addrs {
		n, ok := addr.(*net.IPNet)
		if !ok || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() == nil && !withIPv6 {
			continue
		}
		// Any usable address beats the loopback address, and IPv4 outweighs being private.
		score := 1
		if n.IP.IsPrivate() {
			score++
		}
		if n.IP.To4() != nil {
			score += 2
		}
		if score > best {
			own, best = n.IP.String(), score
		}
	}
	return own
}

// discard closes a dialer that no memberlist has taken over. Shutdown blocks until all received packets and
// connections have been read, so discard drains them.
func (d *dialer) discard() {
	ended := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(ended)
		_ = d.Shutdown() // It never fails.
	})
	defer wg.Wait()
	for {
		select {
		case conn := <-d.StreamCh():
			_ = conn.Close()
		case <-d.PacketCh():
		case <-ended:
			return
		}
	}
}

// DialTimeout implements [memberlist.Transport].
func (d *dialer) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: timeout}).DialContext(d.done, "tcp", addr)
}

// DialAddressTimeout implements [memberlist.NodeAwareTransport].
func (d *dialer) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return d.DialTimeout(addr.Addr, timeout)
}
