package machines

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// A Login is a client of the broker.
type Login struct {
	Node    identity.UUID
	Machine string // Its hash. It is empty for a client with the shared key, or that of registrars.
}

// Label returns the label of l for the broker.
func (l Login) Label() string { return l.Node.String() + " " + l.Machine }

// A Broker is the NATS server of this registrar.
type Broker interface {
	Labels() []string
	Disconnect(labels ...string)
}

// loginsAt returns the clients of b, parsed from their labels. Labels that do not begin with a node's uuid are skipped.
func loginsAt(b Broker) (all []Login) {
	for _, label := range b.Labels() {
		node, machine, _ := strings.Cut(label, " ")
		l := Login{Machine: machine}
		if l.Node.UnmarshalText([]byte(node)) == nil {
			all = append(all, l)
		}
	}
	return all
}
