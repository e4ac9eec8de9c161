package discovery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// How long a client waits for a registrar's answer.
const (
	queryWait  = time.Second // of each try
	queryTries = 3
	hintWait   = 300 * time.Millisecond // one try, if something is known already
	muteFor    = time.Second            // after such a try has failed, what is known is used without another

	tendEvery  = time.Second
	refreshers = 8 // names that are asked for at a time
)

// A patience says how long to wait for a registrar.
type patience struct {
	wait  time.Duration
	tries int
}

var (
	patient   = patience{queryWait, queryTries}
	impatient = patience{hintWait, 1}
)

// A flight is a query that is being asked. Callers that want the same name share it.
type flight struct {
	number    uint64
	asked     time.Time
	done      chan struct{} // closed when what follows is final
	found     []Entry       // on other nodes, the newest first
	err       error
	abandoned bool // the caller that asked gave up, so the result says nothing to others
}

// lookups is what a client needs to look names up. Its lock is taken after the client's own, and
// nothing waits while it is held.
type lookups struct {
	mu      sync.Mutex // guards all below
	view    view
	flights map[string]*flight // by name
	last    uint64             // the last number given to a flight or to a caller that wanted one
	mute    time.Time          // registrars did not answer: until then, what is known is used
	back    time.Time          // when the connection came back
	ended   bool
}

// end lets no new lookup begin.
func (l *lookups) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

// forgetAll forgets all names, and returns them.
func (l *lookups) forgetAll() (all []*known) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.view.names {
		l.view.forget(k)
		all = append(all, k)
	}
	return all
}

// consult returns the actors of that name on other nodes, the newest first. It uses what is known,
// or asks a registrar if nothing is known or it may be out of date. If no registrar answers, it
// returns what is known, and the error. asked reports whether it asked.
func (c *Client) consult(ctx context.Context, name string) (found []Entry, asked bool, err error) {
	now, p := time.Now(), patient
	l := &c.lookups
	l.mu.Lock()
	k := l.view.names[name]
	if k != nil {
		k.used, found = now, k.actors
	}
	_, ok := l.view.best(now, name)
	if _, known := l.view.guess(now, name); known {
		p = impatient
		ok = ok || now.Before(l.mute)
	}
	l.mu.Unlock()
	if ok {
		return found, false, nil
	}
	found, err = c.ask(ctx, name, p)
	return found, true, err
}

// ask asks a registrar for the actors of that name on other nodes. The question is sent after ask
// was called. If there is an error, the result is what is known.
func (c *Client) ask(ctx context.Context, name string, p patience) ([]Entry, error) {
	l := &c.lookups
	for wanted := uint64(0); ; {
		l.mu.Lock()
		l.last++
		if wanted == 0 {
			wanted = l.last
		}
		f := l.flights[name]
		mine := f == nil && !l.ended
		if mine {
			f = &flight{number: l.last, asked: time.Now(), done: make(chan struct{})}
			l.flights[name] = f
		}
		ended := l.ended
		l.mu.Unlock()
		switch {
		case mine:
			c.runFlight(ctx, name, f, p)
		case ended:
			return nil, fault.ErrClosed
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if mine || f.number > wanted && !f.abandoned { // Otherwise it was asked before this call.
			return f.found, f.err
		}
	}
}

// runFlight asks the question of f and ends f.
func (c *Client) runFlight(ctx context.Context, name string, f *flight, p patience) {
	l := &c.lookups
	k, news := c.subscribe(name)
	state := uint8(0)
	f.found, state, f.err = c.query(ctx, name, p)
	f.abandoned = f.err != nil && ctx.Err() != nil
	now := time.Now()
	l.mu.Lock()
	switch {
	case f.err == nil:
		l.view.answered(f.asked, now, k, news, f.found, state)
		l.mute = time.Time{}
	case isSilent(ctx, f.err):
		l.mute = now.Add(muteFor)
	}
	f.found = k.actors
	delete(l.flights, name)
	var idle *known
	if l.view.isIdle(k) {
		l.view.forget(k)
		idle = k
	}
	l.mu.Unlock()
	c.unsubscribeFrom(idle)
	close(f.done)
}

// subscribe remembers a name and subscribes to its news. Without a subscription, what is known is
// only refreshed now and then.
//
// A client subscribes only to names that it uses. Subscribing to all names would bring every
// registration of the cluster to every node.
func (c *Client) subscribe(name string) (k *known, news uint64) {
	l := &c.lookups
	l.mu.Lock()
	k, evicted := l.view.know(time.Now(), name)
	news = k.news
	isNew := k.unsubscribe == nil
	l.mu.Unlock()
	c.unsubscribeFrom(evicted)
	if !isNew {
		return k, news
	}
	unsubscribe, err := c.cfg.Bus.Subscribe(c.subjects.name(name), "", func(_, _ string, data []byte) {
		if m, err := decode(data); err == nil && m.Kind == kindName && m.Name == name { // Another name may have the same hash.
			l.mu.Lock()
			defer l.mu.Unlock()
			l.view.changed(name)
			l.mute = time.Time{} // There is a registrar.
		}
	})
	if err != nil {
		return k, news
	}
	l.mu.Lock()
	late := l.ended || !l.view.isKnown(k) || k.unsubscribe != nil
	if !late {
		k.unsubscribe = unsubscribe
	}
	l.mu.Unlock()
	if late {
		unsubscribe()
	}
	return k, news
}

// unsubscribeFrom ends the subscriptions of forgotten names. It accepts nil.
func (c *Client) unsubscribeFrom(forgotten ...*known) {
	for _, k := range forgotten {
		if k == nil {
			continue
		}
		c.lookups.mu.Lock()
		unsubscribe := k.unsubscribe
		k.unsubscribe = nil
		c.lookups.mu.Unlock()
		if unsubscribe != nil {
			unsubscribe()
		}
	}
}

// An awayError means that this node could ask no registrar because its own connection is down. To
// callers it looks as if no registrar had answered, but it is no evidence against anybody.
type awayError struct{ err error }

func (e *awayError) Error() string        { return fmt.Sprintf("no registrar could be asked: %v", e.err) }
func (e *awayError) Unwrap() error        { return e.err }
func (e *awayError) Is(target error) bool { return target == fault.ErrUnreachable }

// A doubtError means that there may be an actor of that name, though none was found. Only a
// registrar can say that there is none. It is no evidence against anybody.
type doubtError struct{ why string }

func (e *doubtError) Error() string      { return e.why + ", so the actor may be alive: try again" }
func (*doubtError) Is(target error) bool { return target == fault.ErrUnreachable }

// query asks a registrar. The state is that of the answer: there may be more actors.
func (c *Client) query(ctx context.Context, name string, p patience) (others []Entry, state uint8, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(c.done, func() { stop(context.Cause(c.done)) })()
	answer, err := c.askRegistrar(ctx, name, p)
	switch {
	case isSilent(ctx, err):
		return nil, 0, fmt.Errorf("no registrar answered %s: %w", c.inRealm(), err)
	case err != nil && c.cfg.Bus.Err() != nil:
		return nil, 0, &awayError{err}
	case err != nil:
		return nil, 0, fmt.Errorf("no registrar could be asked: %w", err)
	}
	for _, f := range answer.Found {
		if f.Actor.Node.UUID != c.cfg.Node.UUID && f.Actor.Name == name { // This node knows its own actors better, and uuids are no names.
			others = append(others, f.entry())
		}
	}
	if answer.State == answerDoubtful && len(others) == 0 {
		return nil, 0, &doubtError{"registrars may not know all actors at the moment"}
	}
	return distinct(others), answer.State, nil
}

// inRealm is for errors which say that no registrar answered. A misspelled realm looks just like that.
func (c *Client) inRealm() string {
	if c.cfg.Bus.Err() != nil {
		return fmt.Sprintf("in realm %q", c.subjects.realm())
	}
	return fmt.Sprintf("in realm %q (NATS is connected: do the registrars run, and with this realm?)", c.subjects.realm())
}

// askRegistrar sends the question of query. If this node has just found a broker again, the broker's own
// registrar may have started with it and not listen yet. Then askRegistrar repeats the question for
// awayWait, however long the bus has an error: it keeps that of a denied subscription.
func (c *Client) askRegistrar(ctx context.Context, name string, p patience) (*message, error) {
	for refused := (time.Time{}); ; {
		answer, err := c.line.request(ctx, c.subjects.query(), &message{Kind: kindQuery, Name: name, Has: true}, p.wait, p.tries)
		if refused.IsZero() {
			refused = time.Now()
		}
		if !isRefused(err) || !c.wasAway() || time.Since(refused) >= awayWait {
			return answer, err
		}
		select {
		case <-time.After(backEvery):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// wasAway reports whether this node has no connection, or had none a moment ago.
func (c *Client) wasAway() bool {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	return time.Since(c.lookups.back) < awayWait || c.cfg.Bus.Err() != nil
}

// takeNodeNews handles what registrars report about a whole run.
func (c *Client) takeNodeNews(_, _ string, data []byte) {
	m, err := decode(data)
	if err != nil || m.Kind != kindNode || m.Node == c.cfg.Node.UUID {
		return
	}
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	c.lookups.view.nodeNews(time.Now(), m.Node, m.State)
	c.lookups.mute = time.Time{} // There is a registrar.
}

// A restorer is a bus that reports when its connection is back. With other buses, tend checks
// whether they work.
type restorer interface {
	// OnRestore calls f each time, until stop is called.
	OnRestore(f func()) (stop func())
}

// restored handles that the connection is back: news may have been lost.
func (c *Client) restored() {
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	c.lookups.back = time.Now()
	c.lookups.view.changedAll()
}

// tend keeps what is known up to date, in case news was lost, until the client closes.
func (c *Client) tend() {
	ticker := time.NewTicker(tendEvery)
	defer ticker.Stop()
	wasDown := false
	for {
		select {
		case now := <-ticker.C:
			isDown := c.cfg.Bus.Err() != nil
			l := &c.lookups
			l.mu.Lock()
			if wasDown && !isDown {
				l.view.changedAll() // News was lost meanwhile.
			}
			wasDown = isDown
			due, dropped := l.view.tend(now)
			l.mu.Unlock()
			c.unsubscribeFrom(dropped...)
			if !isDown {
				c.refresh(due)
			}
		case <-c.done.Done():
			return
		}
	}
}

// refresh asks registrars for all of the names, but stops when one question fails.
func (c *Client) refresh(names []string) {
	ctx, stop := context.WithCancel(c.done)
	defer stop()
	inParallel(refreshers, names, func(_ int, name string) {
		if ctx.Err() != nil {
			return
		}
		if _, err := c.ask(ctx, name, patience{queryWait, 1}); err != nil {
			stop()
		}
	})
}
