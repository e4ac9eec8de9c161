//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// join starts a node of the test's own in the cluster.
func (l *local) join(name string) *cluster.Node {
	l.t.Helper()
	return l.joinWith(cluster.Config{Name: name, LinkTimeout: linkTimeout()})
}

// joinWith is join with any settings.
func (l *local) joinWith(cfg cluster.Config) *cluster.Node {
	l.t.Helper()
	cfg.Join = l.nats
	n, err := cluster.Start(soon(l.t), cfg)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() {
		if err := n.Close(); err != nil {
			l.t.Error(err)
		}
	})
	return n
}

// findAll waits until n finds so many actors of a name, and never more: who is slow to
// answer is left out.
func findAll(t *testing.T, n *cluster.Node, name string, many int) (found []*cluster.Portal) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprintf("finding %d of %s", many, name), func() bool {
		var err error
		if found, err = n.FindAll(soon(t), name); len(found) > many {
			t.Fatalf("found %v, want %d", found, many)
		}
		return err == nil && len(found) == many
	})
	return found
}

// listed returns the names of the nodes with actors, as registrar list says.
func (l *local) listed() (nodes []string) {
	l.t.Helper()
	out, errOut, code := run(l.t, nil, "registrar", "list", "-o", "json", "--registrar", l.http)
	var list struct {
		Actors []struct {
			Actor struct{ Node struct{ Name string } }
		}
	}
	if err := json.Unmarshal([]byte(out), &list); code != 0 || err != nil {
		l.t.Fatalf("registrar list: exit %d, %v\n%s%s", code, err, out, errOut)
	}
	for _, a := range list.Actors {
		nodes = append(nodes, a.Actor.Node.Name)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// The main job: the search's output is that of grep, byte for byte.
func TestLocal_searchEqualsGrep(t *testing.T) {
	t.Parallel()
	grep, err := exec.LookPath("grep")
	if err != nil {
		t.Skip("no grep on this machine to compare with")
	}
	const pattern = "func main()"
	root := goSource(t)
	l := startLocal(t)
	got, errOut, code := run(t, nil, "search", "--cluster", l.nats, "--include", "*.go", pattern, root)
	if code != 0 || errOut != "" {
		t.Fatalf("search: exit %d\n%s", code, errOut)
	}
	cmd := exec.CommandContext(soon(t), grep, "-rnF", "--include=*.go", pattern, root)
	cmd.Env = append(cmd.Environ(), "LC_ALL=C")
	want, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if g, w := sorted(got), sorted(string(want)); g != w {
		t.Errorf("search printed %d bytes, grep %d, and they differ", len(g), len(w))
	}
}

func sorted(text string) string {
	lines := strings.SplitAfter(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// One match is enough: the other searchers are canceled, and their spans name
// the canceller, in the trace of the search.
func TestLocal_searchCancelsTheOthers(t *testing.T) {
	t.Parallel()
	sink, err := otlpsink.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	l := startLocal(t, sink.Env()...)
	root := goSource(t)
	out, errOut, code := run(t, sink.Env(), "search", "--cluster", l.nats, "--max", "1", "func", root)
	if code != 0 || strings.Count(out, "\n") != 1 {
		t.Fatalf("search --max 1: exit %d, %q\n%s", code, out, errOut)
	}
	canceled := func(spans []otlpsink.Span) (runs []otlpsink.Span) {
		for _, s := range spans {
			if s.Name == "run searcher/search" && s.Attributes["tandem.task.outcome"] == "canceled" {
				runs = append(runs, s)
			}
		}
		return runs
	}
	spans, err := sink.WaitFor(soon(t), func(spans []otlpsink.Span) bool { return len(canceled(spans)) >= 2 })
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range canceled(spans) {
		if s.Attributes["tandem.cancel.canceller"] != "search" || s.Attributes["tandem.cancel.reason"] != "enough matches" || s.Attributes["tandem.cancel.id"] == "" {
			t.Errorf("span of %v: %v", s.Resource["service.name"], s.Attributes)
		}
	}
	l.prints(2, `context canceled  searcher/search  by search: enough matches$`)
}

// A node is killed: its actors are gone from the registry, a context into it
// ends with LinkLost, and the others do not notice.
func TestLocal_killedNode(t *testing.T) {
	t.Parallel()
	l := startLocal(t)
	n := l.join("observer")
	searchers := findAll(t, n, search.Name, 3)
	victim := searchers[slices.IndexFunc(searchers, func(p *cluster.Portal) bool { return p.ID().Node.Name == "node-3" })]
	query := search.Query{Pattern: []byte("x"), Root: []byte(t.TempDir())}
	killed := time.Now()
	_, err := search.Task.Open(soon(t), victim, query,
		func(ctx context.Context, _ *cluster.Parent[search.Down, search.Up, search.Summary], _ cluster.None) error {
			killed = time.Now()
			if err := syscall.Kill(l.pids[3], syscall.SIGKILL); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		})
	if lost, ok := errors.AsType[*cluster.LinkLost](err); !ok || lost.Peer.Name != "node-3" {
		t.Errorf("the context ended with %v, want LinkLost", err)
	}
	t.Logf("link lost after %v", time.Since(killed).Round(time.Millisecond))
	askUntil(t, "eviction of node-3", func() bool { return !slices.Contains(l.listed(), "node-3") })
	t.Logf("not listed after %v", time.Since(killed).Round(time.Millisecond))
	if got := l.listed(); !slices.Equal(got, []string{"node-1", "node-2"}) {
		t.Errorf("listed are actors of %v", got)
	}
	l.prints(1, `node-3 +ended: signal: killed`)
	l.prints(1, `node-3 +node evicted`)
	for _, p := range findAll(t, n, echo.Name, 2) {
		if got, err := echo.Call.Call(soon(t), p, "still there?"); got != "still there?" || err != nil {
			t.Errorf("%v: %q, %v", p, got, err)
		}
	}
	if code := l.stop(syscall.SIGINT); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
	l.gone()
}

// However node local ends, nothing is left of it.
func TestLocal_leavesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		signal syscall.Signal
		code   int
	}{{syscall.SIGINT, 0}, {syscall.SIGTERM, 0}, {syscall.SIGKILL, -1}} {
		t.Run(tt.signal.String(), func(t *testing.T) {
			l := startLocal(t)
			begun := time.Now()
			if code := l.stop(tt.signal); code != tt.code {
				t.Errorf("exit code %d, want %d", code, tt.code)
			}
			l.gone()
			t.Logf("all gone after %v", time.Since(begun).Round(time.Millisecond))
		})
	}
}

// Who cancels one of several actors of a name is told that the others go on, and how to end them.
func TestLocal_cancelOneActorOrAllOfItsName(t *testing.T) {
	t.Parallel()
	l := startLocal(t)
	for _, node := range []string{"one", "two", "three"} {
		if _, err := l.join(node).Spawn(soon(t), "guest"); err != nil {
			t.Fatal(err)
		}
	}
	out, errOut, code := run(t, nil, "node", "cancel", "--join", l.nats, "guest")
	if code != 0 || out != "canceled guest@three\n" || errOut != "2 more actors of that name go on; --all cancels them too\n" {
		t.Errorf("node cancel: exit %d, %q, %q", code, out, errOut)
	}
	out, errOut, code = run(t, nil, "node", "cancel", "--join", l.nats, "--all", "--as", "alice", "--reason", "too expensive", "guest")
	if code != 0 || out != "canceled guest@two\ncanceled guest@one\n" || errOut != "" {
		t.Errorf("node cancel --all: exit %d, %q, %q", code, out, errOut)
	}
	refusal(t, 3, `"guest"`, "node", "cancel", "--join", l.nats, "--all", "guest")
}

// Pools of one name share their jobs. What they do together is one line, where each job counts once.
func TestLocal_topSumsUpPoolsOfOneName(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pools.yaml")
	if err := os.WriteFile(file, []byte("pools:\n  sleepy: {command: [sleep], protocol: lines, workers: 1}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := localWith(t, nil, "--config", file)
	ctx, stop := context.WithCancel(soon(t))
	var jobs sync.WaitGroup
	defer jobs.Wait()
	defer stop()
	for range 5 {
		jobs.Go(func() {
			r, err := http.NewRequestWithContext(ctx, http.MethodPost, l.gateway+"/v1/actors/sleepy/run", strings.NewReader(`{"args": ["1000"]}`))
			if err != nil {
				t.Error(err)
				return
			}
			if answer, err := http.DefaultClient.Do(r); err == nil { // Those that wait get none.
				_, _ = io.Copy(io.Discard, answer.Body)
				_ = answer.Body.Close()
			}
		})
	}
	askUntil(t, "the line of all pools", func() bool {
		out, _, _ := run(t, nil, "node", "top", "--registrar", l.http)
		return strings.Contains(out, "\nsleepy  3 of 3 workers busy on 3 nodes, 2 jobs wait\n")
	})
}

// An actor is canceled from the shell, and the cluster says by whom and why.
func TestLocal_cancelFromTheShell(t *testing.T) {
	t.Parallel()
	l := startLocal(t)
	out, errOut, code := run(t, nil, "node", "cancel", "--join", l.nats, "--as", "alice", "--reason", "too expensive", "searcher")
	if code != 0 || !strings.HasPrefix(out, "canceled searcher@node-") {
		t.Fatalf("node cancel: exit %d, %q\n%s", code, out, errOut)
	}
	l.prints(1, `actor canceled  searcher  by alice: too expensive$`)

	var list struct {
		Events []struct{ Wave string }
	}
	testkit.Eventually(t, "the event of the cancel", func() bool {
		resp, err := http.Get(l.http + "/v1/events?kind=actor_canceled&actor=searcher")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(&list) == nil && len(list.Events) == 1
	})
	id := list.Events[0].Wave
	out, errOut, code = run(t, nil, "node", "explain", "--registrar", l.http, id[len(id)-8:])
	if code != 0 || !strings.Contains(out, "\ncanceled by alice: too expensive\n") || !strings.Contains(out, "\nalice\n└─ searcher@node-") {
		t.Errorf("node explain: exit %d, %s%s", code, out, errOut)
	}
	if out, errOut, code = run(t, nil, "node", "top", "--registrar", l.http); code != 0 || !strings.HasPrefix(out, "3 of 3 nodes up, 5 actors, 0 jobs") {
		t.Errorf("node top: exit %d, %s%s", code, out, errOut)
	}
}

// What is wrong is said in one line, with a hint.
func TestCommands_wrongInput(t *testing.T) {
	t.Parallel()
	l, nobody := startLocal(t), refusingAddr(t)
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"node local --nodes 0", 2, "error: --nodes 0: out of range\n  hint: give a number from 1 to 64\n"},
		{"node local --http 0.0.0.0:0", 2, "not a loopback address"},
		{"node local --http " + strings.TrimPrefix(l.http, "http://"), 1, "address already in use\n  hint: is another cluster running? "},
		{"node local --nats-listen " + strings.TrimPrefix(l.nats, "nats://"), 1, "address already in use\n  hint: is another cluster running? "},
		{"node frobnicate", 2, "error: unknown command \"frobnicate\"\n  hint: "},
		{"node run --actor nobody", 2, "error: --actor \"nobody\": no such actor\n  hint: built-in actors are echo and searcher\n"},
		{"node run --join nats://" + nobody, 5, "hint: start a registrar with: registrar start"},
		{"node cancel --join " + l.nats + " nobody", 3, "hint: list all actors with: tandem actors"},
		{"registrar find nobody --registrar " + l.http, 3, "  hint: "},
		{"node explain deadbeef --registrar " + l.http, 3, "events reach back to 20"},
		{"node explain nobody --registrar " + l.http, 3, "at least the last six digits"},
		{"node top --registrar http://" + nobody, 5, "  hint: start one with: registrar start; or say where"},
		{"registrar list --registrar http://" + nobody, 5, "  hint: "},
		{"registrar list -o xml", 2, "  hint: "},
		{"search --cluster " + l.nats + " pattern /nonexistent", 2, "/nonexistent"},
	} {
		args := strings.Fields(tt.args)
		out, errOut, code := run(t, nil, args[0], args[1:]...)
		if code != tt.code || out != "" && !strings.HasSuffix(out, " starting a registrar and 3 nodes\n") || !strings.Contains(errOut, tt.want) || strings.Count(errOut, "\n") > 2 {
			t.Errorf("%s: exit %d, want %d with %q; it printed %q and %q", tt.args, code, tt.code, tt.want, out, errOut)
		}
	}
}
