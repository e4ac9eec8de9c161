package enroll

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// This file finds the equal copies that have a directory each.

// roundTimeout is how long a copy waits for a name to resolve, and for a peer to prove the secret.
const roundTimeout = 3 * time.Second

// A PeerList says where all equal copies are, including this one.
type PeerList struct {
	// Entries has the host and the API port of each copy. If there is only one entry, its host resolves to all copies.
	Entries []Server
	Count   int // How many copies there are.

	lookup func(ctx context.Context, name string) ([]string, error) // Tests replace the resolver.
}

// ParsePeers returns the entries in text, which commas or space separate. port is for those that have none.
func ParsePeers(text string, port int) (entries []Server, err error) {
	for i, one := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		addr, err := ParseAddress(one)
		if err != nil || strings.Contains(addr, "/") {
			return nil, fmt.Errorf("entry %d is neither HOST nor HOST:PORT", i+1) // It may be the secret, so it is not quoted.
		}
		host, given := SplitAddress(addr)
		entry := Server{Host: host, API: port}
		if _, _, err := net.SplitHostPort(strings.TrimPrefix(one, "https://")); err == nil {
			entry.API, _ = strconv.Atoi(given) // ParseAddress has checked it.
		}
		if slices.Contains(entries, entry) {
			return nil, fmt.Errorf("it has %s twice", entry.At(entry.API))
		}
		entries = append(entries, entry)
	}
	if len(entries) == 0 {
		return nil, errors.New("it has no address")
	}
	return entries, nil
}

// Resolve returns the host and the API port of each copy, as they are now.
func (p PeerList) Resolve(ctx context.Context) (all []Server, err error) {
	if len(p.Entries) != 1 {
		return slices.Clone(p.Entries), nil
	}
	ctx, stop := context.WithTimeout(ctx, roundTimeout)
	defer stop()
	if p.lookup == nil {
		p.lookup = net.DefaultResolver.LookupHost
	}
	hosts, err := p.lookup(ctx, p.Entries[0].Host)
	isV4 := func(host string) bool {
		ip, err := netip.ParseAddr(host)
		return err == nil && ip.Is4()
	}
	hasV4 := slices.ContainsFunc(hosts, isV4)
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if isV4(host) == hasV4 { // All addresses must answer, but a copy may listen on only one of its two.
			all = append(all, Server{Host: host, API: p.Entries[0].API})
		}
	}
	return all, err
}

// ask returns the answers of all copies to a challenge. A name that does not resolve counts as one that does not answer.
func (p PeerList) ask(ctx context.Context, set secret.Set) []sighting {
	peers, err := p.Resolve(ctx)
	if err != nil {
		return []sighting{{addr: "the name " + p.Entries[0].Host, err: err}}
	}
	ctx, stop := context.WithTimeout(ctx, roundTimeout)
	defer stop()
	round := make([]sighting, len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() {
			s := &round[i]
			s.addr = peer.At(peer.API)
			s.statement, s.err = Client{Addr: s.addr}.askProof(ctx, set)
		})
	}
	wg.Wait()
	return round
}

// CheckPeers returns an error that matches [ErrWrongSecret] or [ErrOtherCluster] if most copies differ from this server,
// which has its keys. If fewer do, the fault may be theirs, so it only logs that, once.
func (s *Service) CheckPeers(ctx context.Context, p PeerList) error {
	isDecisive, err := dissent(p.ask(ctx, s.Secret), s.State.Pin(), p.Count)
	if isDecisive {
		return err
	}
	if err != nil && !s.hasLoggedDissent.Swap(true) {
		// Log: A copy at one of the addresses of `--peers` has another secret, or the keys of another cluster. Correct
		// the wrong settings, or if copies have made clusters of their own, keep one directory and empty the others.
		s.Log.Warn("a peer differs from this copy", slog.String("error", err.Error()))
	}
	return nil
}

// MeetPeers exchanges the ledger with each address of p, until ctx is done. So copies find each other, even if all
// addresses in their ledgers are stale. It is called after [Service.Announce].
func (s *Service) MeetPeers(ctx context.Context, p PeerList) {
	var met []Server
	s.repeat(ctx, peersInterval, "meet the peers", func() error {
		peers, err := p.Resolve(ctx)
		if err != nil {
			return err
		}
		met = slices.DeleteFunc(met, func(known Server) bool { return !slices.Contains(peers, known) })
		strangers := slices.DeleteFunc(peers, func(peer Server) bool { return slices.Contains(met, peer) })
		if len(strangers) == 0 {
			return nil
		}
		l, err := s.State.Ledger()
		if err != nil {
			return err
		}
		for i, err := range s.State.Share(ctx, &l, strangers) {
			if err == nil { // The upkeep reports a listed server that does not answer.
				met = append(met, strangers[i])
			}
		}
		return nil
	})
}

// ReplaceAbsent takes the servers off the list whose place this new one has taken. Until then, the others need it for
// their majority, so they would stop with it. It is called after [Service.Announce].
func (s *Service) ReplaceAbsent(ctx context.Context) error {
	running, err := s.Exchange(ctx)
	if err != nil {
		return err
	}
	absent := s.List().Replaced(running)
	if err := s.ForgetServers(absent); err != nil || len(absent) == 0 {
		return err
	}
	_, err = s.Exchange(ctx)
	return err
}
