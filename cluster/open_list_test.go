package cluster_test

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// burst is a little more than the buffers of K-01 hold.
const burst = 20

// bursts opens a context whose child sends a burst to a parent that holds four
// messages as policy says, and reads only when hold returns.
func bursts(w *world, policy cluster.OverrunPolicy, hold func(ctx context.Context)) (got []int, missed uint64, err error) {
	a, b := w.node("a"), w.node("b")
	w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
		err := c.Started(ctx, 1)
		for i := range burst {
			err = errors.Join(err, c.Send(ctx, i))
		}
		return "", err
	}))
	p := w.find(b, "actor").WithBuffer(cluster.Buffer{Size: 4, Overrun: policy})
	_, err = stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
		hold(ctx)
		for i, err := range c.All(ctx) {
			lag, lagged := errors.AsType[*cluster.Lagged](err)
			switch {
			case lagged:
				missed += lag.Missed
			case err != nil:
				return err
			default:
				got = append(got, i)
			}
		}
		return nil
	})
	return got, missed, err
}

// K-01: what happens to a slow receiver is named, by policies that say who is
// protected; there is no flag.
func TestOpenList_K01_policiesHaveNames(t *testing.T) {
	t.Parallel()
	for field := range reflect.TypeFor[cluster.Buffer]().Fields() {
		if field.Type.Kind() == reflect.Bool {
			t.Errorf("Buffer has the flag %s", field.Name)
		}
	}
	for policy, name := range map[cluster.OverrunPolicy]string{
		cluster.OverrunFails: "fails", cluster.OverrunDrops: "drops", cluster.OverrunBlocks: "blocks",
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				got, missed, err := bursts(w, policy, func(context.Context) { time.Sleep(time.Second) })
				o, overrun := errors.AsType[*cluster.Overrun](err)
				if policy.String() != name || overrun != (policy == cluster.OverrunFails) || (!overrun && err != nil) {
					t.Errorf("%v: %v", policy, err)
				}
				switch {
				case overrun && (o.Policy != name || o.Capacity != 4 || len(got) != 0):
					t.Errorf("%+v after %v", o, got)
				case policy == cluster.OverrunDrops && (len(got)+int(missed) != burst || missed == 0 || got[len(got)-1] != burst-1):
					t.Errorf("got %v, missed %d, want the newest of %d", got, missed, burst)
				case policy == cluster.OverrunBlocks && (len(got) != burst || missed != 0 || !slices.IsSorted(got)):
					t.Errorf("got %v, missed %d, want all", got, missed)
				}
			})
		})
	}
}

// K-03: an endpoint without a result returns None, and while there is no result
// there is never a value of it.
func TestOpenList_K03_noResult(t *testing.T) {
	t.Parallel()
	const task = cluster.Task[bool, int, string, int, cluster.None]("task")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", task.Serve(func(ctx context.Context, c *child, _ bool) (cluster.None, error) {
			err := c.Started(ctx, 1)
			for range c.All(ctx) {
			}
			return cluster.None{}, errors.Join(err, ctx.Err())
		}))
		done, cancel := context.WithCancelCause(w.ctx())
		cancel(errOwn)
		for _, n := range []*cluster.Node{a, b} {
			var handle *cluster.Parent[string, int, cluster.None]
			_, err := task.Open(w.ctx(), w.find(n, "actor"), true, func(_ context.Context, c *cluster.Parent[string, int, cluster.None], _ int) error {
				handle = c
				if _, err := c.Result(done); err != errOwn || c.State().Returned {
					t.Errorf("before the end: %v, %+v, want why the wait ended", err, c.State())
				}
				return nil
			})
			if _, e := handle.Result(w.ctx()); err != nil || e != nil || !handle.State().Returned {
				t.Errorf("after the end: %v, %v, %+v", err, e, handle.State())
			}
			_, err = task.Open(w.ctx(), w.find(n, "actor"), true, func(ctx context.Context, c *cluster.Parent[string, int, cluster.None], _ int) error {
				handle = c
				c.Cancel(ctx, nil)
				return nil
			})
			if _, e := handle.Result(w.ctx()); err != nil || !errors.As(e, new(*cluster.Canceled)) || handle.State().Returned {
				t.Errorf("after a cancel: %v, %v, %+v, want no result", err, e, handle.State())
			}
		}
	})
}

// embedded returns the packages of this module that a program runs which embeds a
// node: cluster, and all that it imports.
func embedded(t *testing.T) []string {
	t.Helper()
	packages := []string{"cluster"}
	for i := 0; i < len(packages); i++ {
		eachSource(t, packages[i], func(_ *token.FileSet, _ string, f *ast.File) {
			for _, spec := range f.Imports {
				path, _ := strconv.Unquote(spec.Path.Value)
				pkg, ours := strings.CutPrefix(path, "github.com/tandem-actors/tandem/")
				if ours && !slices.Contains(packages, pkg) {
					packages = append(packages, pkg)
				}
			}
		})
	}
	return packages
}

// eachSource calls visit for every file of a package that is not a test.
func eachSource(t *testing.T, pkg string, visit func(set *token.FileSet, name string, f *ast.File)) {
	t.Helper()
	all, err := filepath.Glob(filepath.Join("..", pkg, "*.go"))
	if err != nil || len(all) == 0 {
		t.Fatalf("no files of %s: %v", pkg, err)
	}
	for _, path := range all {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		set := token.NewFileSet()
		f, err := parser.ParseFile(set, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		visit(set, pkg+"/"+filepath.Base(path), f)
	}
}

// excepted is where a node needs one of them all the same: for the processes that it
// starts, and that are started so. None stops a program of a user's, or waits for
// somebody at a terminal.
var excepted = map[string][]string{
	"internal/process/reexec.go":          {"os.Getenv", "os.Exit", "os.Stdout", "os.Stderr"}, // The process of an actor, which only RunChild ends.
	"internal/process/features_linux.go":  {"os.Getenv"},                                      // Where the shim is.
	"internal/process/restrict_linux.go":  {"os.Getenv"},                                      // Whether there is a secret to withhold.
	"internal/process/shim/shim_linux.go": {"os.Stderr", "os.Exit"},                           // The process between a program and its host.
	"internal/process/shim/shim_other.go": {"os.Stderr", "os.Exit"},                           // The same.
	"internal/process/shim/hide_linux.go": {"os.Stderr"},                                      // The same.
	"internal/actor/stacks/stacks.go":     {"imports runtime/pprof"},                          // Where abandoned tasks are (J-22, J-28).

	// A program asks for these with FromEnv.
	"cluster/env.go":                     {"usertext.Env"},
	"internal/base/usertext/usertext.go": {"os.Getenv"},
	"internal/user/logins/file.go":       {"os.Getenv"},
	"internal/user/nodeenv/nodeenv.go":   {"usertext.Env"},
	"internal/enroll/membership/dirs.go": {"os.Getenv"},
	// Only the worker processes of a pool get here.
	"worker/endpoint.go": {"os.Getenv"},
	"worker/serve.go":    {"os.Getenv", "os.Stderr"},
}

// forbidden are what stops a program, or talks to a terminal: none of them is
// for a library.
var forbidden = []string{
	"runtime.Breakpoint", "os.Stdin", "os.Stdout", "os.Stderr", "os.Exit", "os.Getenv", "usertext.Env", "log.Fatal", "log.Fatalf", "log.Fatalln", "log.Print",
	"log.Printf", "log.Println", "log.Panic", "log.Panicf", "fmt.Print", "fmt.Printf", "fmt.Println", "fmt.Scan", "fmt.Scanf", "fmt.Scanln", "print", "println",
}

// K-04: no breakpoint, no terminal and no exit in what a node runs.
func TestOpenList_K04_noDebugHooks(t *testing.T) {
	testkit.SkipIfShort(t)
	needed := map[string]bool{}
	for _, pkg := range append(embedded(t), "transport/broker") { // Registrars embed that one.
		eachSource(t, pkg, func(set *token.FileSet, name string, f *ast.File) {
			for _, found := range debugHooks(f) {
				if slices.Contains(excepted[name], found.what) {
					needed[name+found.what] = true
				} else {
					t.Errorf("%v: %s", set.Position(found.Pos()), found.what)
				}
			}
		})
	}
	for name, all := range excepted {
		for _, what := range all {
			if !needed[name+what] {
				t.Errorf("%s does not need its exception for %s", name, what)
			}
		}
	}
}

type hook struct {
	ast.Node
	what string
}

func debugHooks(f *ast.File) (found []hook) {
	for _, spec := range f.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		if strings.HasPrefix(path, "golang.org/x/term") || path == "runtime/pprof" || path == "net/http/pprof" {
			found = append(found, hook{spec, "imports " + path})
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		name := ""
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				name = x.Name + "." + n.Sel.Name
			}
		case *ast.CallExpr:
			if x, ok := n.Fun.(*ast.Ident); ok {
				name = x.Name
			}
		case *ast.BasicLit:
			if strings.Contains(n.Value, "/dev/tty") {
				name = "println"
			}
		}
		if slices.Contains(forbidden, name) {
			found = append(found, hook{n, name})
		}
		return true
	})
	return found
}

// K-04: the check finds what it looks for, and an address that makes no sense
// is an error.
func TestOpenList_K04_badAddressIsAnError(t *testing.T) {
	t.Parallel()
	f, err := parser.ParseFile(token.NewFileSet(), "bad.go", `package p; import _ "golang.org/x/term"; func f() { runtime.Breakpoint(); println("/dev/tty"); os.Stdin.Read(nil) }`, 0)
	if err != nil || len(debugHooks(f)) != 5 {
		t.Errorf("found %v, %v, want five", debugHooks(f), err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for _, address := range []string{"nats://[::1", "\x00", "nats://a b", "://"} {
		if n, err := cluster.Start(ctx, cluster.Config{Join: address}); err == nil {
			t.Errorf("joined %q", address)
			_ = n.Close()
		}
	}
}

// K-05: a node that does not answer delays it for CancelGrace, and no longer.
func TestOpenList_K05_cancelIsBounded(t *testing.T) {
	t.Parallel()
	for what, act := range map[string]func(ctx context.Context, p *cluster.Portal, stall func()) error{
		"actor": func(ctx context.Context, p *cluster.Portal, stall func()) error {
			stall()
			return p.Cancel(ctx, nil)
		},
		"context": func(ctx context.Context, p *cluster.Portal, stall func()) error {
			_, err := stream.Open(context.WithoutCancel(ctx), p, 1, func(_ context.Context, c *parent, _ int) error {
				stall()
				c.Cancel(ctx, nil)
				return nil
			})
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			simcluster.Test(t, simcluster.Options{Config: cluster.Config{CancelGrace: time.Second}}, func(t *testing.T, c *simcluster.Cluster) {
				a, b := c.Node("a"), c.Node("b")
				p := spawnOn(t, a, b, stream.Serve(started))
				done, cancel := context.WithCancel(t.Context())
				cancel()
				begin := time.Now()
				err := act(done, p, func() { c.Stall(a) })
				if took := time.Since(begin); !errors.As(err, new(*cluster.TooSlow)) || took != time.Second {
					t.Errorf("after %v %v, want TooSlow after a second", took, err)
				}
				c.Release(a)
			})
		})
	}
}
