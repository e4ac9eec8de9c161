package discovery

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// This file finds out the protocol of other registrars without joining them. They would count a member for their
// majority, although one of another protocol can never vote with them.

// checkPeers asks the registrars at the seeds and saved addresses of cfg. It returns a [*release.MismatchError] if some
// answer before ctx is done, and none of them has this protocol. A cfg that is not valid is left for the start to report.
// With triesPlain, it also hears those that do not encrypt.
func checkPeers(ctx context.Context, cfg RegistrarConfig, triesPlain bool) error {
	saved, _, _ := readState(cfg.State)
	addrs := slices.Concat(cfg.Gossip.Seeds, saved.Peers)
	slices.Sort(addrs)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex // Guards these two.
	var mismatches []*release.MismatchError
	hasOwn := false
	resolver := &group{lookup: net.DefaultResolver.LookupHost}
	forEachAddr(slices.Compact(addrs), func(addr string) {
		forEachAddr(resolver.resolve(ctx, addr), func(at string) {
			mismatch, hasAnswered := scoutAt(ctx, cfg.Realm, cfg.Gossip.Keys, at)
			if !hasAnswered && triesPlain {
				mismatch, _ = scoutAt(ctx, cfg.Realm, nil, at)
			}
			mu.Lock()
			defer mu.Unlock()
			if mismatch != nil {
				mismatches = append(mismatches, mismatch)
			} else if hasAnswered {
				hasOwn = true
				stop()
			}
		})
	})
	if hasOwn || len(mismatches) == 0 {
		return nil
	}
	return slices.MinFunc(mismatches, func(a, b *release.MismatchError) int { return cmp.Compare(a.Other, b.Other) })
}

// scoutAt reads the members of the registrar at addr. mismatch is nil unless that has another protocol.
func scoutAt(ctx context.Context, realm string, keys func() [][]byte, addr string) (mismatch *release.MismatchError, hasAnswered bool) {
	s := &scout{done: ctx, addr: addr}
	gossip := GossipConfig{Keys: keys, transport: s}
	// The gossip logs what is wrong with an address, once the registrar has started.
	c, err := gossip.memberlist(gossipLabel(cmp.Or(realm, identity.DefaultRealm)), identity.New(), slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, false
	}
	c.Alive, s.self = s, c.Name
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, false
	}
	defer list.Shutdown() //nolint:errcheck // It has no port and no members.
	_, err = list.Join([]string{addr})
	return s.mismatch, err == nil
}

// A scout is the transport and the delegate of a memberlist that has no port, and accepts no member, not even itself. So
// its half of a state exchange is empty. Only the goroutine that joins uses it.
type scout struct {
	done       context.Context // ends its connection; a field because memberlist passes no context
	self, addr string
	mismatch   *release.MismatchError
}

var errScout = errors.New("this process only looks")

// NotifyAlive implements [memberlist.AliveDelegate]. A registrar of this protocol has no member of another, so any such
// member decides. The one that answers is the best to name.
func (s *scout) NotifyAlive(n *memberlist.Node) error {
	if n.Name == s.self {
		return errScout
	}
	meta := decodeMeta(string(n.Meta))
	mismatch, ok := errors.AsType[*release.MismatchError](meta.build.Check(describeRegistrar(meta.name, n.Address()), "this server"))
	if ok && (s.mismatch == nil || n.Address() == s.addr) {
		s.mismatch = mismatch
	}
	return errScout
}

// DialTimeout implements [memberlist.Transport].
func (s *scout) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(s.done, "tcp", addr)
	if err == nil {
		context.AfterFunc(s.done, func() { _ = conn.Close() }) // Memberlist may have closed it already.
	}
	return conn, err
}

// DialAddressTimeout implements [memberlist.NodeAwareTransport].
func (s *scout) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return s.DialTimeout(addr.Addr, timeout)
}

// FinalAdvertiseAddr implements [memberlist.Transport]. Nobody learns the address.
func (*scout) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 0, nil
}

// These implement the rest of [memberlist.NodeAwareTransport]. A scout sends no packets, and accepts nothing.

func (*scout) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, errScout }

func (*scout) WriteToAddress([]byte, memberlist.Address) (time.Time, error) {
	return time.Time{}, errScout
}
func (*scout) PacketCh() <-chan *memberlist.Packet { return nil }
func (*scout) StreamCh() <-chan net.Conn           { return nil }
func (*scout) Shutdown() error                     { return nil }
