package broker

import (
	"cmp"
	"crypto/subtle"
	"encoding/base64"
	"log/slog"
	"net/url"

	"github.com/nats-io/nats-server/v2/server"
)

// A Doorman decides who may connect. Its methods may be called at the same time.
type Doorman interface {
	// Admit checks a client's statement and its signature of the challenge nonce, and returns the client's
	// permissions. If the client may not connect, it returns an error for the log.
	Admit(statement string, signature, nonce []byte) (*Access, error)
	// LinkPasswords are the passwords between brokers. This broker sends the first and accepts all.
	LinkPasswords() []string
}

// An Access says on which subjects a client may publish, and to which it may subscribe. Both lists may
// contain patterns. A nil Access allows everything, and so does one without lists.
//
// A client may not answer requests on other subjects. The server could allow that, but the requester chooses
// where the answer goes. A client that asked itself could then publish anywhere.
type Access struct {
	Publish, Subscribe []string
	// Label names the client in [Broker.Labels] and [Broker.Disconnect]. It may be empty.
	Label string
}

// permissions returns a in the server's form, in which nil also allows everything.
func (a *Access) permissions() *server.Permissions {
	if a == nil || a.Publish == nil && a.Subscribe == nil {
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

// A clientAuth authenticates the clients of a server by asking the Doorman.
type clientAuth struct {
	doorman Doorman
	server  *server.Server
	log     *slog.Logger

	admitted admissions
}

// Check implements [server.Authentication].
func (a *clientAuth) Check(c server.ClientAuthentication) bool {
	if a.admitted.has(c.GetID()) {
		return true
	}
	opts := c.GetOpts()
	signature, err := base64.RawURLEncoding.DecodeString(opts.Sig)
	var access *Access
	if err == nil {
		access, err = a.doorman.Admit(opts.Token, signature, c.GetNonce())
	}
	if err != nil {
		// Log: The process at `from` lacks the cluster's keys; compare them with `tandem keys show`. A single
		// refusal is harmless while registrars start or stop.
		a.log.Warn("client refused", slog.String("from", remoteAddr(c)), slog.String("name", opts.Name[:min(len(opts.Name), maxName)]), slog.String("reason", err.Error()))
		return false
	}
	// The user has no name, because the server disconnects all named users whenever a link changes.
	c.RegisterUser(&server.User{Permissions: access.permissions(), Account: a.server.GlobalAccount()})
	a.admitted.addClient(a.server, c.GetID(), cmp.Or(access, new(Access)).Label)
	return true
}

// A routeAuth authenticates other brokers by their link password.
type routeAuth struct{ *clientAuth }

// Check implements [server.Authentication].
func (a routeAuth) Check(c server.ClientAuthentication) bool {
	if a.admitted.has(c.GetID()) {
		return true
	}
	// Compare with every password, in constant time, so that the time taken reveals nothing about them.
	ok := 0
	for _, password := range a.doorman.LinkPasswords() {
		ok |= subtle.ConstantTimeCompare([]byte(password), []byte(c.GetOpts().Password))
	}
	if ok == 0 {
		// Log: The registrar at `from` has other keys. Compare them with `tandem keys show`.
		a.log.Warn("broker refused: it does not have the keys of this one", slog.String("from", remoteAddr(c)))
		return false
	}
	a.admitted.addLink(c.GetID())
	return true
}

// remoteAddr returns the address of c for the log.
func remoteAddr(c server.ClientAuthentication) string {
	if addr := c.RemoteAddress(); addr != nil {
		return addr.String()
	}
	return "this process" // A connection without a socket has no address.
}

// configure makes the options o use a for authentication, and adds a password to each route that has no user.
// A route keeps the password stored for its host in passwords, because a change would cut a working link. A
// new route gets the current password, which is then stored.
func (a *clientAuth) configure(o *server.Options, passwords map[string]string) {
	o.CustomClientAuthentication, o.CustomRouterAuthentication = a, routeAuth{a}
	o.AlwaysEnableNonce = true // Clients need a challenge to sign.
	if o.Cluster.Name == "" {  // The broker is linked to no other, so it needs no password.
		return
	}
	o.Cluster.Username, o.Cluster.Password = linkUser, a.doorman.LinkPasswords()[0]
	for i, route := range o.Routes {
		if route.User != nil {
			continue
		}
		if passwords[route.Host] == "" {
			passwords[route.Host] = o.Cluster.Password
		}
		signed := *route // Change a copy, so that the caller's URL gets no password.
		signed.User = url.UserPassword(linkUser, passwords[route.Host])
		o.Routes[i] = &signed
	}
}
