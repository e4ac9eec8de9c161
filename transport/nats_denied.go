package transport

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// denials are what the server refused this user, for lack of permission or because there are too many
// subscriptions. It reports each only once, long after the act seemed to succeed. So they are kept for
// as long as the connection lasts.
type denials struct {
	mu        sync.Mutex       // guards all below
	subscribe error            // the first subscription that it denied, or nil
	publish   error            // the first publish, or nil
	system    map[string]error // by subject: questions to the server that we can do without
}

// systemSubjects are the server's own. The operator decides who may use them, and our code works
// without them.
const systemSubjects = "$SYS."

// take records err if it is a denial. The protocol has only a text for it: Permissions Violation
// for Publish to "subject", or for Subscription to.
//
// A broker may allow a connection to answer only the requests that came by it. If the connection
// moves to another broker, answers to earlier requests are denied. The requests will be repeated,
// so this is not an error.
func (d *denials) record(err error, moved bool) {
	if errors.Is(err, nats.ErrMaxSubscriptionsExceeded) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.subscribe = cmp.Or(d.subscribe, fmt.Errorf("this process does not hear everything: %w", err))
		return
	}
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return
	}
	_, subject, _ := strings.Cut(err.Error(), `"`)
	subject, _, _ = strings.Cut(subject, `"`)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case strings.HasPrefix(subject, systemSubjects):
		if d.system == nil {
			d.system = make(map[string]error)
		}
		d.system[subject] = err
	case strings.Contains(err.Error(), "Subscription to"):
		d.subscribe = cmp.Or(d.subscribe, err)
	case moved && strings.HasPrefix(subject, InboxPrefix):
	default:
		d.publish = cmp.Or(d.publish, err)
	}
}

// renew forgets the denials of a connection that has ended. The next one gets its own: it makes all
// subscriptions again.
func (d *denials) reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.subscribe, d.publish = nil, nil
}

// Denied returns the first subscription that the server denied this user, or else the first
// publish, or that the server allows only small messages, or nil. The error names the subject or the
// setting. The bus works, but this process cannot hear or say what it should, so it is not ready.
// Denials of $SYS subjects do not count.
func (n *NATS) Denied() error {
	n.denials.mu.Lock()
	defer n.denials.mu.Unlock()
	err := n.denials.subscribe
	if err == nil {
		err = n.denials.publish
	}
	if size := n.maxPayload.Load(); err == nil && size < minPayload {
		return tooSmall(size)
	}
	if err == nil || !errors.Is(err, nats.ErrPermissionViolation) {
		return err
	}
	return fmt.Errorf("the broker denies this user a permission that it needs: %w", err)
}

// deniedOn returns the denial of a system subject, or nil.
func (n *NATS) deniedOn(subject string) error {
	n.denials.mu.Lock()
	defer n.denials.mu.Unlock()
	return n.denials.system[subject]
}

// deniedSubscription returns the first denied subscription, or nil.
func (n *NATS) deniedSubscription() error {
	n.denials.mu.Lock()
	defer n.denials.mu.Unlock()
	return n.denials.subscribe
}
