package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Port is one of the addresses that a registrar listens on.
type Port string

// The addresses that a registrar listens on.
const (
	PortHTTP        Port = "http"
	PortNATS        Port = "nats"
	PortNATSCluster Port = "nats cluster"
	PortGossip      Port = "gossip"
	PortRing        Port = "ring"
)

// A ListenError says on which address a registrar cannot listen.
type ListenError struct {
	Port Port
	Addr string
	Err  error
}

// Error names the address and the reason.
func (e *ListenError) Error() string {
	err := e.Err
	if op, ok := errors.AsType[*net.OpError](err); ok {
		// Drop the OpError, whose text would repeat the address.
		err = op.Err
	}
	return fmt.Sprintf("listen for %s on %s: %v", e.Port, e.Addr, err)
}

// Unwrap returns the reason.
func (e *ListenError) Unwrap() error { return e.Err }

// A StateError says that the state directory cannot be used.
type StateError struct{ Err error }

// Error names the directory and the reason.
func (e *StateError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *StateError) Unwrap() error { return e.Err }

// A DialError says that the NATS to use cannot be reached.
type DialError struct{ Err error }

// Error names the address and the reason.
func (e *DialError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *DialError) Unwrap() error { return e.Err }

// Explain gives errors of the registrar with cfg an exit code and a hint.
func Explain(err error, cfg Config) error {
	if e, ok := errors.AsType[*ListenError](err); ok {
		return usererr.HintOS(err, hintFor(e.Port))
	}
	if errors.Is(err, history.ErrOtherStore) {
		return usererr.HintOS(err, "give all registrars the same --database; to change it, stop all of them first, and see: tandem database move --help")
	}
	if errors.Is(err, statedir.ErrInUse) {
		return usererr.HintOS(err, "give each registrar a --state-dir of its own")
	}
	if e, ok := errors.AsType[*StateError](err); ok {
		return usererr.HintOS(e, "give --state-dir a directory that you can write to; if a file in it is damaged, move it away, and the registrar starts without it")
	}
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	// The hint fits only an external NATS, not the built-in one.
	if e, ok := errors.AsType[*DialError](err); ok && cfg.NATS != "" {
		code := usererr.Failed
		if errors.Is(e, context.DeadlineExceeded) {
			code = usererr.Timeout
		}
		return usererr.Errorf(code, "start a NATS server there, or leave out --nats to use the built-in one", "%w", err)
	}
	return err
}

// hintFor returns the hint for a port that could not be opened.
func hintFor(port Port) string {
	flag := map[Port]string{
		PortHTTP: "--http", PortNATS: "--nats-listen", PortGossip: "--gossip", PortRing: "--ring",
	}[port]
	// Only the NATS cluster port is left. Its flag takes a port number, not an address.
	if flag == "" {
		return "choose another port with --nats-cluster-port"
	}
	return fmt.Sprintf("is a registrar running already? choose another address, or a free port with %s 127.0.0.1:0", flag)
}
