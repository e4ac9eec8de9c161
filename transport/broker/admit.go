package broker

import (
	"crypto/subtle"
	"encoding/base64"
	"log/slog"
	"net/url"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
)

// A Doorman decides who may connect. Its methods may be called at the same time.
type Doorman interface {
	// Admit returns what a client may do that has signed the challenge nonce. If the client may not
	// connect, it returns an error for the log.
	Admit(statement string, signature, nonce []byte) (*Access, error)
	// LinkPasswords are the passwords between brokers. This broker sends the first and accepts all.
	LinkPasswords() []string
}

// An Access says on which subjects a client may publish, and to which it may subscribe. Both lists
// may contain patterns. A nil Access allows everything.
//
// A client may not answer requests on other subjects. The server could allow that, but whoever asks
// chooses where the answer goes. A client that asked itself could then publish anywhere.
type Access struct {
	Publish, Subscribe []string
}

func (a *Access) permissions() *server.Permissions {
	if a == nil {
		return nil
	}
	return &server.Permissions{
		Publish:   &server.SubjectPermission{Allow: a.Publish},
		Subscribe: &server.SubjectPermission{Allow: a.Subscribe},
	}
}

// maxName is how many bytes of a client's name are logged.
const maxName = 100

// linkUser is the user name between brokers. Only the password counts.
const linkUser = "broker"

// A gate asks the doorman for a server. It authenticates clients and, as links, other brokers.
type clientAuth struct {
	doorman Doorman
	server  *server.Server
	log     *slog.Logger

	mu       sync.Mutex      // guards admitted
	admitted map[uint64]bool // by connection; at most maxAdmitted
}

// maxAdmitted is how many connections are remembered, including those that have ended. Beyond that,
// all are forgotten and must prove themselves again when a link changes.
const maxAdmitted = 64 << 10

// isAdmitted reports whether a connection was admitted before. The server asks again for all
// connections whenever a link changes, and their keys may have been replaced since.
func (g *clientAuth) isAdmitted(id uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.admitted[id]
}

func (g *clientAuth) admit(id uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.admitted == nil || len(g.admitted) >= maxAdmitted {
		g.admitted = make(map[uint64]bool)
	}
	g.admitted[id] = true
}

// Check implements [server.Authentication].
func (g *clientAuth) Check(c server.ClientAuthentication) bool {
	if g.isAdmitted(c.GetID()) {
		return true
	}
	opts := c.GetOpts()
	signature, err := base64.RawURLEncoding.DecodeString(opts.Sig)
	var access *Access
	if err == nil {
		access, err = g.doorman.Admit(opts.Token, signature, c.GetNonce())
	}
	if err != nil {
		g.log.Warn("client refused", slog.String("from", remoteAddr(c)), slog.String("name", opts.Name[:min(len(opts.Name), maxName)]), slog.String("reason", err.Error()))
		return false
	}
	// No user name: whenever a link changes, the server disconnects all clients that have one.
	c.RegisterUser(&server.User{Permissions: access.permissions(), Account: g.server.GlobalAccount()})
	g.admit(c.GetID())
	return true
}

// links is the gate for other brokers.
type routeAuth struct{ *clientAuth }

// Check implements [server.Authentication].
func (g routeAuth) Check(c server.ClientAuthentication) bool {
	if g.isAdmitted(c.GetID()) {
		return true
	}
	ok := 0
	for _, password := range g.doorman.LinkPasswords() {
		ok |= subtle.ConstantTimeCompare([]byte(password), []byte(c.GetOpts().Password))
	}
	if ok == 0 {
		g.log.Warn("broker refused: it does not have the keys of this one", slog.String("from", remoteAddr(c)))
		return false
	}
	g.admit(c.GetID())
	return true
}

func remoteAddr(c server.ClientAuthentication) string {
	if addr := c.RemoteAddress(); addr != nil {
		return addr.String()
	}
	return "this process"
}

// guard makes o ask the doorman, and sets the password for each route: the one in passwords for its
// host or, without one, the current password.
func (g *clientAuth) configure(o *server.Options, passwords map[string]string) {
	o.CustomClientAuthentication, o.CustomRouterAuthentication = g, routeAuth{g}
	o.AlwaysEnableNonce = true
	if o.Cluster.Name == "" {
		return
	}
	o.Cluster.Username, o.Cluster.Password = linkUser, g.doorman.LinkPasswords()[0]
	for i, route := range o.Routes {
		if route.User != nil {
			continue
		}
		if passwords[route.Host] == "" {
			passwords[route.Host] = o.Cluster.Password
		}
		signed := *route
		signed.User = url.UserPassword(linkUser, passwords[route.Host])
		o.Routes[i] = &signed
	}
}
