package apptools

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A world is a cluster in virtual time, with a Watcher on one node.
type world struct {
	*testing.T
	cluster *simcluster.Cluster
	node    *cluster.Node
	watcher *Watcher

	mu            sync.Mutex // guards the fields below
	tools, absent mcptool.Set
	log           strings.Builder
}

func inWorld(t *testing.T, test func(w *world)) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		w := &world{T: t, cluster: c}
		w.node = w.cluster.Node("gateway")
		w.watcher = NewWatcher(slog.New(slog.NewTextHandler(w, nil)), func(tools, absent mcptool.Set) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.tools, w.absent = tools, absent
		})
		defer w.watcher.Close()
		w.watcher.Start(w.node)
		test(w)
	})
}

func (w *world) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(line)
}

// serve starts a node that runs the named pool, and announces texts.
func (w *world) serve(pool string, texts ...string) (*cluster.Node, *Announcer) {
	n, a := w.cluster.Node(identity.New().String()), new(Announcer)
	if _, err := n.Spawn(w.Context(), pool); err != nil {
		w.Fatal(err)
	}
	w.announce(n, a, texts...)
	return n, a
}

func (w *world) announce(n *cluster.Node, a *Announcer, texts ...string) {
	var all []value.JSON
	for _, text := range texts {
		all = append(all, value.JSON(text))
	}
	if err := a.Set(w.Context(), n, all); err != nil {
		w.Fatal(err)
	}
}

// expect lets some time pass, and checks the tools, which are given like name=actor:description.
func (w *world) expect(wait time.Duration, want string, logged ...string) {
	w.Helper()
	time.Sleep(wait)
	w.mu.Lock()
	defer w.mu.Unlock()
	var got []string
	for _, name := range slices.Sorted(maps.Keys(w.tools)) {
		got = append(got, name+"="+w.tools[name].Actor+":"+w.tools[name].Description)
	}
	if strings.Join(got, " ") != want {
		w.Errorf("the tools are %q, want %q", got, want)
	}
	for _, text := range logged {
		if n := strings.Count(w.log.String(), text); n != 1 {
			w.Errorf("the log has %q %d times, want once:\n%s", text, n, &w.log)
		}
	}
}

// textOf returns an announcement whose tools have the same description.
func textOf(pool, description string, names ...string) string {
	var tools []string
	for _, name := range names {
		tools = append(tools, fmt.Sprintf(`%q:{"description":%q}`, name, description))
	}
	return fmt.Sprintf(`{"pool":%q,"tools":{%s}}`, pool, strings.Join(tools, ","))
}

func TestWatcher_offersToolsWhileANodeServesThem(t *testing.T) {
	inWorld(t, func(w *world) {
		n, a := w.serve("p", textOf("p", "1", "a", "b"))
		w.expect(time.Second, "a=p:1 b=p:1")
		w.announce(n, a, textOf("p", "2", "a"))
		w.expect(time.Second, "a=p:2")
		if err := n.Drain(w.Context()); err != nil {
			w.Fatal(err)
		}
		w.expect(time.Second, "")

		w.serve("q", textOf("q", "1", "c"))
		w.expect(time.Second, "c=q:1")
		if _, err := w.node.CancelAll(w.Context(), "q", nil); err != nil {
			w.Fatal(err)
		}
		w.expect(2*roundInterval, "")
	})
}

func TestWatcher_keepsToolsWhileTheirPoolIsExpected(t *testing.T) {
	inWorld(t, func(w *world) {
		n, _ := w.serve("p", textOf("p", "1", "a"))
		w.expect(time.Second, "a=p:1")
		w.cluster.Kill(n)
		for _, want := range []int{1, 0} {
			w.expect(50*time.Second, "")
			w.mu.Lock()
			if len(w.absent) != want {
				w.Errorf("the absent tools are %v, want %d", w.absent, want)
			}
			w.mu.Unlock()
		}
	})
}

func TestWatcher_choosesOneVersionInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			inWorld(t, func(w *world) {
				for _, i := range order {
					pool := []string{"p", "p", "q"}[i]
					w.serve(pool, textOf(pool, fmt.Sprint(i), "a", fmt.Sprint("only", i)))
					time.Sleep(time.Second)
				}
				w.expect(time.Minute, "a=p:0 only0=p:0 only1=p:1 only2=q:2", "a of the pool q")
			})
		})
	}
}

func TestWatcher_ignoresBadAnnouncementsAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("other")
		n, _ := w.serve("p",
			`[]`,
			textOf("p", strings.Repeat("x", maxBytes), "huge"),
			textOf("other", "1", "foreign"),
			`{"pool":"p","new":1,"tools":{"a":{"description":"1","actor":"other"},"run_cancel":{"description":"1"},"loop":{"description":"1","input":{"$ref":"#"}}}}`)
		silent := read.Serve(func(ctx context.Context, _ value.JSON) (value.JSON, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if _, err := n.Spawn(w.Context(), Name, silent); err != nil {
			w.Fatal(err)
		}
		w.expect(time.Minute, "a=p:1", "not an announcement", "more than 1 MiB", "tools.loop", "tools.run_cancel", "deadline")
	})
}

func TestWatcher_limitsAllAnnouncementsTogether(t *testing.T) {
	inWorld(t, func(w *world) {
		fits := textOf("p", "1", "a")
		n, _ := w.serve("p", fits, textOf("p", "1", "b"))
		time.Sleep(time.Second)
		actors, err := n.QueryAll(w.Context(), Name)
		if err != nil {
			w.Fatal(err)
		}
		full := NewWatcher(slog.New(slog.DiscardHandler), nil)
		defer full.Close()
		full.versions[strings.Repeat(" ", 16<<20-len(fits))] = new(version) // It leaves room for one more.
		taken := map[*version]bool{}
		refusals := 0
		for _, actor := range actors {
			s := &source{actor: actor}
			if err := full.ask(w.Context(), s); err == nil {
				taken[s.version] = true
			} else if s.version == nil && strings.Contains(err.Error(), "more than 16 MiB") {
				refusals++
			}
		}
		if len(taken) != 1 || refusals != 1 {
			w.Errorf("%d announcements are taken and %d are refused, want one of each", len(taken), refusals)
		}
	})
}

func TestAnnouncer_answersOnlyNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("p", textOf("p", "1", "a"))
		ctx := w.node.Internal(door.Key{}).As(w.Context(), "alice", identity.New())
		actor, err := w.node.Find(ctx, Name)
		if err != nil {
			w.Fatal(err)
		}
		if text, err := read.Call(ctx, actor, nil); err == nil {
			w.Errorf("a client has read %s", text)
		}
	})
}

func TestEncode_refusesToolsOfOthers(t *testing.T) {
	t.Parallel()
	for _, tool := range []mcptool.Tool{{Description: "1", Actor: "other"}, {From: "p"}, {Description: "1", Actor: "p", Success: []int{1}}, {Actor: "p"}} {
		if text, err := Encode("p", nil, mcptool.Set{"a": tool}); err == nil {
			t.Errorf("Encode(%+v) = %s, want an error", tool, text)
		}
	}
}

// A tool that decode returns belongs to the announced pool, and can check an argument.
func FuzzDecode(f *testing.F) {
	for _, input := range []string{`{}`, `{"properties":{"a":null}}`, `{"allOf":[null]}`, `{"properties":{"a":{"$ref":"#"}}}`, `{"$REF":"#"}`, `{"dependencies":{"a":{"$ref":"#"}}}`} {
		f.Add([]byte(`{"pool":"p","tools":{"a":{"description":"1","input":` + input + `}}}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		v, _ := decode(text)
		for name, tool := range v.tools {
			o, err := tool.Prepare(name)
			if err != nil || o.Actor != v.pool {
				t.Fatalf("the tool %s of the pool %s is %+v: %v", name, v.pool, tool, err)
			}
			_, _, _ = o.Argument([]byte(`{"a":{"a":null}}`))
		}
	})
}

func TestEncode_keepsTheOptionsOfQueuedTools(t *testing.T) {
	t.Parallel()
	tool := mcptool.Tool{Description: "d", Actor: "app", Endpoint: "f", Detach: true, Priority: new(0), Group: "g", Replace: true}
	text, err := Encode("app", nil, mcptool.Set{"f": tool})
	if err != nil {
		t.Fatalf("Encode = %s, %v", text, err)
	}
	v, err := decode(text)
	if got := v.tools["f"]; err != nil || got.Priority == nil || got.Group != "g" || !got.Replace {
		t.Errorf("the tool arrives as %+v, %v", got, err)
	}
}
