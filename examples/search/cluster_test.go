//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// timeout limits waits that take milliseconds on an idle machine.
const timeout = testkit.Timeout

// serveNode makes this process a node of the cluster whose URL is its task. The node
// has two actors: a searcher, and one that is killed with its node in the middle.
func serveNode() error {
	url, answer, err := process.Task()
	if err != nil {
		return err
	}
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "far", Join: string(url)})
	if err != nil {
		return err
	}
	defer node.Close()
	if _, err := node.Spawn(ctx, search.Name, search.Endpoint()); err != nil {
		return err
	}
	killed := dying("1:needle\n2:needle\n3:nee", func(ctx context.Context) error {
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		<-ctx.Done()
		return nil
	})
	if _, err := node.Spawn(ctx, "dying", killed); err != nil {
		return err
	}
	if err := answer([]byte("ready")); err != nil {
		return err
	}
	select {} // The test ends this process.
}

// startCluster starts a broker and a registrar.
func startCluster(t *testing.T) (url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	bus, err := transport.Dial(ctx, transport.DialConfig{URL: b.URL(), Name: "registrar"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	r, err := discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "r", Bus: bus})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = r.Close(ctx)
	})
	return b.URL()
}

// startNode starts a process that is a node.
func startNode(t *testing.T, url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	g := process.NewGroup()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := g.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	_, answer, err := g.StartReexec(ctx, process.Command{Stderr: os.Stderr}, []byte(url))
	if err != nil || len(answer) == 0 {
		t.Fatalf("a node did not start: %v", err)
	}
}

func TestSearch_joinsACluster(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	url := startCluster(t)
	root := nastyTree(t)
	if r := runCommand(t, "--cluster", url, "needle", root); r.code != 2 || !strings.Contains(r.stderr, `no actor named "searcher"`) {
		t.Errorf("without a searcher: %+v", r)
	}
	startNode(t, url)
	startNode(t, url)
	want := runCommand(t, "needle", root)
	var got result
	// A searcher that answers slowly is left out, so retry.
	for begun := time.Now(); !strings.Contains(got.stderr, "on 2 searchers") && time.Since(begun) < timeout; {
		got = runCommand(t, "--cluster", url, "-v", "needle", root)
	}
	if got.code != 0 || !strings.Contains(got.stderr, "on 2 searchers") {
		t.Errorf("exit status %d, stderr %.300q", got.code, got.stderr)
	}
	if g, w := lines(got.stdout, ""), lines(want.stdout, ""); !slices.Equal(g, w) {
		t.Errorf("in the cluster %d lines, alone %d", len(g), len(w))
	}
}

func TestSearch_namesTheClusterThatIsNotThere(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	r := runCommand(t, "--cluster=nats://127.0.0.1:1", "x")
	if r.code != 2 || !strings.Contains(r.stderr, "127.0.0.1:1") || strings.Count(r.stderr, "\n") != 1 {
		t.Errorf("exit status %d, stderr %q, want one line with the address", r.code, r.stderr)
	}
}

// A killed process sends no notice, so its peers must detect the loss.
func TestJob_killedSearcherLosesNothing(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	url := startCluster(t)
	startNode(t, url)
	root := t.TempDir()
	files := make(map[string]string)
	for i := range 3 * batchFiles {
		files[fmt.Sprintf("f%03d", i)] = strings.Repeat("needle\n", 5)
	}
	write(t, root, files)

	c := new(client)
	t.Cleanup(c.close)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for _, name := range []string{"near", "own"} {
		if _, err := c.start(ctx, cluster.Config{Name: name, Join: url}); err != nil {
			t.Fatal(err)
		}
	}
	c.node = c.own[0]
	if _, err := c.own[1].Spawn(ctx, "own searcher", search.Endpoint()); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"dying", "own searcher"} {
		p, err := c.node.WaitFor(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		c.searchers = append(c.searchers, p)
	}
	if got := oneByOne(t, c, root, files); !strings.Contains(got, "dying@far is lost: link to far lost") {
		t.Errorf("stderr = %q, want the loss of the link", got)
	}
}
