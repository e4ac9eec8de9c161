package daemon

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// This file keeps a registrar in step with the list of servers.

const (
	listEvery     = 500 * time.Millisecond // How often the list is compared with gossip.
	exchangeEvery = 5 * time.Second        // How often the ledger is exchanged while a listed server is down, or this one has trouble.
	refreshEvery  = time.Minute            // How often it is exchanged otherwise.
	// Limit (failures): Time after which a server that is down no longer counts, if another has replaced it: {}. It
	// counts again if it starts.
	replaceAfter = 15 * time.Second
)

// servers returns the list of servers. A plain registrar knows only their number, from its flags.
func (r *registrar) servers() serverlist.List {
	if r.cfg.Server == nil {
		return serverlist.List{Size: r.cfg.Voters, Wanted: r.cfg.Voters}
	}
	if r.copies != nil {
		return r.copies.list()
	}
	return r.cfg.Server.List()
}

// hasSeeds reports whether the registrar has addresses of others to join.
func (r *registrar) hasSeeds() bool { return len(r.cfg.Join) > 0 || len(r.servers().Seeds) > 0 }

// followServers stops the registrar if its server was removed, and takes replaced servers off the list, until ctx is
// done. Nobody sends a ledger to a server that is off the list, so it asks whenever it misses or meets another. It
// also asks at intervals, because after a freeze its gossip may show no change.
func (r *registrar) followServers(ctx context.Context) {
	var up []string
	var changed, exchanged time.Time
	for r.cfg.Server != nil && r.copies == nil && sleep.For(ctx, listEvery) == nil {
		if now := memberNames(r.discovery.Status().Members); !slices.Equal(now, up) {
			up, changed = now, time.Now()
		}
		interval := refreshEvery
		if len(r.servers().Down(up)) > 0 || r.cfg.Fitness.Trouble() != nil {
			interval = exchangeEvery
		}
		if time.Since(exchanged) >= interval || exchanged.Before(changed) {
			// The upkeep of the server reports a ledger that cannot be used.
			if running, err := r.cfg.Server.Exchange(ctx); err == nil && time.Since(changed) >= replaceAfter {
				r.forgetReplaced(up, running)
			}
			exchanged = time.Now()
		}
		if err := r.cfg.Server.CheckRemoved(); err != nil {
			chans.TrySend(r.failed, err)
			return
		}
	}
}

// forgetReplaced takes replaced servers off the list, if gossip (up) and their APIs (running) agree on who is down.
func (r *registrar) forgetReplaced(up, running []string) {
	if list := r.servers(); slices.Equal(list.Down(up), list.Down(running)) {
		_ = r.cfg.Server.ForgetServers(list.Replaced(up)) // The next exchange tries again.
	}
}

// answeringMembers returns this registrar, and those that answer it over NATS now. Gossip lists the dead for a while.
func (r *registrar) answeringMembers(ctx context.Context) (up []discovery.Member) {
	s := r.discovery.Status()
	errs := make([]error, len(s.Members))
	var asking sync.WaitGroup
	for i, m := range s.Members {
		if m.ID != s.ID {
			asking.Go(func() { _, errs[i] = r.askPorts(ctx, m) })
		}
	}
	asking.Wait()
	for i, m := range s.Members {
		if errs[i] == nil {
			up = append(up, m)
		}
	}
	return up
}

func memberNames(members []discovery.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}
