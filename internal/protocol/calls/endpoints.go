package calls

import "github.com/tandem-actors/tandem/internal/protocol/spread"

// A Flag says how nodes treat one of Tandem's own endpoints.
type Flag uint8

// The flags.
const (
	// Internal endpoints are called only by Tandem. Entrances refuse them, and the history keeps none of their failed calls.
	Internal Flag = 1 << iota
	// Quiet endpoints are left out of events, spans and metrics.
	Quiet
)

// The endpoints of the services of nodes. Each is at a service of its own.
const (
	BackendEndpoint   = serviceEndpoint // Carries out the requests about runs for a node without a backend.
	LineageEndpoint   = serviceEndpoint // Tells the lineage of a job.
	WatchJobEndpoint  = serviceEndpoint // Lets a gateway watch a job that has sent it a request.
	TiedEndpoint      = serviceEndpoint // Watches a job for the run that follows it.
	StandingEndpoint  = serviceEndpoint // Tells whether a token still counts.
	ListWaitsEndpoint = serviceEndpoint // Lists which jobs of a node wait for others.
	BorrowEndpoint    = serviceEndpoint // Lends the seat of a waiting job.
)

// serviceEndpoint is the one name of those endpoints. Their services tell them apart.
const serviceEndpoint = "pool:watch"

// ownEndpoints has the endpoints that nodes and pools add to those of users. They are listed one by one, because users
// may have others with the same prefixes.
var ownEndpoints = [...]struct {
	name  string
	flags Flag
}{
	{"actor:wait", Internal | Quiet},
	{"actor:holder", Internal | Quiet},
	{"actor:send", Internal},
	{"actor:topic", Internal | Quiet},
	{"actor:describe", Internal | Quiet},
	{"actor:endpoints", Internal | Quiet},
	{"actor:slot", Internal | Quiet},
	{"actor:handler", Internal | Quiet},
	{spread.BacklogEndpoint, Internal | Quiet},
	{serviceEndpoint, Internal | Quiet},
}

// Has reports whether the endpoint with that name has the flag. Those of users have none.
func Has(endpoint string, flag Flag) bool {
	for i := range ownEndpoints {
		if own := &ownEndpoints[i]; own.name == endpoint {
			return own.flags&flag != 0
		}
	}
	return false
}
