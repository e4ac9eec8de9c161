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

// Wanted returns the name by which Take and Ready know the runs of k. Without Needs, that is their endpoint.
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

// Split returns what the runs want that [Machine.Ready] has under that name.
func Split(name string) (endpoint string, n Needs) {
	name, n.Avoid, _ = strings.Cut(name, avoidPart)
	name, n.Plan = strings.CutSuffix(name, planPart)
	name, n.Lease = strings.CutSuffix(name, leasePart)
	return name, n
}
