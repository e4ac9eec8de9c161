// Package spread decides which of several actors of one name gets a job. It is pure: it has no goroutine,
// clock, lock or I/O.
//
// A job waits at its caller, not at a pool. The caller first asks the actor to which it has given the fewest
// jobs ([Load]). If that actor has no free worker, the caller joins the queues of all of them ([Seeker]). A
// pool with a free worker calls the caller that has waited longest ([Queue]), which means that it invites the
// caller to send its job. That caller sends it and leaves the other queues. So callers need not guess where a
// worker will be free next. In the protocol, a queue is named "line".
//
// For a stream of very short jobs, asking would be a large part of the work. So a pool with short jobs and a short
// queue gives a pass with its call ([Place].Pass). For a moment, the caller's node then sends jobs without asking,
// but no more than the pool would have called ahead of time.
//
// A [Policy] lets the owners of jobs take turns instead, and limits each of them. Every pool applies it by
// itself, because all waiting callers are in its queue.
package spread

import (
	"slices"
	"strings"
	"time"
)

// Endpoint is the endpoint at which callers join the queue of a pool. A caller is in the queue while its
// context is open: it sends an [Ask], and gets a [Place] at once and another one when it is called. It then
// confirms with a message, unless Ask.Single is set, and sends its job by an ordinary call. Events, spans and
// metrics leave these contexts out.
const Endpoint = "pool:line"

// WatchEndpoint is the endpoint at which a gateway watches a job that has sent it a request. Events, spans and
// metrics leave these contexts out, too.
const WatchEndpoint = "pool:watch"

// ProgramSuffix ends the names of the endpoints at which pools run programs. As with a pipe, it is normal that some of
// their input or output stays unread, so logs leave that out.
const ProgramSuffix = ":exec"

// MaxLines limits the number of queues in which a caller waits with one job.
const MaxLines = 16

// A WantedKey is the context key for the name of the endpoint that a job needs. If the ctx of a search has that
// value, the job does not wait for pools that lack the endpoint.
type WantedKey struct{}

// An Ask describes the job with which a caller joins a queue.
type Ask struct {
	Lines  int           `cbor:"lines"`  // How many queues the caller will join, including this one.
	Waited time.Duration `cbor:"waited"` // How long the job has waited.
	Single bool          `cbor:"single"` // The caller has no other job, so it need not confirm.
}

// A Place tells a caller its position in the queue of a pool.
type Place struct {
	Called bool `cbor:"called"` // The caller shall send its job.
	Ahead  int  `cbor:"ahead"`  // How many jobs and callers are before it.
	Busy   int  `cbor:"busy"`   // How many workers are busy.
	Of     int  `cbor:"of"`     // How many workers the pool has.

	// Pass is up to how many jobs the caller's node may have at the pool without asking, see [Load.HasPass]. Pools of
	// earlier releases leave it 0.
	Pass int `cbor:"pass,omitempty"`

	// Endpoints has the names of the pool's endpoints, one in each line, if the caller has to wait. Pools of
	// earlier releases leave it empty.
	Endpoints string `cbor:"endpoints,omitempty"`
}

// Lacks reports whether the pool is known to have none of these endpoints. It is false for an empty list.
func (p Place) Lacks(endpoints []string) bool {
	for has := range strings.SplitSeq(p.Endpoints, "\n") {
		if slices.Contains(endpoints, has) {
			return false
		}
	}
	return p.Endpoints != "" && len(endpoints) > 0
}
