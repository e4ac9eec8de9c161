package transport

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// denials records the operations that the server refused, for lack of permission or because there are too
// many subscriptions. The server reports each only once, after the call has already returned nil. So the
// errors are kept for as long as the connection lasts.
type denials struct {
	mu        sync.Mutex       // guards all below
	subscribe error            // the first denied subscription, or nil
	publish   error            // the first denied publish, or nil
	system    map[string]error // denials of $SYS subjects, by subject; the bus works without these
}

// systemSubjects is the prefix of the server's own subjects. The operator decides who may use them, and
// Tandem works without them.
const systemSubjects = "$SYS."

// record stores err if it is a denial. It parses the text, which is all that the protocol provides:
// Permissions Violation for Publish to "subject", or for Subscription to "subject".
//
// moved says that the connection has reconnected before. A broker may let a connection answer only the
// requests that it received itself, so answers to earlier requests are then denied. Those requests will be
// repeated, so record ignores such denials.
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
	isLateAnswer := moved && strings.HasPrefix(subject, InboxPrefix) // Its request came before the reconnect.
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
	case !isLateAnswer:
		d.publish = cmp.Or(d.publish, err)
	}
}

// reset forgets the denials of a connection that has ended. The next connection renews all subscriptions, so the server
// denies them again if the cause remains. The denials of $SYS subjects are kept.
func (d *denials) reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.subscribe, d.publish = nil, nil
}

// Denied returns an error if the server restricts this process too much for it to be ready, although the bus
// works. The error is the first denied subscription, or else the first denied publish, or else that the
// server allows only small messages. It names the subject or the setting. Denials of $SYS subjects do not
// count.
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
