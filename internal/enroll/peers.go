package enroll

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"
)

// peersInterval is how often a server looks up the name of its peers.
const peersInterval = 2 * time.Second

// Peers are the servers of a cluster whose addresses change, as those of pods do. All have the same ports.
type Peers struct {
	Name  string // It resolves to the address of each server.
	Count int    // How many servers the cluster has.

	lookup func(ctx context.Context, name string) ([]string, error) // Tests replace the resolver.
	met    []string                                                 // The present addresses that have answered.
}

// KeepPeers exchanges the ledger with each address that the name of p gets, until ctx is done. So servers find each
// other, even if all addresses in their ledgers are stale. It is called after [Service.Announce].
func (s *Service) KeepPeers(ctx context.Context, p Peers) {
	p.lookup = net.DefaultResolver.LookupHost
	s.repeat(ctx, peersInterval, "meet the servers at "+p.Name, func() error { return s.meet(ctx, &p) })
}

// meet is one round of KeepPeers. It exchanges the ledger with the addresses that have not answered yet. If there are
// none, it forgets surplus servers.
func (s *Service) meet(ctx context.Context, p *Peers) error {
	limited, stop := context.WithTimeout(ctx, connectTimeout)
	defer stop()
	hosts, err := p.lookup(limited, p.Name)
	if err != nil {
		return err
	}
	p.met = slices.DeleteFunc(p.met, func(host string) bool { return !slices.Contains(hosts, host) })
	var strangers []Server
	for _, host := range hosts {
		if !slices.Contains(p.met, host) {
			strangers = append(strangers, Server{Host: host, API: s.self.Load().API})
		}
	}
	if len(strangers) == 0 {
		return s.forgetSurplus(ctx, p)
	}
	l, err := s.State.Ledger()
	if err != nil {
		return err
	}
	var failures error
	for i, err := range s.State.Share(ctx, &l, strangers) {
		if err == nil {
			p.met = append(p.met, strangers[i].Host)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// forgetSurplus removes the servers that are left over after their number was lowered. All of p must have answered. A
// server that is only away must stay, so that a revocation reports that it has not heard.
//
// That takes a majority, except once after a start with a lower number. While a cluster grows, its first server still
// has the old number, and the new ones may be a majority on the other side of a split.
func (s *Service) forgetSurplus(ctx context.Context, p *Peers) error {
	var present []string
	for _, other := range s.Recent().Others("") {
		if slices.Contains(p.met, other.Host) {
			present = append(present, other.Name)
		}
	}
	if len(present) < p.Count {
		return nil
	}
	present = append(present, s.Name)
	if flags, err := s.State.readFlags(); err == nil && flags.IsShrinking {
		return s.finishShrinking(ctx, present, flags)
	}
	if list := s.List(); list.HasMajority(present) {
		return s.ForgetServers(list.Down(present))
	}
	return nil
}

// finishShrinking forgets the servers that are neither present nor running, and records when no surplus is left. One that
// has left the name of the peers but still runs would put itself back on the list.
func (s *Service) finishShrinking(ctx context.Context, present []string, flags listFlags) error {
	running, err := s.Exchange(ctx)
	if err != nil {
		return err
	}
	if err := s.ForgetServers(s.List().Down(append(running, present...))); err != nil {
		return err
	}
	flags.IsShrinking = len(s.List().Names) > flags.Voters
	return s.State.saveFlags(flags)
}
