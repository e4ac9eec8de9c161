//go:build unix

package server_test

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

// anyPort lets a server choose its ports. On Linux, each process has a loopback address of its own. Otherwise a server
// of another process could choose the ports of one that a test restarts.
var anyPort = loopbackOf(os.Getpid()) + ":0"

func loopbackOf(pid int) string {
	if runtime.GOOS != "linux" {
		return "127.0.0.1"
	}
	return netip.AddrFrom4([4]byte{127, 128 | byte(pid>>16), byte(pid >> 8), byte(pid)}).String()
}

// start starts a server with a greeter, until the test ends.
func start(t *testing.T, cfg server.Config) *server.Server {
	t.Helper()
	ctx, stop := context.WithCancel(testkit.Soon(t))
	defer stop() // The server must outlast it.
	s, err := server.Start(ctx, cfg)
	noError(t, err)
	t.Cleanup(func() { noError(t, s.Close()) })
	_, err = s.Node().Spawn(ctx, "greeter", Greet.Serve(greet))
	noError(t, err)
	return s
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// queueGreeting queues a run, checks its result, and returns its id.
func queueGreeting(t *testing.T, p *cluster.Portal) string {
	t.Helper()
	run, err := Greet.Queue(testkit.Soon(t), p, "Ann", cluster.RunOptions{})
	noError(t, err)
	awaitGreeting(t, p, run.ID())
	return run.ID()
}

func awaitGreeting(t *testing.T, p *cluster.Portal, id string) {
	t.Helper()
	run, err := Greet.FindRun(testkit.Soon(t), p, id)
	noError(t, err)
	if got, err := run.Wait(testkit.Soon(t)); got != "Hello, Ann!" || err != nil {
		t.Fatalf("got %q, %v", got, err)
	}
}

func TestStart_aRestartNeedsOnlyTheDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new dir")
	first := start(t, server.Config{Dir: dir, Listen: anyPort, Node: cluster.Config{Owner: "shop"}})
	id := queueGreeting(t, first.Node().Named("greeter"))
	token, err := first.LoginToken(t.Context(), "shop")
	noError(t, err)
	noError(t, errors.Join(first.Node().Drain(testkit.Soon(t)), first.Close()))

	second := start(t, server.Config{Dir: dir})
	if second.URL() != first.URL() || second.Node().ID().Node.Name != first.Node().ID().Node.Name {
		t.Errorf("%v at %s has become %v at %s", first.Node().ID(), first.URL(), second.Node().ID(), second.URL())
	}
	c, err := client.New(client.Config{URL: second.URL(), Token: token})
	noError(t, err)
	defer c.Close()
	awaitGreeting(t, c.Named("greeter"), id)
}

func TestStart_threeSurviveTheLossOfOne(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	a := start(t, server.Config{Dir: dirs[0], Listen: anyPort})
	id := queueGreeting(t, a.Node().Named("greeter"))
	token, err := a.ServerToken(t.Context())
	noError(t, err)
	b := start(t, server.Config{Dir: dirs[1], Listen: anyPort, Join: a.URL(), Token: token})
	c := start(t, server.Config{Dir: dirs[2], Listen: anyPort, Join: a.URL(), Token: token})
	noError(t, a.Close())
	queueGreeting(t, c.Node().Named("greeter"))
	noError(t, errors.Join(b.Close(), c.Close()))

	alone, stop := context.WithTimeout(t.Context(), time.Second)
	defer stop()
	if _, err := server.Start(alone, server.Config{Dir: dirs[2]}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("one of three servers starts with %v", err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, dir := range dirs[1:] {
		wg.Go(func() { awaitGreeting(t, start(t, server.Config{Dir: dir}).Node().Named("greeter"), id) })
	}
}

func TestStart_threeShareAPostgreSQLDatabase(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	database, dir := pgtest.URL(t), t.TempDir()
	a := start(t, server.Config{Dir: dir, Listen: anyPort, Database: database})
	before := queueGreeting(t, a.Node().Named("greeter"))
	if got := pgtest.Exec(t, database, "SELECT actor FROM tandem_runs"); got != "greeter" {
		t.Errorf("the database has a run of %q, want greeter", got)
	}
	token, err := a.ServerToken(t.Context())
	noError(t, err)
	b := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Database: database, Join: a.URL(), Token: token})
	c := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Database: database, Join: a.URL(), Token: token})
	noError(t, a.Close())
	meanwhile := queueGreeting(t, c.Node().Named("greeter"))
	awaitGreeting(t, b.Node().Named("greeter"), before)

	if _, err := server.Start(testkit.Soon(t), server.Config{Dir: dir}); err == nil || !strings.Contains(err.Error(), "the same database") {
		t.Fatalf("a restart without the database: %v", err)
	}
	awaitGreeting(t, start(t, server.Config{Dir: dir, Database: database}).Node().Named("greeter"), meanwhile)
}

func TestStart_entitiesAnswerOnceItReturns(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	node := cluster.Config{Kinds: []cluster.Kind{{Name: "guest", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{Greet.Serve(greet)}, nil
	}}}}
	a := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Node: node})
	token, err := a.ServerToken(t.Context())
	noError(t, err)
	b := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort, Node: node, Join: a.URL(), Token: token})
	guest := b.Node().Entity("guest", "ann")
	// On a busy machine, this call may time out for other reasons.
	brief, stop := context.WithTimeout(t.Context(), 3*time.Second)
	defer stop()
	if _, err := Greet.Call(brief, guest, "Ann"); err != nil && strings.Contains(err.Error(), "earlier leases") {
		t.Errorf("a server that is ready answers: %v", err)
	}
	_, err = Greet.Call(testkit.Soon(t), guest, "Ann")
	noError(t, err)
}

func TestStart_errorsSayWhatToDo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := start(t, server.Config{Dir: dir, Listen: anyPort})
	token, err := s.ServerToken(t.Context())
	noError(t, err)
	if _, err := s.LoginToken(t.Context(), ""); !errors.Is(err, cluster.ErrMisuse) {
		t.Errorf("a token without an owner: %v", err)
	}
	foreign, err := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort}).ServerToken(t.Context())
	noError(t, err)
	for _, tt := range []struct {
		change func(*server.Config)
		is     error
		text   string
	}{
		{func(c *server.Config) { c.Dir = "" }, cluster.ErrMisuse, "no Dir"},
		{func(c *server.Config) { c.Dir = dir }, nil, "its own Dir"},
		{func(c *server.Config) { c.Listen = "8400" }, cluster.ErrMisuse, "like :8400"},
		{func(c *server.Config) { c.Listen = strings.TrimPrefix(s.URL(), "https://") }, nil, "set Listen"},
		{func(c *server.Config) { c.Advertise = testkit.FreeAddr(t) }, cluster.ErrMisuse, "Advertise"},
		{func(c *server.Config) { c.Database = "mysql:" }, cluster.ErrMisuse, "Database"},
		{func(c *server.Config) { c.Node.Join = s.URL() }, cluster.ErrMisuse, "Node.Join"},
		{func(c *server.Config) { c.Node.Peer = s.Node() }, cluster.ErrMisuse, "Node.Peer"},
		{func(c *server.Config) { c.Node.MaxTasks = -1 }, cluster.ErrMisuse, "MaxTasks"},
		{func(c *server.Config) { c.Join = s.URL() }, cluster.ErrMisuse, "both Join and a token"},
		{func(c *server.Config) { c.Join, c.Token = s.URL(), foreign }, cluster.ErrDenied, "token"},
		{func(c *server.Config) { c.Join, c.Token = testkit.FreeAddr(t), token }, cluster.ErrUnreachable, "check that"},
	} {
		cfg := server.Config{Dir: t.TempDir(), Listen: anyPort}
		tt.change(&cfg)
		_, err := server.Start(testkit.Soon(t), cfg)
		t.Log(err)
		if err == nil || !strings.Contains(err.Error(), tt.text) || strings.Contains(err.Error(), " --") {
			t.Errorf("got %v, want %q and no flag", err, tt.text)
		}
		if tt.is != nil && !errors.Is(err, tt.is) {
			t.Errorf("%v does not match %v", err, tt.is)
		}
	}
}

func TestFromEnv(t *testing.T) {
	testkit.WithoutSettings(t)
	file := filepath.Join(t.TempDir(), "token")
	noError(t, os.WriteFile(file, []byte("secret\r\n"), 0o600))
	t.Setenv("TANDEM_LISTEN", anyPort)
	t.Setenv("TANDEM_JOIN_TOKEN_FILE", file)
	t.Setenv("TANDEM_OWNER", "shop")
	if c := server.FromEnv(); c.Dir != "tandem-data" || c.Token != "secret" || c.Node.Owner != "shop" {
		t.Errorf("got %+v", c)
	}
	t.Setenv("TANDEM_STATE_DIR", t.TempDir())
	t.Setenv("TANDEM_DATABASE_FILE", "password=hidden")
	_, err := server.Start(t.Context(), server.FromEnv())
	if err == nil || !strings.Contains(err.Error(), "TANDEM_DATABASE_FILE") || strings.Contains(err.Error(), "hidden") {
		t.Errorf("got %v, want the variable without its value", err)
	}
}
