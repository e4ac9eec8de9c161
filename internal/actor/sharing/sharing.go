// Package sharing implements cluster.Shared: resources that their first user opens and their last user releases.
// The documentation of that type is the specification.
package sharing

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// A Table holds the resources that are in use, by key. The zero Table is empty.
type Table[K comparable, V any] struct {
	mu   sync.Mutex // Guards open and its instances. It is never held while waiting.
	open map[K]*instance[V]
}

// A Manager opens and releases the resources of a Table. It has no state of its own.
type Manager[K comparable, V any] struct {
	*Table[K, V]
	// Open acquires the resource of key, calls use with it, and releases it.
	Open func(ctx context.Context, key K, use func(ctx context.Context, v V) error) error
	// Grace limits each wait for a release.
	Grace time.Duration
}

// Use runs body with the resource of key, which it opens if needed. first is true for the earliest user that waited
// for the opening. The ctx of body ends with ctx, and when the resource fails.
func (m *Manager[K, V]) Use(ctx context.Context, key K, body func(ctx context.Context, v V, first bool) error) (err error) {
	scope, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	inst, me, err := m.enter(ctx, key, stop)
	if err != nil {
		return err
	}
	// leave is deferred, so that the resource is released even if body panics.
	defer func() { err = m.leave(ctx, scope, key, inst, me, err) }()
	select {
	case <-inst.opened:
	case <-scope.Done(): // ctx is done, or the opening has failed.
		if m.withdraw(inst, me) {
			return context.Cause(scope)
		}
	}
	return fault.Sane(body(scope, inst.v, inst.first == me))
}

// An instance is one opening of a resource. It goes through these states in order: opening, open (which may be
// skipped), closing, over.
type instance[V any] struct {
	stop   context.CancelCauseFunc // Cancels the ctx of Open.
	task   sync.WaitGroup          // Runs Open. It ends before over is closed, unless it is abandoned.
	opened chan struct{}           // Closed when v and first are there; they do not change afterwards.
	unused chan struct{}           // Closed when the last user has left.
	over   chan struct{}           // Closed when Open has returned, or was given up, and the key is free.
	v      V                       // The resource.
	first  *user                   // The user whose body gets first; nil if none waited.

	// Guarded by the mutex of the Table:
	users   map[*user]struct{} // The calls of Use that have joined and not left.
	entered int                // How many users have joined so far; it numbers their turns.
	isOpen  bool               // opened is closed.
	closing bool               // No new user may join.
	isOver  bool               // over is closed.
	err     error              // Why Open failed, once it is over.
}

// A user is one call of Use.
type user struct {
	turn int                     // Order of arrival, from 0.
	stop context.CancelCauseFunc // Cancels the ctx of its body.
	out  bool                    // It leaves without running its body. Guarded by the mutex of the Table.
}

// enter makes the caller a user of the resource of key. If the resource is closing, enter waits and opens a new
// one. stop cancels the user's body.
func (m *Manager[K, V]) enter(ctx context.Context, key K, stop context.CancelCauseFunc) (*instance[V], *user, error) {
	if m.Open == nil {
		return nil, nil, fmt.Errorf("%w: a Shared without Open", fault.ErrMisuse)
	}
	for ctx.Err() == nil {
		inst, me, err := m.join(ctx, key, stop)
		if me != nil || err != nil {
			return inst, me, err
		}
		select {
		case <-inst.over:
		case <-ctx.Done():
		}
	}
	return nil, nil, context.Cause(ctx)
}

// join makes the caller a user of the resource of key, without waiting. It returns a nil user if the instance is
// closing. The caller must then wait until that instance is over, and try again.
func (m *Manager[K, V]) join(ctx context.Context, key K, stop context.CancelCauseFunc) (*instance[V], *user, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inst := m.open[key]
	switch {
	case inst == nil:
		inst = m.start(ctx, key)
	case ctx.Value(inst) != nil: // It would wait for itself.
		return nil, nil, fmt.Errorf("%w: a resource is used by its own Open", fault.ErrMisuse)
	case inst.closing:
		return inst, nil, nil
	}
	me := &user{turn: inst.entered, stop: stop}
	inst.entered++
	inst.users[me] = struct{}{}
	return inst, me, nil
}

// start begins to open the resource of key. m.mu must be held.
func (m *Manager[K, V]) start(ctx context.Context, key K) *instance[V] {
	inst := &instance[V]{
		opened: make(chan struct{}),
		unused: make(chan struct{}),
		over:   make(chan struct{}),
		users:  make(map[*user]struct{}),
	}
	// Open must outlive its first user, so only inst.stop cancels its ctx. The value under the key inst lets join
	// recognize a Use from within this Open.
	ctx = driver.WithoutUser(context.WithoutCancel(ctx))
	ctx, inst.stop = context.WithCancelCause(context.WithValue(ctx, inst, true))
	if m.open == nil {
		m.open = make(map[K]*instance[V])
	}
	m.open[key] = inst
	inst.task.Go(func() { m.run(ctx, key, inst) })
	return inst
}

// run runs Open. A panic of it, or an exit of its goroutine, is an error.
func (m *Manager[K, V]) run(ctx context.Context, key K, inst *instance[V]) {
	defer inst.stop(nil)
	shutdown.Guard(func() error {
		return m.Open(ctx, key, func(ctx context.Context, v V) error { return m.use(ctx, inst, v) })
	}, func(err error) {
		if cause := context.Cause(ctx); cause != nil && fault.IsCancellation(shutdown.Because(ctx, err), cause) {
			err = nil // The last user asked for this cancel, so it is no failure.
		}
		m.release(key, inst, err)
	})
}

// use implements the function that Open calls with the resource. It returns nil when the last user has left. If ctx
// is done first, the resource has failed: use cancels the users, waits up to Grace for them to leave, and returns the
// cause.
func (m *Manager[K, V]) use(ctx context.Context, inst *instance[V], v V) error {
	if err := m.present(inst, v); err != nil {
		return err
	}
	select {
	case <-inst.unused:
		return nil
	case <-ctx.Done():
	}
	cause := context.Cause(ctx)
	if !m.interrupt(inst, cause) { // No user is left, so the failure has affected none.
		return nil
	}
	timer := time.NewTimer(m.Grace)
	defer timer.Stop()
	select {
	case <-inst.unused:
		return cause
	case <-timer.C:
		return shutdown.Join(cause, m.tooSlow(ctx))
	}
}

// present publishes v to the waiting users, and marks the earliest of them as first. It returns an error if the
// resource was published before.
func (m *Manager[K, V]) present(inst *instance[V], v V) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if inst.isOpen {
		return fmt.Errorf("%w: use was called twice", fault.ErrMisuse)
	}
	for u := range inst.users {
		if !u.out && (inst.first == nil || u.turn < inst.first.turn) {
			inst.first = u
		}
	}
	inst.v, inst.isOpen = v, true
	close(inst.opened)
	return nil
}

// withdraw records that the user me no longer waits for the opening. It reports false if the resource is already
// open, in which case the user runs its body after all.
func (m *Manager[K, V]) withdraw(inst *instance[V], me *user) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	me.out = !inst.isOpen
	return me.out
}

// interrupt cancels the users' bodies with cause, and admits no new users. It reports whether there was any user.
func (m *Manager[K, V]) interrupt(inst *instance[V], cause error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	inst.closing = true
	for u := range inst.users {
		u.stop(cause)
	}
	return len(inst.users) > 0
}

// release frees the key, because Open has ended with err or is given up. A
// second call does nothing.
func (m *Manager[K, V]) release(key K, inst *instance[V], err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if inst.isOver {
		return
	}
	if err == nil && !inst.isOpen && len(inst.users) > 0 {
		err = fmt.Errorf("%w: Open returned without having called use", fault.ErrMisuse)
	}
	inst.closing = true
	inst.isOver = true
	inst.err = err
	for u := range inst.users { // None, unless opening failed or use did not wait.
		u.stop(cmp.Or(err, fault.ErrClosed))
	}
	delete(m.open, key)
	close(inst.over)
}

// leave removes the user me and returns the result of Use. err is the body's error, and scope the body's ctx. The
// last user waits for Open to return. ctx is the one that was passed to Use.
func (m *Manager[K, V]) leave(ctx, scope context.Context, key K, inst *instance[V], me *user, err error) error {
	err = shutdown.Because(scope, err)
	last, wasOpen := m.depart(inst, me)
	if !last {
		return err
	}
	m.settle(ctx, key, inst, wasOpen, context.Cause(scope))
	m.mu.Lock()
	failure := inst.err
	m.mu.Unlock()
	switch {
	case failure == nil, err != nil && fault.IsCancellation(failure, err):
		return err // The failure was its cause, or there is none.
	case ctx.Err() != nil && fault.IsCancellation(err, context.Cause(ctx)):
		// The body only reports the caller's own cancel, so the failure of Open replaces it.
		return failure
	}
	return shutdown.Join(err, failure)
}

// depart removes the user me. It reports whether that was the last user, and whether the resource had been opened.
func (m *Manager[K, V]) depart(inst *instance[V], me *user) (last, wasOpen bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(inst.users, me)
	last = len(inst.users) == 0
	if last {
		inst.closing = true
		close(inst.unused)
	}
	return last, inst.isOpen
}

// settle waits for Open to return. An open resource gets a grace period to close by itself. An opening without users
// is canceled at once, with cause. If Open has not returned Grace after its cancel, settle abandons it and frees the
// key. ctx only names the actor in that error; it does not end the wait.
func (m *Manager[K, V]) settle(ctx context.Context, key K, inst *instance[V], wasOpen bool, cause error) {
	timer := time.NewTimer(m.Grace)
	defer timer.Stop()
	if wasOpen {
		cause = fmt.Errorf("%w: the last user has left", fault.ErrClosed)
		select {
		case <-inst.over:
			return
		case <-timer.C:
			timer.Reset(m.Grace)
		}
	}
	inst.stop(cause)
	select {
	case <-inst.over:
	case <-timer.C:
		m.release(key, inst, fmt.Errorf("release a shared resource: %w", m.tooSlow(ctx)))
	}
}

// tooSlow returns the error for an Open that took too long. Open is a task of the actor of
// ctx.
func (m *Manager[K, V]) tooSlow(ctx context.Context) *fault.TooSlow {
	self, _ := driver.Self(ctx)
	return &fault.TooSlow{Actor: self, Grace: m.Grace.String()}
}
