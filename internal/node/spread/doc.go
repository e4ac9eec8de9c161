// Package spread decides which of several actors of one name gets a job. It is pure: it has no
// goroutine, clock, lock or I/O.
//
// A job waits at its caller, not at a pool. The caller asks one actor, the one to which it has given
// the least ([Load]). If that has no free worker, the caller stands in line at all of them
// ([Seeker]). A pool with a free worker calls whoever has waited longest ([Queue]). That caller sends
// its job and leaves the other lines. So nobody has to guess where a worker will be free next.
//
// A [Policy] lets the owners of jobs take turns instead, and limits each of them. Every pool decides
// that by itself, because all waiting callers stand in its line.
package spread

import (
	"slices"
	"strings"
	"time"
)

// Endpoint is the endpoint of pools at which callers stand in line. An opener is in line while the
// context is open: it sends an [Ask], and gets a [Place] at once and another one when it is called.
// Then it says so by a message, unless it is single, and sends its job by an ordinary call. Events,
// spans and metrics leave these contexts out.
const Endpoint = "pool:line"

// MaxLines is in how many lines a caller stands.
const MaxLines = 16

// A WantedKey is the key of a value in the ctx of a search: the name of the endpoint that its job needs.
// The job then does not wait for pools that lack it.
type WantedKey struct{}

// An Ask is what a caller says about its job.
type Ask struct {
	Lines  int           `cbor:"lines"`  // In how many lines the caller will stand, with this one.
	Waited time.Duration `cbor:"waited"` // How long the job has waited.
	Single bool          `cbor:"single"` // The caller has no other job, so what comes from it is this one.
}

// A Place is the place of a caller in a line.
type Place struct {
	Called bool `cbor:"called"` // The caller shall send its job.
	Ahead  int  `cbor:"ahead"`  // How many come first.
	Busy   int  `cbor:"busy"`   // How many workers are busy.
	Of     int  `cbor:"of"`     // How many there are.

	// Endpoints has the names of the pool's endpoints, one in each line, if the caller has to wait. Pools of
	// earlier releases leave it empty.
	Endpoints string `cbor:"endpoints,omitempty"`
}

// Lacks reports whether the pool is known to have none of these endpoints. It is false if there are none.
func (p Place) Lacks(endpoints []string) bool {
	for has := range strings.SplitSeq(p.Endpoints, "\n") {
		if slices.Contains(endpoints, has) {
			return false
		}
	}
	return p.Endpoints != "" && len(endpoints) > 0
}
