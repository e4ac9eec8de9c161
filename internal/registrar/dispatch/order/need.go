package order

import "strings"

// Needs is what runs ask of a node besides their endpoint.
type Needs struct {
	Lease bool
	Plan  bool
	Avoid string // The name of a node that must not get them.
}

// The parts that follow an endpoint in the name under which runs wait.
const (
	leasePart = "\x00lease"
	planPart  = "\x00plan"
	avoidPart = "\x00avoid "
)

// Wanted returns the key under which the runs of k wait: their endpoint, with a suffix for each further requirement. So
// a node can be given only the runs whose requirements it meets. Registrars send these keys to each other, so the
// format must not change.
//
// A node may have to stop runs when it loses contact (Lease), or not have a certain name (Avoid). Plan marks runs with
// scheduling options such as retries, and rules out no node.
func (k *Kind) Wanted() string {
	name := k.Endpoint
	if k.Needs.Lease {
		name += leasePart
	}
	if k.Needs.Plan {
		name += planPart
	}
	if k.Needs.Avoid != "" {
		name += avoidPart + k.Needs.Avoid
	}
	return name
}

// Split parses a key made by [Kind.Wanted]. The key is an endpoint with up to three suffixes, in this order: the node
// must stop runs when it loses contact (Lease), the runs have scheduling options such as retries (Plan), and the node
// must not have a certain name (Avoid).
func Split(name string) (endpoint string, n Needs) {
	name, n.Avoid, _ = strings.Cut(name, avoidPart)
	name, n.Plan = strings.CutSuffix(name, planPart)
	name, n.Lease = strings.CutSuffix(name, leasePart)
	return name, n
}
