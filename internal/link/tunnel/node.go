package tunnel

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

const (
	// minNodeTries is how often DialNode tries at least. A load balancer that takes three servers in turn then reaches each.
	minNodeTries = 3
	// nodeTryTimeout is how long one of these tries may take.
	nodeTryTimeout = 3 * time.Second
)

// ToNode returns the far end of tunnels to the node self, and refuses those to any other. admit must close each tunnel.
func ToNode(self identity.UUID, admit func(net.Conn)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		webcore.LimitUnguarded(w, r)
		if r.URL.Query().Get("node") != self.String() {
			webcore.Problemf(http.StatusNotFound, "not-found", "that is not the node of this server").Write(w)
			return
		}
		if framed, err := accept(w, r); err == nil {
			admit(framed)
		}
	})
}

// DialNode opens a tunnel to node, through the first of routes that leads to its [ToNode]. There must be a route. If all
// tries fail, the error is that of the last.
func DialNode(ctx context.Context, routes []Route, node identity.UUID) (framed net.Conn, err error) {
	for try := range max(len(routes), minNodeTries) {
		r := routes[try%len(routes)]
		r.URL += "?node=" + node.String()
		if framed, err = r.dial(ctx, nodeTryTimeout); err == nil {
			break
		}
	}
	return framed, err
}
