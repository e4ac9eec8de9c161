package lease

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// leaveTimeout is how long a copy that stops tries to free the row.
	leaveTimeout = 3 * time.Second
	// A copy keeps the last request of maxMissed nodes, if it has at most maxMissedSize bytes, for missedTime. So if it
	// becomes the host, those nodes need not repeat what they have sent while there was none.
	maxMissed     = 4096
	maxMissedSize = 4096
	missedTime    = time.Second
)

// A SharedConfig says how a copy takes part in the voter that all copies of a database share.
type SharedConfig struct {
	Bus   transport.Bus
	Realm string
	// Name is that of this copy, for operators.
	Name  string
	Table Table
	// MaxLease is the longest lease that it grants, at least [Default].
	MaxLease time.Duration
	// MayHost reports whether the other copies can reach this one. If nil, they can.
	MayHost func() bool
	// Logger may be nil.
	Logger *slog.Logger
}

// A Shared is the part of one copy in the shared voter. It votes while that copy is the host.
type Shared struct {
	cfg   SharedConfig
	start time.Time
	id    identity.UUID // Of its inbox.
	stop  []func()
	wg    sync.WaitGroup

	mu      sync.Mutex // Guards the fields below.
	clock   clock
	host    host
	missed  map[string]missed // By subject.
	news    news
	failure error // Of the last use of the table.
}

// A missed is a request that has arrived while the copy did not vote.
type missed struct {
	data []byte
	at   time.Duration
}

// Share takes part in the voter until Close. It does not wait for the database.
func Share(cfg SharedConfig) (*Shared, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Shared{cfg: cfg, start: time.Now(), id: identity.New(), missed: make(map[string]missed)}
	s.host = host{name: cfg.Name, maxLease: max(cfg.MaxLease, Default), random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))}
	for subject, receive := range map[string]func(_, _ string, _ []byte){
		searchSubject(cfg.Realm): s.receive, requestSubject(cfg.Realm, "*"): s.receive, inbox(s.id): s.receiveRoll,
		holderSubject(cfg.Realm): s.answerHolder, listSubject(cfg.Realm): s.answerList,
	} {
		stop, err := cfg.Bus.Subscribe(subject, "", receive)
		if err != nil {
			s.Close(context.Background())
			return nil, fmt.Errorf("vote on names: %w", err)
		}
		s.stop = append(s.stop, stop)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = append(s.stop, stop)
	s.wg.Go(func() {
		for sleep.For(ctx, s.step(ctx)) == nil {
		}
	})
	s.wg.Go(func() { // It is apart, because the database may hang.
		for s.tick(); sleep.For(ctx, tickInterval) == nil; {
			s.tick()
		}
	})
	return s, nil
}

// Close ends the voting. A host leaves its state for the next one, unless ctx is done first.
func (s *Shared) Close(ctx context.Context) {
	for _, stop := range s.stop {
		stop()
	}
	s.wg.Wait()
	ctx, stop := context.WithTimeout(ctx, leaveTimeout)
	defer stop()
	for pause := time.Duration(0); ; pause = s.step(ctx) {
		var hasRow bool
		var failure error
		s.do(func(now instant) {
			s.host.stop(now.moment)
			hasRow, failure = s.host.tenure != nil, s.failure
		})
		if !hasRow {
			return
		}
		if sleep.For(ctx, pause) != nil {
			// Log: A copy that stops has not reached its database. New entities and singletons wait as after a crash.
			s.cfg.Logger.Warn("leases are not handed over", slog.Any("error", cmp.Or(failure, context.Cause(ctx))))
			return
		}
	}
}

// step reads the row, and writes it if that is due. It returns the pause before the next step.
func (s *Shared) step(ctx context.Context) (pause time.Duration) {
	var wantsState, isWritten bool
	var w *write
	isUnfit := s.cfg.MayHost != nil && !s.cfg.MayHost()
	s.do(func(instant) { wantsState, s.host.isUnfit = s.host.wantsState, isUnfit })
	view, err := s.cfg.Table.Read(ctx, wantsState)
	if err == nil {
		s.do(func(now instant) { w = s.host.read(now, view) })
	}
	if w != nil {
		isWritten, err = s.cfg.Table.Write(ctx, w.run, w.Row)
	}
	var due map[string]missed
	s.do(func(now instant) {
		if isWritten {
			s.host.wrote(w)
		}
		s.failure, pause = err, s.host.pause(now)
		if err != nil {
			pause = watchPause
		}
		if len(s.missed) > 0 && s.host.voting(now) != nil {
			due, s.missed = s.missed, make(map[string]missed)
		}
	})
	for subject, m := range due {
		s.receive(subject, "", m.data)
	}
	return pause
}

func (s *Shared) receive(subject, _ string, data []byte) {
	isHost := false
	s.do(func(now instant) {
		isHost = s.host.voting(now) != nil
		if !isHost && len(s.missed) < maxMissed && len(data) <= maxMissedSize {
			s.missed[subject] = missed{data, now.since}
		}
	})
	if !isHost {
		return
	}
	if r, ok := decodeRequest(s.cfg.Realm, sharedName, subject, data); ok {
		var letters []letter
		s.do(func(now instant) { letters = s.host.handle(now, r) })
		send(s.cfg.Bus, letters)
	}
}

// tick ends the grants that have expired, and asks who votes if that is due.
func (s *Shared) tick() {
	var letters []letter
	var isDue bool
	s.do(func(now instant) {
		maps.DeleteFunc(s.missed, func(_ string, m missed) bool { return now.since-m.at > missedTime })
		letters, isDue = s.host.expire(now), s.news.isDue(now.since)
	})
	send(s.cfg.Bus, letters)
	if isDue {
		askVoters(s.cfg.Bus, s.cfg.Realm, s.id)
	}
}

func (s *Shared) receiveRoll(_, _ string, data []byte) {
	var a answer
	if cbor.Unmarshal(data, &a) != nil || !a.isValid() {
		return
	}
	beginsToWait := false
	s.do(func(now instant) {
		if a.Voter == sharedName {
			beginsToWait = s.news.hear(now.since, &a)
		} else if identity.CheckName(a.Voter) == nil {
			s.host.hearStranger(now.since, a.Voter)
		}
	})
	if beginsToWait {
		// Log: The copy that granted leases has crashed, or the database has restarted. New entities and singletons start
		// after `wait`, and those that run go on.
		s.cfg.Logger.Info("waiting for earlier leases to expire", slog.Duration("wait", a.Wait.Round(time.Second)))
	}
}

// do calls f under the lock.
func (s *Shared) do(f func(instant)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	f(instant{moment{now.Sub(s.start), now}, s.clock.now()})
}
