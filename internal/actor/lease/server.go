package lease

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/transport"
)

// tickInterval is how often a voter looks at the other registrars, and for expired grants.
const tickInterval = 250 * time.Millisecond

// searchSubject is where nodes look for voters. Brokers let nodes publish there.
func searchSubject(realm string) string { return namespace.Of(realm) + "api.lease" }

// requestSubject is where a node sends its requests. Brokers let it publish there, and with keys no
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
	// Voters is how many registrars vote. If zero, this one grants new names only while it is alone.
	Voters int
	// Joins says that the registrar has been told of others, so it is not alone even if none answers.
	Joins bool
	// Others returns what gossip shows. If nil, there are no other registrars.
	Others func() Others
	// MaxLease is the longest lease that it grants, at least [Default]. Without Fresh or Record, it waits for that
	// long after its start.
	MaxLease time.Duration
	// Fresh says that no node can hold a name yet, so the voter need not wait.
	Fresh bool
	// Record is what [Server.Stop] of the last voter has returned, or nil. No voter may have run since, and the caller
	// must have made sure that no later one gets it.
	Record *Record
}

// A Server is the voter of one registrar.
type Server struct {
	cfg   ServerConfig
	start time.Time
	stop  []func()
	wg    sync.WaitGroup

	mu    sync.Mutex // Guards the fields below.
	voter *voter
	roll  roll
}

// Serve votes until Close.
func Serve(cfg ServerConfig) (*Server, error) {
	s := &Server{cfg: cfg, start: time.Now()}
	s.voter = newVoter(newGroup(cfg.Name, cfg.Voters, cfg.Joins), max(cfg.MaxLease, Default), s.start, rand.Uint64(), cfg.Fresh)
	s.voter.resume(cfg.Record)
	s.roll = roll{id: identity.New(), answers: make(map[string]heard)}
	s.tick()
	for subject, receive := range map[string]func(_, _ string, _ []byte){
		searchSubject(cfg.Realm): s.receive, requestSubject(cfg.Realm, "*"): s.receive, inbox(s.roll.id): s.receiveRoll,
		holderSubject(cfg.Realm): s.answerHolder,
	} {
		stop, err := cfg.Bus.Subscribe(subject, "", receive)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("vote on names: %w", err)
		}
		s.stop = append(s.stop, stop)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = append(s.stop, stop)
	s.wg.Go(func() {
		for ticks := time.Tick(tickInterval); ; {
			select {
			case <-ticks:
				s.tick()
				s.callRoll()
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

// Stop ends the voting, and returns the record for the next voter. That is nil unless the voter was alone.
func (s *Server) Stop() (r *Record) {
	s.Close()
	s.do(func(now moment) { r = s.voter.stop(now) }) // A request may still be on its way to the voter.
	return r
}

// IsStarting reports whether the voter grants no new name, because earlier leases may not have expired.
func (s *Server) IsStarting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.start) < s.voter.ready
}

func (s *Server) receive(subject, _ string, data []byte) {
	if r, ok := decodeRequest(s.cfg.Realm, s.cfg.Name, subject, data); ok {
		s.do(func(now moment) { s.voter.handle(now, r) })
	}
}

// decodeRequest returns the request in a message, or false unless it is a valid one for that voter.
func decodeRequest(realm, voter, subject string, data []byte) (*request, bool) {
	var r request
	if cbor.Unmarshal(data, &r) != nil || r.Protocol != release.Protocol {
		return nil, false
	}
	// A request that names a voter can change leases, so its subject must prove which node has sent it.
	isMisaddressed := r.Voter != "" && (r.Voter != voter || subject != requestSubject(realm, r.Node.UUID.String()))
	return &r, !isMisaddressed && r.isValid()
}

func (s *Server) tick() {
	var others Others
	if s.cfg.Others != nil {
		others = s.cfg.Others()
	}
	s.do(func(now moment) {
		s.voter.look(now, others)
		s.voter.expire(now)
	})
}

// do calls f under the lock, and then sends the voter's answers.
func (s *Server) do(f func(moment)) {
	s.mu.Lock()
	now := time.Now()
	f(moment{now.Sub(s.start), now})
	letters := s.voter.letters()
	s.mu.Unlock()
	send(s.cfg.Bus, letters)
}

func send(bus transport.Bus, letters []letter) {
	for _, l := range letters {
		if data, err := cbor.Marshal(l.answer); err == nil {
			_ = bus.Publish(inbox(l.to), "", data) // Nodes repeat what is not answered.
		}
	}
}
