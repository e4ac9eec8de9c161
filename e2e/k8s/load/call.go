package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/cluster"
)

const (
	callTimeout = 10 * time.Second // for each call
	maxCalls    = 2000             // concurrent calls; further ones fail
)

// call starts n calls each second, until ctx is done, and waits for them.
func (l *load) call(ctx context.Context, n int) {
	var wg sync.WaitGroup
	defer wg.Wait()
	room := make(chan struct{}, maxCalls) // Full: the call fails at once.
	ticker := time.NewTicker(time.Second / time.Duration(n))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		select {
		case room <- struct{}{}:
			wg.Go(func() {
				defer func() { <-room }()
				l.one(ctx)
			})
		default:
			l.record(func(s *Seen) { s.Failed++; s.why("call", errors.New("too many are under way")) })
		}
	}
}

// one makes one call. An actor that refuses the call has not run it, so Try may use another.
func (l *load) one(ctx context.Context) {
	calling, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := l.node.Try(calling, echo.Name, func(p *cluster.Portal) error {
		const text = "hello"
		got, err := echo.Call.Call(calling, p, text)
		if err == nil && got != text {
			err = errors.New("wrong answer: " + got)
		}
		return err
	})
	switch {
	case err == nil:
		l.record(func(s *Seen) { s.Calls++ })
	case ctx.Err() == nil: // Failures while the load stops do not count.
		l.record(func(s *Seen) { s.Failed++; s.why("call", err) })
	}
}
