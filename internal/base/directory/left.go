package directory

import "github.com/tandem-actors/tandem/identity"

// HasLeft reports whether an instance has lately announced its shutdown to a *discovery.Registrar. An instance that was
// evicted has not. Package discovery sets the function.
var HasLeft func(registrar any, node identity.UUID) bool
