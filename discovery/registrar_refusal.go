package discovery

import (
	"errors"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// This file refuses the processes of another protocol (rule 25).

const (
	// namedFor is how long a refused process is still named after its last message. A service manager may start it again
	// and again.
	namedFor = time.Minute
	// Limit (failures): Time for which the runs of a refused node wait for its update, once it has stopped: {}. Their
	// leases and timeouts then count again.
	awaitedFor = 5 * time.Minute
	// maxRefused limits the processes that are remembered. Further ones are refused without a record.
	maxRefused = 16 << 10
)

// refusals remembers the processes that a registrar has lately refused. It is safe for concurrent use, and its zero value
// is ready.
type refusals struct {
	mu     sync.Mutex
	byName map[string]refusal          // by MismatchError.Other, so that all starts of a process are one
	nodes  map[identity.UUID]time.Time // when each instance was last heard
	server time.Time                   // when a registrar was last heard
	swept  time.Time
}

type refusal struct {
	why   *release.MismatchError
	heard time.Time
}

// add records a refusal, and reports whether it is news. node is zero unless the process is a node.
func (t *refusals) add(now time.Time, why *release.MismatchError, node identity.UUID) (isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName, t.nodes = make(map[string]refusal), make(map[identity.UUID]time.Time)
	}
	t.sweep(now)
	if node == (identity.UUID{}) {
		t.server = now
	}
	if _, isKnown := t.nodes[node]; isKnown || node != (identity.UUID{}) && len(t.nodes) < maxRefused {
		t.nodes[node] = now
	}
	_, isKnown := t.byName[why.Other]
	if !isKnown && len(t.byName) >= maxRefused {
		return false
	}
	t.byName[why.Other] = refusal{why, now}
	return !isKnown
}

// sweep forgets the processes that have long been silent, at most once a second. t.mu is held.
func (t *refusals) sweep(now time.Time) {
	if now.Sub(t.swept) < time.Second {
		return
	}
	t.swept = now
	maps.DeleteFunc(t.byName, func(_ string, r refusal) bool { return now.Sub(r.heard) >= namedFor })
	maps.DeleteFunc(t.nodes, func(_ identity.UUID, heard time.Time) bool { return now.Sub(heard) >= awaitedFor })
}

// named returns why each process is refused, by its description.
func (t *refusals) named(now time.Time) map[string]error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	all := make(map[string]error, len(t.byName))
	for name, r := range t.byName {
		all[name] = r.why
	}
	return all
}

// awaited returns the refused instances that may still come back with the ends of their runs.
func (t *refusals) awaited(now time.Time) map[identity.UUID]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	all := make(map[identity.UUID]bool, len(t.nodes))
	for node := range t.nodes {
		all[node] = true
	}
	return all
}

// hasServer reports whether a registrar has lately been refused.
func (t *refusals) hasServer(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Sub(t.server) < namedFor
}

func describeNode(name string) string { return "node " + name }

func describeRegistrar(name, addr string) string { return "server " + name + " at " + addr }

// refuse handles a message on subject for which decodeMessage has returned err. If it is of another protocol, refuse
// tells its sender on reply, unless that is empty.
func (r *Registrar) refuse(subject, reply string, err error) {
	foreign, ok := errors.AsType[*foreignError](err)
	if !ok {
		r.malformed.Add(1)
		return
	}
	// Brokers let no other node publish on a subject that ends so.
	if node := foreign.node; node.Name != "" && strings.HasSuffix(subject, "."+node.UUID.String()) {
		r.recordRefusal(foreign.build, describeNode(node.Name), node.UUID)
	}
	if answer := refusalFor(err); answer != nil && reply != "" {
		_ = r.cfg.Bus.Publish(reply, "", answer) // If it is lost, the next message gets the same answer.
	}
}

// recordRefusal remembers a process of another protocol, and logs it unless it is known. node is zero for a registrar.
func (r *Registrar) recordRefusal(b release.Build, process string, node identity.UUID) {
	why := &release.MismatchError{Theirs: b, Other: process, Self: "server " + r.cfg.Name}
	if r.refusals.add(time.Now(), why, node) {
		// Log: The process that `reason` names takes no part in the cluster. [Update](upgrades.md) the one that is behind.
		r.cfg.Logger.Error("process of another release refused", slog.String("reason", why.Error()))
	}
}

// refused returns why each process is refused, apart from those that have since come back with this protocol.
func (r *Registrar) refused() map[string]error {
	all := r.refusals.named(time.Now())
	if len(all) == 0 {
		return nil
	}
	for _, n := range r.Nodes() {
		if n.State == StateUp {
			delete(all, describeNode(n.Node.Name))
		}
	}
	for _, m := range r.Status().Members {
		delete(all, describeRegistrar(m.Name, m.Addr))
	}
	return all
}
