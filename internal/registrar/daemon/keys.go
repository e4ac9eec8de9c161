package daemon

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"log/slog"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// credentials are the keys of the cluster that a registrar has. If nil, there are none, and
// everyone who can connect may do everything.
type credentials struct {
	rings  map[string]*keys.Keyring // by role
	login  *keys.Login
	tokens *keys.TokenSet
	tls    *keys.TLS
	server *enroll.Service // nil unless the registrar is that of a server
}

// openKeys reads the keys of a registrar. It returns nil if dir is "", which means that the cluster runs without
// authentication.
func openKeys(dir, realm string) (*credentials, error) {
	if dir == "" {
		return nil, nil
	}
	c := &credentials{rings: make(map[string]*keys.Keyring)}
	// A registrar needs the keys of both roles, because it authenticates nodes as well as registrars.
	for _, role := range []string{keys.Node, keys.Registrar} {
		ring, err := keys.OpenKeyring(dir, role)
		if err != nil {
			return nil, err
		}
		c.rings[role] = ring
	}
	// This is the registrar's own login to NATS, with a fresh key for this process.
	c.login = c.rings[keys.Registrar].Login(keys.Registrar, realm, keys.NewNodeKey())
	var err error
	if c.tokens, err = keys.OpenTokens(dir); err != nil {
		return nil, err
	}
	c.tls, err = keys.OpenServerTLS(dir)
	return c, err
}

// gossip returns the keys that encrypt the gossip of a role. Nodes cannot read that of registrars. It returns nil if c
// is nil, as in a cluster without keys.
func (c *credentials) gossip(role string, log *slog.Logger) func() [][]byte {
	if c == nil {
		return nil
	}
	return c.rings[role].Gossip(log)
}

// doorman returns the authenticator for clients of the built-in NATS, or nil without keys.
func (c *credentials) doorman() broker.Doorman {
	// A nil *credentials in the interface would not compare equal to nil.
	if c == nil {
		return nil
	}
	return c
}

// apiTokens returns the tokens for the HTTP API. It returns nil if c is nil, as in a cluster without keys.
func (c *credentials) apiTokens() *keys.TokenSet {
	if c == nil {
		return nil
	}
	return c.tokens
}

// logTokens logs who makes or revokes tokens, until ctx is done. A cluster without keys has none.
func (r *registrar) logTokens(ctx context.Context) {
	if r.keys != nil {
		enroll.LogTokens(ctx, r.cfg.Keys, r.cfg.Server, r.cfg.Logger)
	}
}

// dashboardSessions returns the sessions of users who have entered a token in the dashboard. It returns nil if c is
// nil, as in a cluster without keys.
func (c *credentials) dashboardSessions() *keys.Sessions {
	if c == nil {
		return nil
	}
	return keys.NewSessions(c.rings[keys.Registrar], c.tokens)
}

// tlsFiles returns the certificates for TLS, which may be none. It is never nil. c is nil in a cluster without keys.
func (c *credentials) tlsFiles() *keys.TLS {
	if c == nil {
		return new(keys.TLS)
	}
	return c.tls
}

// clusterCertificate returns the certificate that expires first, or nil, and why the registrar would not start
// with its files for TLS. With a NATS that others run, ca.crt may be for that server alone.
func (r *registrar) clusterCertificate() (*x509.Certificate, error) {
	return r.keys.tlsFiles().Expiring(), r.keys.tlsFiles().Check(r.cfg.NATS == "")
}

// certificates returns the certificate that expires first, among those of the cluster and the one that the operator
// supplied for the API. The error reports problems with either. The certificate is nil if the cluster itself has none,
// because the API then does not use TLS at all.
func (r *registrar) certificates() (*x509.Certificate, error) {
	first, err := r.clusterCertificate()
	brought, fault := r.cfg.Brought.Check()
	if brought != nil && first != nil && brought.NotAfter.Before(first.NotAfter) {
		first = brought
	}
	return first, errors.Join(err, fault)
}

// natsLogin returns the login with which the registrar authenticates to NATS, or nil without keys.
func (c *credentials) natsLogin() transport.Login {
	if c == nil {
		return nil
	}
	return c.login
}

// Admit authenticates a NATS client by its signature of nonce, and returns its permissions. A registrar may use all
// subjects, and a node only its own. A client without a shared key may still be a machine with a key of its own. Admit
// implements [broker.Doorman].
func (c *credentials) Admit(statement string, signature, nonce []byte) (*broker.Access, error) {
	p, err := keys.ReadProof(statement, signature, nonce)
	if err != nil {
		return nil, err
	}
	if err := p.Check(c.rings); err != nil {
		return c.admitMachine(p, err)
	}
	// An empty Access has no restrictions.
	access := new(broker.Access)
	if p.Role != keys.Registrar {
		access = nodeAccess(p.Realm, p.UUID)
	}
	// The label records which node the connection belongs to.
	access.Label = machines.Login{Node: p.UUID}.Label()
	return access, nil
}

// LinkPasswords returns the passwords with which the NATS servers of registrars connect to each other. One is derived
// from each registrar key, so that links work during a key rotation. It implements [broker.Doorman].
func (c *credentials) LinkPasswords() []string {
	var all []string
	for _, key := range c.rings[keys.Registrar].Derive(keys.Link) {
		all = append(all, base64.RawURLEncoding.EncodeToString(key))
	}
	return all
}

// nodeAccess is what a node may do on NATS: send in its own name, receive what is meant for it,
// and ask registrars. deploy/nats.conf has the same for a NATS that others run.
func nodeAccess(realm string, node identity.UUID) *broker.Access {
	all, id := namespace.Of(realm), node.String()
	return &broker.Access{
		Publish: []string{
			all + "n.*.ctl." + id,  // Control messages for other nodes.
			all + "n.*.dat." + id,  // Data for other nodes.
			all + "n.*.probe",      // Liveness probes of other nodes.
			all + "reg.log." + id,  // The node's own registrations.
			all + "reg.in.*." + id, // Heartbeats and snapshots for one registrar, and requests about names and to the queue.
			// Lookups of actors and of gossip addresses, and reports that a node or an actor seems to be gone.
			all + "reg.query", all + "reg.ring", all + "reg.evidence",
			all + "events." + id, // The node's journal events.
			// Whether a server can serve.
			fitness.Realm(realm).Questions("*"),
			// Requests to the registrars' services, such as the history.
			all + "api.*",
			transport.InboxPrefix + ">", // Replies.
		},
		Subscribe: []string{
			all + "n." + id + ".>",
			all + "reg.roll", all + "reg.node", all + "reg.name.*", // Registry updates.
			all + "events", // Requests from event collectors.
			transport.InboxPrefix + id + ".>",
		},
	}
}
