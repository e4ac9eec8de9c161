package lease

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/namespace"
	"github.com/tandem-actors/tandem/transport"
)

// expireInterval is how often a voter looks for expired sessions, to wake the nodes that wait.
const expireInterval = 250 * time.Millisecond

// searchSubject is where nodes look for voters. Brokers of all releases let nodes publish there.
func searchSubject(realm string) string { return namespace.Of(realm) + "api.lease" }

// requestSubject is where a node sends its requests. Brokers of all releases let it publish there, and with keys no
// other node. The registry has the subjects with a registrar's UUID in place of "lease".
func requestSubject(realm, node string) string { return namespace.Of(realm) + "reg.in.lease." + node }

// inbox returns where a node gets its answers.
func inbox(node identity.UUID) string { return transport.InboxPrefix + node.String() + ".lease" }

// A ServerConfig says how a registrar votes.
type ServerConfig struct {
	Bus   transport.Bus
	Realm string
	// Name tells voters apart. A registrar must keep it when it restarts.
	Name string
	// Voters returns how many registrars vote. If it returns an error, this one grants no new names, and nodes get the
	// text. If the number is zero as well, it renews no leases either. If nil, this is the only voter.
	Voters func() (int, error)
	// MaxLease is the longest lease that it grants, at least [Default]. It waits for that long after its start.
	MaxLease time.Duration
	// Fresh says that no node can hold a name yet, so the voter need not wait.
	Fresh bool
}

// A Server is the voter of one registrar.
type Server struct {
	cfg   ServerConfig
	start time.Time
	stop  []func()
	wg    sync.WaitGroup

	mu    sync.Mutex // Guards voter.
	voter *voter
}

// Serve votes until Close.
func Serve(cfg ServerConfig) (*Server, error) {
	s := &Server{cfg: cfg, start: time.Now()}
	s.voter = newVoter(cfg.Name, max(cfg.MaxLease, Default), s.start, rand.Uint64(), cfg.Fresh)
	for _, subject := range []string{searchSubject(cfg.Realm), requestSubject(cfg.Realm, "*")} {
		stop, err := cfg.Bus.Subscribe(subject, "", s.receive)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("vote on names: %w", err)
		}
		s.stop = append(s.stop, stop)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = append(s.stop, stop)
	s.wg.Go(func() {
		for ticks := time.Tick(expireInterval); ; {
			select {
			case <-ticks:
				s.do(s.voter.expire)
			case <-ctx.Done():
				return
			}
		}
	})
	return s, nil
}

// Close ends the voting.
func (s *Server) Close() {
	for _, stop := range s.stop {
		stop()
	}
	s.wg.Wait()
}

func (s *Server) receive(subject, _ string, data []byte) {
	var r request
	if cbor.Unmarshal(data, &r) != nil || r.Voter != "" && (r.Voter != s.cfg.Name || subject != requestSubject(s.cfg.Realm, r.Node.UUID.String())) || !r.isValid() {
		return
	}
	voters, problem := 1, ""
	if s.cfg.Voters != nil {
		var err error
		if voters, err = s.cfg.Voters(); err != nil {
			problem = err.Error()
		}
	}
	s.do(func(now moment) {
		s.voter.problem = problem
		s.voter.handle(now, voters, &r)
	})
}

// do calls f under the lock, and then sends the voter's answers.
func (s *Server) do(f func(moment)) {
	s.mu.Lock()
	now := time.Now()
	f(moment{now.Sub(s.start), now})
	letters := s.voter.letters()
	s.mu.Unlock()
	for _, l := range letters {
		s.send(l)
	}
}

func (s *Server) send(l letter) {
	if data, err := cbor.Marshal(l.answer); err == nil {
		_ = s.cfg.Bus.Publish(inbox(l.to), "", data) // Nodes repeat what is not answered.
	}
}
