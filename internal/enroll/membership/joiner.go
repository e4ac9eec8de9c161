// Package membership makes a machine a member of the cluster of a server, and keeps it one. It gets the machine's key, finds
// the servers, opens tunnels if only their one port is reachable, and notices if the machine is removed.
//
// Commands drive a [Joiner] step by step. Go programs get an [Uplink], which does that for them.
package membership

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/signpost"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
)

// A Config says how a machine finds its cluster.
type Config struct {
	// StateDir has the keys of the machine, and the addresses of its servers.
	StateDir string
	// IsInHome says that StateDir is in a home directory, which other hosts may share.
	IsInHome bool
	// IsExclusive makes this the machine's main node, which locks StateDir and keeps its own state there. Any number of other
	// nodes may run beside it.
	IsExclusive bool
	// Addrs has each host:port that the address of the server may mean, as from [enroll.ParseServer]. A machine that has
	// joined before needs neither Addrs nor Token.
	Addrs []string
	Token string
	// Name is that of the machine. If empty, that of its node.
	Name string
	// RemoveAfter, unless it is zero, makes the machine ephemeral. That of its token takes precedence.
	RemoveAfter time.Duration
	// UsageHint is the hint of the error for a token without Addrs.
	UsageHint string
}

// A Joiner connects one process to the servers of its machine. Its methods are not safe for concurrent use.
type Joiner struct {
	// ExpectsServer makes a new machine wait for a server at whose address nothing listens yet. Set it before Connect.
	ExpectsServer bool

	cfg      Config
	lock     io.Closer // nil unless cfg.IsExclusive
	nodeDir  string    // the state directory of the node; empty unless cfg.IsExclusive
	timeout  time.Duration
	log      *slog.Logger
	moveHint string // how a program gets a new address; empty in a command

	dir       string                 // has the directory of keys; empty if the keys are borrowed
	hostDir   string                 // with a shared home, where this host may get keys of its own; otherwise empty
	addrs     []string               // cfg.Addrs, or the address that the machine remembers
	member    *enroll.Member         // nil until the machine has joined
	absence   error                  // why the machine has had to wait for a server, or nil
	urls      string                 // those of the member at the start
	post      *signpost.Post         // nil with tunnels
	notice    atomic.Pointer[[]byte] // the latest list of servers that Stay has not seen
	strangers []string               // the addresses of other clusters that were logged
	tunnels   tunnels
	seeker    seeker
	expiry    expiry
}

// Open chooses the directories of the machine. It does not use the network. The caller must close the result.
func Open(cfg Config) (j *Joiner, err error) {
	j = &Joiner{cfg: cfg, dir: cfg.StateDir, addrs: cfg.Addrs}
	own := cfg.StateDir
	if cfg.IsInHome {
		if own, err = ownDir(cfg.StateDir, enroll.HostName()); err != nil {
			return nil, err
		}
	}
	j.preferOwnKeys(own)
	if !cfg.IsExclusive {
		return j, nil
	}
	j.nodeDir = own
	if j.lock, err = enroll.LockDir(own); err != nil {
		return nil, err
	}
	return j, nil
}

// Close ends the tunnels, and unlocks the state directory.
func (j *Joiner) Close() {
	j.seeker.stop()
	j.tunnels.close()
	if j.lock != nil {
		_ = j.lock.Close() // Nothing was written.
	}
}

// Dir returns the state directory that has the keys. Connect changes it if a host that shares its home gets its own keys.
func (j *Joiner) Dir() string { return j.dir }

// NodeDir returns the state directory of the machine's main node, or "" for another node.
func (j *Joiner) NodeDir() string { return j.nodeDir }

// URLs returns the NATS servers that the machine knew when it connected.
func (j *Joiner) URLs() string { return j.urls }

// Homes is [enroll.Member.Homes], for a machine that has connected.
func (j *Joiner) Homes() (label string, earlier []string) { return j.member.Homes() }

// TunnelEnds returns what lets a node reach the nodes of servers through their one port.
func (j *Joiner) TunnelEnds() tunneling.Ends { return tunneling.Ends{Dial: j.tunnels.dialNode} }

// Access is what a node needs to enter the cluster of its machine.
type Access struct {
	URLs       string         // of the NATS servers, or of local tunnels to them
	Post       *signpost.Post // keeps URLs up to date; nil with tunnels
	IsTunneled bool
	Keys       string // a directory
	Boot       string // identifies this boot of the system, if the key is on a local disk
}

// Connect makes the machine a member if it is none, for which it waits up to timeout. It fails if the machine was removed.
// node is the name of its node.
func (j *Joiner) Connect(ctx context.Context, node string, timeout time.Duration, log *slog.Logger) (Access, error) {
	j.timeout, j.log = timeout, log
	j.cfg.Name = cmp.Or(j.cfg.Name, node)
	if !j.enrollHost(ctx) {
		if err := j.becomeMember(ctx); err != nil {
			return Access{}, err
		}
	}
	return j.openRoute(ctx, Access{Keys: enroll.KeysIn(j.dir), Boot: j.bootWithKey()})
}

// openRoute completes a with the member's way to NATS.
func (j *Joiner) openRoute(ctx context.Context, a Access) (_ Access, err error) {
	if err := j.followStanding(ctx); err != nil {
		return a, err
	}
	j.urls = j.member.URLs()
	a.URLs, a.IsTunneled = j.urls, j.member.Route.IsTunneled
	if !a.IsTunneled {
		j.post = signpost.New(j.urls, j.member.Advice())
		a.Post = j.post
	}
	j.followServers()
	j.seek(ctx)
	if a.IsTunneled {
		a.URLs, err = j.tunnels.open(ctx, j.log)
	}
	return a, err
}
