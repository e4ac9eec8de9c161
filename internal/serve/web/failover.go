package web

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// The Python and TypeScript clients have these numbers, too.
const (
	// probeTimeout is how long a server may take to show that it runs, while one in trouble is at hand.
	probeTimeout = 2 * time.Second
	// After a search that has found no better server, a client stays for stayFactor times as long, up to maxStay.
	stayFactor = 10
	maxStay    = 15 * time.Second
)

// maxInTurn is how many more servers a request waits for in turn, after one was away. Of a longer list, all may have been
// replaced, so it asks them at once.
const maxInTurn = 3

// A Try says how to send a request once.
type Try struct {
	Server   int
	MayLeave bool // A server in trouble shall refuse the request.
	// MayLeaveLater says that all servers have refused, so the request may have [webcore.FailoverLater].
	MayLeaveLater bool
	Left          int // How many servers may still get it, with this one.
}

// An Outcome says how a [Try] has ended.
type Outcome int

// The outcomes.
const (
	Final     Outcome = iota // The request must go to no other server.
	Refused                  // The answer has [webcore.CodeCannotServe].
	Unreached                // The server is away, and the request can safely go to another.
	SentOn                   // As Refused, but the request had [webcore.FailoverLater]. So the server knows of one that works.
)

// A Failover chooses the server for the requests of a client. It is safe for concurrent use. The zero value begins with
// the first server.
type Failover struct {
	First atomic.Int32 // The server that a request tries first.
	stay  atomic.Pointer[stay]
}

// A stay is the time for which a client looks for no better server.
type stay struct {
	until time.Time
	// isFirm says that the client has been sent on in vain. It may be unable to reach the server that works.
	isFirm bool
}

// Do calls try until its outcome is final, ctx is done, or no server is left. servers has their URLs. If all that run
// refuse, it asks those to serve as well as they can, because calls work without a majority.
func (f *Failover) Do(ctx context.Context, transport http.RoundTripper, servers []string, try func(Try) Outcome) {
	s := f.stay.Load()
	isStaying := s != nil && time.Now().Before(s.until)
	isSentOn := f.search(ctx, transport, servers, try, !isStaying, isStaying && s.isFirm)
	if isSentOn && ctx.Err() == nil {
		// Only a whole search avoids the servers that are in trouble, too, and the trial of a backup.
		f.stay.Store(nil)
		f.search(ctx, transport, servers, try, true, true)
	}
}

// search is Do, but ends if a server sends the request on. None does if the stay is firm.
func (f *Failover) search(ctx context.Context, transport http.RoundTripper, servers []string, try func(Try) Outcome, mayLeave, isFirm bool) (isSentOn bool) {
	var queue, refusers []int
	first := int(f.First.Load())
	for i := range servers {
		queue = append(queue, (first+i)%len(servers))
	}
	begun := time.Now()
	for refusals, isSifted := 0, false; len(queue) > 0; {
		server := queue[0]
		outcome := try(Try{server, mayLeave, !mayLeave && !isFirm, len(queue)})
		if outcome == Final || outcome == SentOn {
			if server != first || refusals > 0 { // Otherwise a slow request would undo the choice of a later one.
				f.First.Store(int32(server))
			}
			return outcome == SentOn
		}
		f.First.CompareAndSwap(int32(server), int32((server+1)%len(servers)))
		if ctx.Err() != nil {
			return false
		}
		queue = queue[1:]
		if outcome == Unreached && len(queue) > maxInTurn && !isSifted {
			queue, isSifted = sift(ctx, transport, servers, queue), true
		}
		if outcome == Refused {
			refusals++
			if refusals == 1 {
				queue = running(ctx, transport, servers, queue)
			}
			if !slices.Contains(refusers, server) {
				refusers = append(refusers, server)
			}
			if mayLeave && refusals+len(queue) < webcore.MaxRefusals {
				queue = append(queue, server)
			}
		}
		if len(queue) == 0 && mayLeave && refusals > 0 {
			queue, mayLeave = slices.Clone(refusers), false
			f.stay.Store(&stay{time.Now().Add(min(stayFactor*time.Since(begun), maxStay)), isFirm})
		}
	}
	if len(refusers) > 0 { // The next request need not wait for a server that is away.
		f.First.Store(int32(refusers[0]))
	}
	return false
}

// sift returns those of the servers in queue that answer soon. Server 0, which the user has named, stays in any case.
func sift(ctx context.Context, transport http.RoundTripper, servers []string, queue []int) []int {
	hasNamed := slices.Contains(queue, 0)
	queue = running(ctx, transport, servers, queue)
	slices.Sort(queue)
	if hasNamed && !slices.Contains(queue, 0) {
		return append(queue, 0)
	}
	return queue
}

// running returns those of the servers in queue that answer soon. It leaves most of the time of ctx to the request.
func running(ctx context.Context, transport http.RoundTripper, servers []string, queue []int) []int {
	if deadline, ok := ctx.Deadline(); ok {
		limited, stop := context.WithTimeout(ctx, time.Until(deadline)/4)
		defer stop()
		ctx = limited
	}
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for _, i := range queue {
		wg.Go(func() { _, errs[i] = probe(ctx, transport, servers[i]) })
	}
	wg.Wait()
	return slices.DeleteFunc(queue, func(i int) bool { return errs[i] != nil })
}

// probe asks the server at base whether it can serve, and returns the status of its answer.
func probe(ctx context.Context, transport http.RoundTripper, base string) (status int, err error) {
	ctx, stop := context.WithTimeout(ctx, probeTimeout)
	defer stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/readyz", http.NoBody)
	if err != nil {
		return 0, err
	}
	req.Header.Set(webcore.HeaderFailover, "true")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	_, _ = io.Copy(io.Discard, resp.Body) // The next request can then use the connection.
	return resp.StatusCode, resp.Body.Close()
}
