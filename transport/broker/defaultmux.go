package broker

import "github.com/tandem-actors/tandem/internal/base/defaultmux"

// The NATS server imports net/http/pprof for a profiler that a broker never starts.
func init() { defaultmux.Remove("net/http/pprof") }
