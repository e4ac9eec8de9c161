package daemon

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file finds out whether a new copy can be reached at the addresses in its row.

const (
	// probeCopyFor is how long a probe is repeated. The network may learn of a new container only after its start.
	probeCopyFor     = 4 * time.Second
	probeCopyTimeout = 3 * time.Second // For one try.
	probeCopyPause   = 250 * time.Millisecond
)

// probePath returns the path at which only the copy with that id answers. An open port would prove nothing: with a
// wrong address that all copies have, each reaches itself.
func probePath(id identity.UUID) string { return "/copy/" + id.String() }

// mounts returns the routes beside the API, with that for the probes of a stateless copy.
func (r *registrar) mounts() []web.Mount {
	if r.copies == nil {
		return r.cfg.Beside
	}
	answer := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
	return append(slices.Clip(r.cfg.Beside), web.Mount{Path: probePath(r.discovery.Status().ID), Handler: http.HandlerFunc(answer)})
}

// A copyProber probes each new copy once. One goroutine calls its methods.
type copyProber struct {
	pin      enroll.Pin
	finished chan struct{} // Signals a new result.
	probes   map[identity.UUID]*copyProbe
	running  sync.WaitGroup
}

// A copyProbe has a result as in [copyRecord], or nil while it runs.
type copyProbe = atomic.Pointer[string]

// follow probes those of copies that are not admitted, and forgets all others.
func (p *copyProber) follow(ctx context.Context, copies []seenCopy) {
	isNew := make(map[identity.UUID]bool)
	for _, c := range copies {
		isNew[c.ID] = !c.IsAdmitted
		if c.IsAdmitted || p.probes[c.ID] != nil {
			continue
		}
		result := new(copyProbe)
		p.probes[c.ID] = result
		p.running.Go(func() {
			why := ""
			if err := p.probe(ctx, c.copyRecord); err != nil {
				why = err.Error()
			}
			if ctx.Err() == nil { // A stop of this copy says nothing about that one.
				result.Store(&why)
				chans.Signal(p.finished)
			}
		})
	}
	maps.DeleteFunc(p.probes, func(id identity.UUID, _ *copyProbe) bool { return !isNew[id] })
}

// results returns those of the probes that have ended.
func (p *copyProber) results() map[identity.UUID]string {
	all := make(map[identity.UUID]string)
	for id, result := range p.probes {
		if why := result.Load(); why != nil {
			all[id] = *why
		}
	}
	return all
}

// probe returns why c cannot be reached, or nil. It tries at least twice, because this process may have stood still.
func (p *copyProber) probe(ctx context.Context, c copyRecord) error {
	for begun, tries := time.Now(), 1; ; tries++ {
		err := p.try(ctx, c)
		isLast := tries > 1 && time.Since(begun) >= probeCopyFor
		if err == nil || isLast || sleep.For(ctx, probeCopyPause) != nil {
			return err
		}
	}
}

func (p *copyProber) try(ctx context.Context, c copyRecord) error {
	ctx, stop := context.WithTimeout(ctx, probeCopyTimeout)
	defer stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+c.API+probePath(c.ID), http.NoBody)
	if err != nil {
		return err
	}
	answer, err := enroll.PeerTransport(p.pin).RoundTrip(request)
	if err != nil {
		return fmt.Errorf("its API at %s: %w", c.API, err)
	}
	_ = answer.Body.Close() // Only the status counts.
	if answer.StatusCode != http.StatusNoContent {
		return fmt.Errorf("another server answers at %s", c.API)
	}
	if err := enroll.CheckPort(ctx, c.Gossip, "its gossip"); err != nil {
		return err
	}
	return enroll.CheckPort(ctx, c.Route, "its NATS")
}
