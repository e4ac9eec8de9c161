package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// A Role says what kind of process a member is.
type Role string

// The roles.
const (
	RoleNode      Role = "node"
	RoleRegistrar Role = "registrar"
)

// A RingConfig says how a process joins the ring of all processes.
type RingConfig struct {
	GossipConfig
	// Realm separates clusters: 1 to 63 of a-z, 0-9 and hyphen. If empty, it is "default".
	Realm string
	// ID is the uuid of this start of the node or registrar. Name is shown to people.
	ID   identity.UUID
	Name string
	Role Role
	// Find returns addresses where members may be, in addition to Seeds. It is called every 5
	// seconds while there is no other member, then every minute. If nil, there are only the Seeds.
	Find func(ctx context.Context) []string
	// Logger gets what memberlist logs, at level debug. If nil, nothing is logged.
	Logger *slog.Logger
}

// A Ring is this process's membership in the ring of all processes of a cluster. It shows which
// processes are alive, without NATS. It carries no registrations.
type Ring struct {
	group     group // not embedded, because the methods of Ring are public
	stop      context.CancelCauseFunc
	closeOnce sync.Once
	closeErr  error
}

// A RingMember is a live process in the ring.
type RingMember struct {
	ID   identity.UUID `json:"id"` // new for each start
	Name string        `json:"name"`
	Role Role          `json:"role"`
	Addr string        `json:"addr"`
}

// ringMeta is what a member tells the others about itself. Memberlist panics if it has more than
// 512 bytes.
type ringMeta struct {
	Name string `json:"n"`
	Role Role   `json:"r"`
}

// maxMetaName limits the bytes of the name in ringMeta. JSON escaping may turn each byte into six.
const maxMetaName = 64

// A member that is not alone calls RingConfig.Find only once in findEvery searches. It must still call it,
// because the two halves of a split ring may not remember each other.
const findEvery = 12

// JoinRing joins the ring. It returns as soon as others can reach this process. It looks for others
// in the background, as long as the ring lives.
func JoinRing(cfg RingConfig) (*Ring, error) {
	r, c, err := newRing(cfg)
	if err != nil {
		return nil, err
	}
	done, stop := context.WithCancelCause(context.Background())
	r.stop = stop
	if err := r.group.open(done, c); err != nil {
		stop(err)
		return nil, fmt.Errorf("join membership: %w", err)
	}
	return r, nil
}

// newRing returns a ring whose group is not open yet, and the configuration of its memberlist.
func newRing(cfg RingConfig) (*Ring, *memberlist.Config, error) {
	cfg.Realm = cmp.Or(cfg.Realm, identity.DefaultRealm)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if err := errors.Join(identity.CheckRealm(cfg.Realm), checkID(cfg.Name, cfg.ID)); err != nil {
		return nil, nil, fmt.Errorf("join membership: %w", err)
	}
	// The suffix makes the label differ from that of the realm's registrars, so the two groups stay apart.
	c, err := cfg.memberlist("tandem-"+cfg.Realm+"-m", cfg.ID, cfg.Logger)
	if err != nil {
		return nil, nil, fmt.Errorf("join membership: %w", err)
	}
	// Shortening the name may split a character, whose remaining bytes are dropped.
	meta, err := json.Marshal(ringMeta{strings.ToValidUTF8(cfg.Name[:min(len(cfg.Name), maxMetaName)], ""), cfg.Role})
	if err != nil {
		return nil, nil, fmt.Errorf("join membership: %w", err)
	}
	r := &Ring{}
	r.group.lookup, r.group.keys = cfg.lookup, cfg.Keys
	// The group calls seeds once per search, always from the same goroutine.
	rounds := 0
	r.group.seeds = func(ctx context.Context) []string {
		rounds++
		// A ring that starts with the addresses of members needs no others for its first search.
		if cfg.Find == nil || rounds == 1 && len(r.group.savedAddrs) > 0 {
			return cfg.Seeds
		}
		if len(r.group.members()) > 1 && rounds%findEvery != 0 { // Once it has other members, it looks for more only rarely.
			return cfg.Seeds
		}
		return slices.Concat(cfg.Seeds, cfg.Find(ctx))
	}
	c.Delegate = metaDelegate(meta)
	c.PushPullInterval = 0 // The member list is the only state, and group_sync.go keeps it in sync.
	return r, c, nil
}

// Addr returns the host and port where others reach this member.
func (r *Ring) Addr() string { return r.group.addr() }

// Members returns all live processes, including this one, sorted by name and uuid.
func (r *Ring) Members() []RingMember {
	members := []RingMember{}
	for _, p := range r.group.members() {
		if m, ok := p.member(); ok {
			members = append(members, m)
		}
	}
	slices.SortFunc(members, func(a, b RingMember) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID.String(), b.ID.String()))
	})
	return members
}

// member decodes p's metadata. ok is false if p is not a Tandem process.
func (p peer) member() (m RingMember, ok bool) {
	id, err := uuid.Parse(p.name)
	var meta ringMeta
	if err != nil || json.Unmarshal([]byte(p.meta), &meta) != nil {
		return m, false
	}
	return RingMember{id, meta.Name, meta.Role, p.addr}, true
}

// Ping reports whether the process with that uuid answers over the ring. It waits for 200
// milliseconds at most. If the process is no member, it returns false at once.
func (r *Ring) Ping(id identity.UUID) bool { return r.group.ping(id.String()) }

// PingAt reports whether the process at that IP address and port answers over the ring. It need not be a member.
func (r *Ring) PingAt(id identity.UUID, addr string) bool { return r.group.pingAt(id.String(), addr) }

// Close leaves the ring and waits for its goroutines, for a few seconds at most. If ctx is done earlier, Close
// returns an error and the shutdown finishes in the background. If ctx is already done, the other members are not
// told. Close may be called twice.
func (r *Ring) Close(ctx context.Context) error {
	r.closeOnce.Do(func() {
		r.stop(fault.ErrClosed)
		r.closeErr = r.group.leave(ctx)
	})
	return r.closeErr
}

// onRingLoss calls lost with the uuid of each member that leaves r or dies from now on. lost must not block, and one
// call may still be running after stop has returned. onRingLoss is not a method, because those of Ring are public.
func onRingLoss(r *Ring, lost func(id identity.UUID)) (stop func()) {
	return r.group.onChange(func(p peer) {
		if id, err := uuid.Parse(p.name); err == nil && !p.alive {
			lost(id)
		}
	})
}

// sampleAddrs returns up to maxSeeds addresses in r: this member's, and those of random others. Like [onRingLoss],
// it is not a method. The random choice spreads the joins of new nodes over the ring.
func sampleAddrs(r *Ring) []string {
	addrs := []string{r.Addr()}
	alive := r.group.members()
	rand.Shuffle(len(alive), func(i, j int) { alive[i], alive[j] = alive[j], alive[i] })
	for _, p := range alive {
		if p.name != r.group.self && len(addrs) < maxSeeds {
			addrs = append(addrs, p.addr)
		}
	}
	return addrs
}

// A metaDelegate gives memberlist this member's encoded ringMeta, and ignores all other callbacks.
type metaDelegate []byte

// NodeMeta implements [memberlist.Delegate].
func (d metaDelegate) NodeMeta(int) []byte { return d }

// NotifyMsg implements [memberlist.Delegate].
func (metaDelegate) NotifyMsg([]byte) {}

// GetBroadcasts implements [memberlist.Delegate].
func (metaDelegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements [memberlist.Delegate].
func (metaDelegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements [memberlist.Delegate].
func (metaDelegate) MergeRemoteState([]byte, bool) {}
