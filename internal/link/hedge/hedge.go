// Package hedge sends a question to one registrar, and to all of them if that one is slow.
package hedge

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// A Bus carries questions and answers.
type Bus interface {
	Publish(subject, reply string, data []byte) error
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error)
}

// ToAll is appended to the subject of a question to send it to all registrars instead of one.
const ToAll = "_all"

// Serve answers requests on subject until stop is called, at most limit at a time. One registrar gets each
// request, unless it is sent to all. If search returns nil, there is no answer.
func Serve(bus Bus, subject string, limit int, search func(request []byte) []byte) (stop func(), err error) {
	var searches sync.WaitGroup
	var mu sync.Mutex // Guards stopped. A handler may still be running when its subscription has ended.
	stopped := false
	slots := make(chan struct{}, limit)
	handle := func(_, reply string, data []byte) {
		if reply == "" {
			return
		}
		request := string(data) // Copy data, because the search outlives this callback.
		// While all slots are taken, further requests queue in the connection. Each search has a deadline.
		slots <- struct{}{}
		mu.Lock()
		defer mu.Unlock()
		if stopped {
			return
		}
		searches.Go(func() {
			defer func() { <-slots }()
			if answer := search([]byte(request)); answer != nil {
				_ = bus.Publish(reply, "", answer) // The node that asked has a deadline.
			}
		})
	}
	stopOne, err := bus.Subscribe(subject, "registrars", handle)
	if err != nil {
		return nil, err
	}
	stopAll, err := bus.Subscribe(subject+ToAll, "", handle)
	if err != nil {
		stopOne()
		return nil, err
	}
	return func() {
		stopOne()
		stopAll()
		mu.Lock()
		stopped = true
		mu.Unlock()
		searches.Wait()
	}, nil
}

// askAgain is the time between further questions to all registrars.
const askAgain = time.Second

// Ask sends a question to one registrar, and returns the first answer. That registrar may be frozen, or the
// question lost. So after slow, and then every askAgain, it also asks all of them. It fails if the first request fails,
// which it does when ctx is done. Of several large answers, only one is fetched for as long as it makes progress.
func Ask(ctx context.Context, bus Bus, subject string, data []byte, slow time.Duration) ([]byte, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	other := make(chan []byte, 1)
	var first lead
	own := first.watch(ctx)
	asking.Go(func() {
		for wait := slow; sleep.For(ctx, wait) == nil; wait = askAgain {
			if first.isAhead(nil) {
				continue
			}
			asking.Go(func() {
				if answer, err := bus.Request(first.watch(ctx), subject+ToAll, data); err == nil {
					select {
					case other <- answer:
					default: // Another answer was faster.
					}
					stop()
				}
			})
		}
	})
	to := subject
	if len(data) > lag.Small { // It may travel in pieces, which a queue group would spread over the registrars.
		to += ToAll
	}
	answer, err := bus.Request(own, to, data)
	if err != nil && len(other) > 0 {
		return <-other, nil
	}
	return answer, err
}

// A lead says which request is getting a large answer.
type lead struct {
	mu      sync.Mutex // Guards what follows.
	request *int       // Only its address matters.
	until   time.Time  // When its next piece is overdue.
}

// watch returns the context for one request. Its answer pauses while that of another request is ahead.
func (l *lead) watch(ctx context.Context) context.Context {
	request := new(int)
	return lag.Watch(ctx, func(time.Duration) {
		for l.isAhead(request) && sleep.For(ctx, askAgain/4) == nil {
		}
		until := time.Now().Add(askAgain + lag.Slack(ctx))
		l.mu.Lock()
		defer l.mu.Unlock()
		l.request, l.until = request, until
	})
}

// isAhead reports whether the answer of another request makes progress. request is nil for one that is not sent yet.
func (l *lead) isAhead(request *int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.request != request && time.Now().Before(l.until)
}
