package machines

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// maxLookups is how many questions may wait until their sender is known. Senders repeat further ones.
	maxLookups    = 256
	lookupTimeout = 2 * time.Second
	// maxSenders is how many senders are remembered. Beyond that, all are forgotten.
	maxSenders = 64 << 10
)

// The answers of the server whose broker has admitted a node.
const (
	roleTrusted = "trusted"
	roleMachine = "machine"
)

// A Handler gets the messages of a subscription.
type Handler = func(subject, reply string, data []byte)

// A GuardConfig configures a [Guard]. All fields are required.
type GuardConfig struct {
	Realm     string
	Broker    Broker
	IsNeeded  func() bool                      // While it returns false, all requests pass.
	AccessOf  func(owner string) owners.Access // Whether machines may work for owner.
	IsTokenOf func(owner, origin string) bool  // Whether the origin of a job names a valid token of owner.
	Logger    *slog.Logger
}

// A Guard keeps machines from asking what they may not (M1).
//
// A request to the queue can change something, so its subject names its sender, which the broker checks. The other
// questions only read. For them it counts who gets the answer: the broker lets only the node whose uuid is in an inbox read it.
type Guard struct {
	bus     journal.Bus
	cfg     GuardConfig
	prefix  string
	slots   chan struct{}
	life    context.Context
	stop    func()
	lookups sync.WaitGroup

	mu      sync.Mutex               // Guards what follows, and the start of lookups.
	own     string                   // See [Guard.Vouch].
	senders map[identity.UUID]string // What each one is. That never changes.
	claims  map[claim]bool           // Those that nodes have confirmed.
}

// StartGuard returns a guard, which restricts what enrolled machines may ask registrars. Only the broker to which a
// node is connected knows whether it runs on such a machine, so the guard also answers that question for other
// registrars. The caller must close the guard.
func StartGuard(bus journal.Bus, cfg GuardConfig) (*Guard, error) {
	g := &Guard{bus: bus, cfg: cfg, prefix: namespace.Of(cfg.Realm), claims: make(map[claim]bool), slots: make(chan struct{}, maxLookups)}
	g.senders = make(map[identity.UUID]string)
	unsubscribe, err := bus.Subscribe(g.lookupSubject(), "", g.answerLookup)
	if err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(context.Background())
	g.life, g.stop = life, func() { cancel(); unsubscribe() }
	return g, nil
}

// Close stops the guard, and waits for its lookups to end. Requests that wait for a lookup are dropped. The lock keeps
// a new lookup from starting during the wait.
func (g *Guard) Close() {
	g.mu.Lock()
	g.stop()
	g.mu.Unlock()
	g.lookups.Wait()
}

// lookupSubject is where registrars ask each other about a uuid. Nodes can neither publish nor subscribe there.
func (g *Guard) lookupSubject() string { return g.prefix + "reg.login" }

// answerLookup tells a registrar whether the node with that uuid may ask anything (roleTrusted), or runs on an enrolled
// machine, whose requests are restricted. It answers only for its own node, and for a client of this broker, whose label is the
// uuid, a space, and the hash of its machine if it has one.
func (g *Guard) answerLookup(_, reply string, node []byte) {
	if g.isOwn(string(node)) {
		_ = g.bus.Publish(reply, "", []byte(roleTrusted)) // If it is lost, the node repeats its request.
		return
	}
	labels := g.cfg.Broker.Labels()
	// The labels are sorted, so this finds the first that may begin with the uuid.
	i, _ := slices.BinarySearch(labels, string(node))
	if i == len(labels) || !strings.HasPrefix(labels[i], string(node)+" ") {
		return
	}
	answer := roleMachine
	if labels[i] == string(node)+" " {
		answer = roleTrusted
	}
	// If the answer is lost, the node repeats its request, which causes another lookup.
	_ = g.bus.Publish(reply, "", []byte(answer))
}

// Protect wraps handle, the handler for subject, with the rules that restrict the nodes of enrolled machines. All other
// nodes are trusted. Subjects without a rule are not wrapped. A request passes at once if its sender is known to be
// trusted, if any machine may make it, or if no machine is enrolled (IsNeeded is false).
//
// Otherwise the sender is looked up in the background, so handle may be called concurrently. A machine's request then
// passes if it is about an owner for which its node works. Any other is reduced to an allowed one, or refused.
// An unidentified sender gets no answer.
func (g *Guard) Protect(subject string, handle Handler) Handler {
	// A request to all registrars has the suffix ToAll, and follows the same rule.
	topic, isAPI := strings.CutPrefix(strings.TrimSuffix(subject, hedge.ToAll), g.prefix+"api.")
	isQueue := subject == queue.AllSubjects(g.cfg.Realm)
	if isQueue {
		topic = queueTopic
	}
	rule := rules()[topic]
	if !isAPI && !isQueue || rule.allows == nil {
		return handle
	}
	return func(subject, reply string, data []byte) {
		node, isTrusted := g.whoAsks(isQueue, subject, reply)
		if isTrusted || !g.cfg.IsNeeded() || rule.allows(data) {
			handle(subject, reply, data)
			return
		}
		g.withSender(node, func(sender string) {
			if sender == roleTrusted {
				handle(subject, reply, data)
				return
			}
			owner := ownerAsked(topic, data)
			isNamed, isAllowed, err := g.decide(node, owner, isAboutSchedules(topic, data))
			switch instead := narrowed(topic, data); {
			case isAllowed:
				handle(subject, reply, data)
			case instead != nil:
				handle(subject, reply, instead)
			case isNamed:
				_ = g.bus.Publish(reply, "", rule.refusal(whyClosed(owner))) // If it is lost, the sender times out.
			case err == nil: // Otherwise the node repeats its request.
				// If the refusal is lost, the sender times out.
				_ = g.bus.Publish(reply, "", rule.refusal(whyRefused))
			}
		})
	}
}

// whoAsks returns the node whose rights count for a message, or zero, and whether it is known to be trusted.
func (g *Guard) whoAsks(isQueue bool, subject, reply string) (node identity.UUID, isTrusted bool) {
	if !isQueue {
		node = inboxOwner(reply)
		return node, g.Trusts(node)
	}
	node, ok := queue.SenderOf(g.cfg.Realm, subject)
	if !ok {
		return identity.UUID{}, false
	}
	isRegistrar := node == identity.UUID{}
	return node, isRegistrar || g.Trusts(node)
}

// inboxOwner returns the node that alone can read the inbox reply, or zero. The subject of an inbox has that node's
// uuid after its prefix.
func inboxOwner(reply string) (node identity.UUID) {
	rest, isInbox := strings.CutPrefix(reply, transport.InboxPrefix)
	if !isInbox {
		return identity.UUID{}
	}
	text, _, _ := strings.Cut(rest, ".")
	if err := node.UnmarshalText([]byte(text)); err != nil {
		return identity.UUID{}
	}
	return node
}

// cachedRole returns the cached role of node, roleTrusted or roleMachine, or "" if there is none.
func (g *Guard) cachedRole(node identity.UUID) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.senders[node]
}

// withSender looks up in the background whether node may make any request or runs on an enrolled machine, whose
// requests are restricted, and calls f with the result. f is not called if node is zero or unknown to all servers, if
// the guard is closed, or if too many lookups are under way. The sender then repeats its request.
func (g *Guard) withSender(node identity.UUID, f func(sender string)) {
	if node == (identity.UUID{}) {
		return
	}
	g.inBackground(func() {
		ctx, stop := g.lookupContext()
		defer stop()
		if sender := g.lookUp(ctx, node); sender != "" {
			f(sender)
		}
	})
}

// lookupContext limits the lookups for one request.
func (g *Guard) lookupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(g.life, lookupTimeout)
}

// inBackground starts lookup, unless the guard is closed or too many are under way.
func (g *Guard) inBackground(lookup func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.life.Err() != nil {
		return
	}
	select {
	case g.slots <- struct{}{}:
		g.lookups.Go(func() {
			defer func() { <-g.slots }()
			lookup()
		})
	default:
	}
}

// lookUp asks all registrars whether node may make any request (roleTrusted), or runs on an enrolled machine, whose
// requests are restricted. It returns "" without a valid answer. A node's role never changes, so answers are cached. A
// full cache is cleared to bound its memory.
func (g *Guard) lookUp(ctx context.Context, node identity.UUID) string {
	if sender := g.cachedRole(node); sender != "" {
		return sender
	}
	answer, err := g.bus.Request(ctx, g.lookupSubject(), []byte(node.String()))
	sender := string(answer)
	if err != nil || sender != roleTrusted && sender != roleMachine {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.senders) >= maxSenders {
		clear(g.senders)
	}
	g.senders[node] = sender
	return sender
}
