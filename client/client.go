// Package client calls and queues work in a Tandem cluster over HTTPS, without being a node of it. It needs only a token
// with the scope call, from "tandem token login". The name in that token owns the work.
//
//	c, err := client.New(client.Config{URL: "https://tandem.example.com", Token: token})
//	...
//	defer c.Close()
//	run, err := SendMail.Queue(ctx, c.Named("mailer"), mail, cluster.RunOptions{Retries: 3})
//
// The portals of a client work with the methods of [cluster.Func], and give the same errors as those of a node. Values
// travel as JSON, except a whole []byte in a call; see docs/values.md. A call does not wait for a name to appear, and its
// errors have the names of actors, but not their real UUIDs.
//
// In a program that a pool runs for one job, new work joins the tree of that job. If the pool has the setting calls, the
// zero Config uses the token of the job.
package client

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/backend"
	gateway "github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const (
	// learnEvery is how often a client asks for the servers of its cluster, if no answer says that they have changed.
	learnEvery = time.Minute
	// learnTimeout is how long that may delay a request.
	learnTimeout = 2 * time.Second
)

// A Config says which cluster a [Client] uses. The zero Config finds it as the command does.
type Config struct {
	// URL is that of a server, a proxy in front of servers, or a gateway. If empty, it is $TANDEM_GATEWAY, or else that
	// of the saved cluster $TANDEM_USE, of "tandem local", or of the last "tandem login".
	URL string
	// Token is a login token. It also proves that the server is the right one. If empty, it is $TANDEM_TOKEN, or is read
	// from $TANDEM_TOKEN_FILE or $TANDEM_KEYS. A saved token goes only to its saved cluster.
	Token string

	_ [0]func()
}

// A Client is a connection to a cluster. It learns the other servers from the first one that answers, and goes to those
// when that fails. If it uses a saved login, it keeps them there. It is safe for concurrent use.
type Client struct{ session *session }

// New returns a client, which the caller must close. It does not connect, so only a request shows a wrong token, with
// [cluster.ErrDenied]. The error matches [cluster.ErrUnreachable] if neither cfg nor the environment names a cluster.
func New(cfg Config) (*Client, error) {
	s, err := openSession(cfg)
	if err != nil {
		return nil, fmt.Errorf("make a client: %w", usererr.ForProgram(err))
	}
	return &Client{s}, nil
}

// Named returns a portal to the actors with that name. It is for the methods of [cluster.Func]. Opening a task on it,
// sending it, and its own Cancel and Wait fail with [cluster.ErrMisuse].
func (c *Client) Named(name string) *cluster.Portal {
	return cluster.Internal(door.Key{}).Named(c.session, name)
}

// Entity returns a portal like that of [Client.Named], to the one actor with this kind and key; see
// [cluster.Node.Entity]. It takes calls, runs and schedules. [cluster.Portal.WithArg] makes them fail with [cluster.ErrMisuse].
func (c *Client) Entity(kind, key string) *cluster.Portal {
	return cluster.Internal(door.Key{}).Entity(c.session, kind, key)
}

// Close cancels the client's calls, and closes its connections. Runs go on. Open waits and later requests fail with
// [cluster.ErrClosed]. Close may be repeated.
func (c *Client) Close() error {
	if c.session != nil {
		c.session.end()
		c.session.gateway.Close()
	}
	return nil
}

// A session is the state of a [Client]. It is a type of its own, so that Client does not export Try.
type session struct {
	gateway *gateway.Client
	owner   string          // The name in the token, if it has one.
	life    context.Context // Done after Close.
	end     context.CancelFunc

	knowsAuthority bool                      // Only then can it verify further servers.
	learnedAt      atomic.Pointer[time.Time] // nil until a server has answered.
	stamp          webcore.ListStamp
	savedStamp     atomic.Pointer[string] // That of the servers in the saved login. It is never nil.
	login          logins.Cluster         // As it was found. It never changes.
}

func openSession(cfg Config) (*session, error) {
	login, err := findLogin(cfg)
	if err != nil {
		return nil, err
	}
	gw, err := gateway.New(login.Gateway, "")
	if err != nil {
		return nil, usererr.Errorf(usererr.Usage, "give a URL like https://tandem.example.com", "the URL: %w", err)
	}
	trust, err := trustFor(&login, gw.Hosts())
	if err != nil {
		return nil, err
	}
	gw.Authorize(login.Token)
	gw.Trust(trust)
	gw.WorkFor(gateway.ParentOfProcess())
	gw.Expect() // A program may start before its servers.
	s := &session{gateway: gw, login: login, knowsAuthority: trust != nil && strings.HasPrefix(login.Gateway, "https://")}
	s.savedStamp.Store(new(login.Stamp))
	if s.knowsAuthority {
		gw.FailOverTo(login.Gateways)
		gw.Prefer(login.Preferred)
		s.stamp.Set(login.Stamp)
		gw.WatchServers(&s.stamp)
	}
	if name, _, hasName := strings.Cut(login.Token, "~"); hasName && !gw.IsAt(os.Getenv(grant.EnvGateway)) {
		s.owner = name
	}
	s.life, s.end = context.WithCancel(context.Background())
	return s, nil
}

// Try implements [runapi.Backend]. s may be nil.
func (s *session) Try(ctx context.Context, r runapi.Request) runapi.Answer {
	if s == nil {
		return runapi.Fail(runapi.Misuse, "the Client is zero: get one from client.New")
	}
	closed := runapi.Fail(runapi.Closed, "the client is closed")
	if s.life.Err() != nil {
		return closed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.life, func() { cancel(fmt.Errorf("the client is %w", cluster.ErrClosed)) })()
	s.learnServers(ctx)
	r.Owner = s.owner
	a := backend.Backend{Gateway: s.gateway}.Try(ctx, r)
	if ctx.Err() == nil && s.stamp.TakeChange() { // The next request may come when the servers that it knows are gone.
		_ = s.askForServers(ctx) // The next answer says it again.
	}
	if s.life.Err() == nil {
		return a
	}
	s.gateway.Close() // Close has left the connection of this request open.
	if a.Failure != nil && r.Op == runapi.Call {
		return closed
	}
	return a
}

// learnServers asks for the servers of the cluster, if that is due. A failure shows in the request that follows.
func (s *session) learnServers(ctx context.Context) {
	last := s.learnedAt.Load()
	isDue := last == nil || time.Since(*last) >= learnEvery
	if !s.knowsAuthority || !isDue || !s.learnedAt.CompareAndSwap(last, new(time.Now())) {
		return
	}
	if err := s.askForServers(ctx); last == nil && gateway.IsAway(err) {
		s.learnedAt.Store(nil)
	}
}

// askForServers learns the servers of the cluster, and keeps them in the saved login, if the client has one.
func (s *session) askForServers(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, learnTimeout)
	defer stop()
	all, err := s.gateway.Servers(ctx)
	if err != nil {
		return err
	}
	s.gateway.FailOverTo(all.Gateways)
	s.stamp.Set(all.Stamp)
	if before := s.savedStamp.Swap(&all.Stamp); s.login.CA != "" && *before != all.Stamp {
		_ = s.login.Amend(all.SaveIn) // The client works without, and a command can learn the same.
	}
	return nil
}
