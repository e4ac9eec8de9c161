package order

import "strings"

// Needs is what runs ask of a node besides their endpoint.
type Needs struct {
	Lease bool
	Plan  bool
	Avoid string // The name of a node that must not get them.

	Mismatched string // Names the code that could not take them.
	Deploy     DeployWait
}

// A DeployWait says how far runs are with their wait for code that can take them. It is empty if they have none.
type DeployWait string

// The stages of a [DeployWait].
const (
	MayWait   DeployWait = "may"
	Waits     DeployWait = "waits"
	HasWaited DeployWait = "over"
)

// The parts that follow an endpoint in the name under which runs wait.
const (
	leasePart      = "\x00lease"
	planPart       = "\x00plan"
	avoidPart      = "\x00avoid "
	mismatchedPart = "\x00mismatched "
	deployPart     = "\x00deploy "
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
	if k.Needs.Mismatched != "" {
		name += mismatchedPart + k.Needs.Mismatched
	}
	if k.Needs.Deploy != "" {
		name += deployPart + string(k.Needs.Deploy)
	}
	return name
}

// Split parses a key made by [Kind.Wanted]. It cuts off the suffixes from the last to the first.
func Split(name string) (endpoint string, n Needs) {
	name, wait, _ := strings.Cut(name, deployPart)
	n.Deploy = DeployWait(wait)
	name, n.Mismatched, _ = strings.Cut(name, mismatchedPart)
	name, n.Avoid, _ = strings.Cut(name, avoidPart)
	name, n.Plan = strings.CutSuffix(name, planPart)
	name, n.Lease = strings.CutSuffix(name, leasePart)
	return name, n
}
