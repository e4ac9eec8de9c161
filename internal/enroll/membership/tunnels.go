package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/tunnel"
)

// tunnels gives the node of a machine two ports that lead to NATS: one to the server that the user has named, and one to
// the others. These may change while the node runs, and the node cannot learn further ports.
type tunnels struct {
	routes  atomic.Pointer[[]tunnel.Route]
	entries []*tunnel.Entry
}

// set replaces the routes. The first one leads to the named server.
func (t *tunnels) set(routes []tunnel.Route) { t.routes.Store(&routes) }

func (t *tunnels) named() []tunnel.Route { return (*t.routes.Load())[:1] }

// others returns the routes to the other servers, or that to the named one if it is alone.
func (t *tunnels) others() []tunnel.Route {
	all := *t.routes.Load()
	return all[min(1, len(all)-1):]
}

// open returns the URLs of the ports. The certificate of each server has their host. The caller must call close.
func (t *tunnels) open(ctx context.Context, log *slog.Logger) (string, error) {
	var urls []string
	for _, routes := range []func() []tunnel.Route{t.named, t.others} {
		entry, err := tunnel.Listen(ctx, routes, log)
		if err != nil {
			return "", err
		}
		t.entries = append(t.entries, entry)
		urls = append(urls, "tls://"+entry.Addr())
	}
	return strings.Join(urls, ","), nil
}

func (t *tunnels) close() {
	for _, entry := range t.entries {
		entry.Close()
	}
}

// dialNode opens a direct connection to the node of a server, through that server's HTTPS port.
func (t *tunnels) dialNode(ctx context.Context, node identity.UUID) (net.Conn, error) {
	routes := t.routes.Load()
	if routes == nil || len(*routes) == 0 {
		return nil, errors.New("this machine reaches the port of NATS, and so opens no tunnels")
	}
	return tunnel.DialNode(ctx, enroll.ToNodes(*routes), node)
}
