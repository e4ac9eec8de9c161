package transport

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A ServiceConfig describes a service to the tools of NATS.
type ServiceConfig struct {
	// Name is shared by all instances of the service. It consists of letters, digits, hyphens and
	// underscores.
	Name string
	// Version is a semantic version, without a leading v.
	Version string
	// Description is shown to people.
	Description string
	// Metadata distinguishes the instances. It may be nil.
	Metadata map[string]string
	// Prefix begins the subjects of the endpoints. A dot and the endpoint's name follow.
	Prefix string
	// Endpoints answer requests. Each endpoint handles one request at a time. Errors are sent with
	// an HTTP status code: 400, 404, 413 or 500.
	Endpoints map[string]func(data []byte) ([]byte, error)
}

// Serve makes this connection an instance of a NATS micro service. It answers $SRV.PING, INFO and STATS. Each
// request is answered by one instance of that name. stop ends the service and may be called twice; after it
// returns, one call of each endpoint may still be running. Use a connection of its own, so that nothing else
// waits behind requests from outside.
func (n *NATS) Serve(cfg ServiceConfig) (stop func(), err error) {
	return n.attach(func(conn *nats.Conn) (func(), error) { return n.serve(conn, cfg) })
}

// serve starts the service on one connection.
func (n *NATS) serve(conn *nats.Conn, cfg ServiceConfig) (stop func(), err error) {
	s, err := micro.AddService(conn, micro.Config{
		Name: cfg.Name, Version: cfg.Version, Description: cfg.Description, Metadata: cfg.Metadata,
		ErrorHandler: func(_ micro.Service, e *micro.NATSError) {
			// Log: The registrar's API over NATS has stopped. Check its permissions, and restart it.
			n.log.Warn("service ends", slog.String("service", cfg.Name), slog.String("subject", e.Subject), slog.String("error", e.Description))
		},
	})
	if err != nil {
		return nil, n.wrap("serve", cfg.Name, 0, err)
	}
	group := s.AddGroup(cfg.Prefix)
	for _, name := range slices.Sorted(maps.Keys(cfg.Endpoints)) {
		if err := group.AddEndpoint(name, n.endpoint(cfg.Endpoints[name])); err != nil {
			_ = s.Stop() // The error of AddEndpoint is the one to report.
			return nil, n.wrap("serve", cfg.Prefix+"."+name, 0, err)
		}
	}
	return func() { _ = s.Stop() }, nil // It fails only without a connection.
}

// endpoint adapts answer to a handler that replies with its result or its error. The handler drops a request whose
// reply subject is not allowed, or that arrives after Close.
func (n *NATS) endpoint(answer func(data []byte) ([]byte, error)) micro.Handler {
	return micro.HandlerFunc(func(r micro.Request) {
		// Check only reply subjects of the cluster. Outside clients may choose any other.
		isOurs := strings.HasPrefix(r.Reply(), namespace.Root)
		if isOurs && n.allowedReply(r.Subject(), r.Reply()) == "" || !n.handlers.Enter() {
			return
		}
		defer n.handlers.Leave()
		data, err := answer(r.Data())
		if err == nil {
			err = n.respond(r, data)
		}
		if err != nil {
			err = r.Error(codeOf(err), err.Error(), nil)
		}
		if err != nil { // The client or the connection is gone.
			n.log.Debug("request not answered", slog.String("subject", r.Subject()), slog.String("error", err.Error()))
		}
	})
}

// respond sends the answer to r. One that exceeds max_payload reaches only a bus.
func (n *NATS) respond(r micro.Request, data []byte) error {
	switch {
	case len(data) <= n.MaxPayload():
		return r.Respond(data)
	case oversize.IsTaken(r.Reply()):
		return n.Publish(r.Reply(), "", data)
	}
	return &fault.TooLarge{Size: len(data), Limit: n.MaxPayload()}
}

// codeOf returns the HTTP status for err, as NATS services do.
func codeOf(err error) string {
	switch {
	case errors.Is(err, fault.ErrNotFound):
		return "404"
	case errors.Is(err, fault.ErrMisuse):
		return "400"
	case errors.As(err, new(*fault.TooLarge)):
		return "413"
	}
	return "500"
}
