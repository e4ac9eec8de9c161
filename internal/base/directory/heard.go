package directory

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// HeardAt returns when a *discovery.Registrar has last heard an instance, or zero. In a large cluster, an instance
// counts as heard while none of its heartbeats is due at that registrar. Package discovery sets the function.
var HeardAt func(registrar any, node identity.UUID) time.Time
