package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

// A Request says how a Go program joins. Its texts are those of cluster.Config, except that Name may be empty.
type Request struct {
	Join, Token, Keys string
	StateDir, Name    string
	Logger            *slog.Logger
}

// An Uplink is the membership of a Go program, which all nodes of its process share. Its methods are safe for concurrent
// use, and their errors are for programs.
type Uplink struct {
	Access
	// Policy is that of the machine when it connected. If no server has said it, PolicyErr is the reason.
	Policy    enroll.Policy
	PolicyErr error
	// Ends lets nodes reach those of servers through their one port.
	Ends tunneling.Ends
	// Server is the address of the server that the program has named.
	Server string
	// Hops has the host of each server, or that of the proxy for all.
	Hops []string
	// Removed is canceled when the servers have removed the machine. Its cause says so.
	Removed context.Context //nolint:containedctx // It is an event with a cause.

	joiner  *Joiner        // Once a node is added, only the goroutine in Stay changes it.
	atStart *enroll.Member // The joiner's member when it connected. It never changes.
	tempDir string         // has the key of a machine without a state directory
	remove  context.CancelCauseFunc
	wg      sync.WaitGroup

	mu    sync.Mutex // Guards what follows.
	nodes map[identity.UUID]follower
	stop  context.CancelFunc // Ends the goroutines. It is nil before the first node.
}

// A follower is a node that uses an [Uplink].
type follower struct {
	bus         transport.Bus
	unsubscribe func() // nil if it hears of no servers
}

// Dial joins the cluster of a server, and waits for that until the deadline of ctx. The caller must close the result.
func Dial(ctx context.Context, r Request) (*Uplink, error) {
	deadline, _ := ctx.Deadline()
	j := &Joiner{ExpectsServer: true, timeout: time.Until(deadline), log: r.Logger, moveHint: "put that into Join or $TANDEM_CLUSTER"}
	j.cfg = Config{Token: r.Token, Name: r.Name}
	u := &Uplink{joiner: j, Server: address.Hide(r.Join), Ends: j.TunnelEnds(), nodes: make(map[identity.UUID]follower)}
	u.Removed, u.remove = context.WithCancelCause(context.Background())
	if err := u.connect(ctx, r); err != nil {
		return nil, errors.Join(u.Explain(ctx, err), u.Close())
	}
	if j.absence != nil { // The named server may have said nothing, so ask all.
		limited, stop := context.WithTimeout(ctx, time.Until(deadline)/3)
		defer stop()
		u.PolicyErr = j.member.Refresh(limited)
		j.followServers()
	}
	u.Policy, u.Hops = j.policy(), j.member.Hops()
	u.atStart = j.member.Copy()
	return u, nil
}

// AskPolicy returns Policy if a server has said it. Otherwise it asks the servers again, like [Joiner.AskPolicy].
func (u *Uplink) AskPolicy(ctx context.Context) (enroll.Policy, error) {
	if u.PolicyErr == nil {
		return u.Policy, nil
	}
	j := Joiner{member: u.atStart.Copy(), cfg: Config{RemoveAfter: u.Policy.RemoveAfter}}
	return j.AskPolicy(ctx)
}

// Homes is [enroll.Member.Homes].
func (u *Uplink) Homes() (label string, earlier []string) { return u.atStart.Homes() }

// connect sets u.Access, from the keys or the token of r.
func (u *Uplink) connect(ctx context.Context, r Request) (err error) {
	j := u.joiner
	for server := range strings.SplitSeq(r.Join, ",") {
		addrs, err := enroll.ParseServer(server)
		if err != nil {
			return err
		}
		j.addrs = append(j.addrs, addrs...)
	}
	switch {
	case r.Keys != "":
		u.Access, err = j.connectWithKeys(ctx, r.Keys)
		return err
	case r.StateDir != "":
		j.dir, err = filepath.Abs(r.StateDir)
	default:
		u.tempDir, err = os.MkdirTemp("", "tandem-keys-")
		j.dir, j.cfg.RemoveAfter = u.tempDir, enroll.DefaultRemoveAfter
	}
	if err != nil {
		return fmt.Errorf("make a directory for the key of this machine: %w (set StateDir or $TMPDIR to one that can be written)", err)
	}
	u.Access, err = j.Connect(ctx, enroll.HostName(), j.timeout, j.log)
	return err
}

// Explain returns what a program should hear if joining with ctx has failed with err.
func (u *Uplink) Explain(ctx context.Context, err error) error {
	isLate := errors.Is(ctx.Err(), context.DeadlineExceeded)
	switch {
	case errors.Is(err, transport.ErrRefused):
		const hint = "if this machine was removed, or the cluster's keys were replaced, join with a new token; "
		err = usererr.Errorf(usererr.Permission, hint+enroll.TokenHint(enroll.Join), "%w", err)
	case usererr.AboutKeys(err) != nil:
		err = usererr.ExplainKeys(err)
	case isLate:
		const hint = "check that the server runs, that this is its address, and that its firewall opens this port"
		err = usererr.Errorf(usererr.Unreachable, hint, "no server answers at %s: %w", u.Server, cmp.Or(u.joiner.absence, err))
		err = usererr.Mark(err, context.DeadlineExceeded)
	}
	return usererr.ForProgram(err)
}

// RejoinIfExpired is that of [Joiner]. Once a node is added, it reports false, because u then rejoins by itself.
func (u *Uplink) RejoinIfExpired(ctx context.Context) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.stop == nil && u.joiner.RejoinIfExpired(ctx)
}

// Close waits for the goroutines of u, ends its tunnels, and deletes the key of an ephemeral machine. No node may be left.
func (u *Uplink) Close() error {
	if u.stop != nil {
		u.stop()
	}
	u.wg.Wait()
	u.joiner.Close()
	return os.RemoveAll(u.tempDir)
}

// Add keeps the machine in step with its servers for a node that has connected with bus, until that calls [Uplink.Drop].
func (u *Uplink) Add(node identity.UUID, bus transport.Bus) {
	// Without the subscription, the machine still asks for the servers from time to time.
	unsubscribe, _ := bus.Subscribe(enroll.ServersSubject(identity.DefaultRealm, node.String()), "", u.joiner.Hear)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.nodes[node] = follower{bus, unsubscribe}
	if u.stop != nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	u.stop = stop
	u.wg.Go(func() {
		if err := u.joiner.Stay(ctx, u.isConnected); err != nil {
			u.remove(usererr.ForProgram(err))
		}
	})
}

// Drop undoes Add.
func (u *Uplink) Drop(node identity.UUID) {
	u.mu.Lock()
	f := u.nodes[node]
	delete(u.nodes, node)
	u.mu.Unlock()
	if f.unsubscribe != nil {
		f.unsubscribe()
	}
}

// isConnected reports whether all nodes have their connections to NATS.
func (u *Uplink) isConnected() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, f := range u.nodes {
		if f.bus.Err() != nil {
			return false
		}
	}
	return true
}

// Describe tells the servers about a node, for their list of machines, until stop is called.
func (u *Uplink) Describe(node identity.UUID, bus transport.Bus) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			d := enroll.Describe(u.Keys, u.Boot, u.IsTunneled)
			_ = bus.Publish(enroll.DescriptionSubject(identity.DefaultRealm, node.String()), "", d.Encode()) // It is repeated.
			_ = sleep.For(ctx, enroll.DescribeInterval)                                                      // The loop notices the stop.
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
