package node

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestTop_drawsWhatRunsWhere(t *testing.T) {
	now := time.Date(2026, 12, 1, 12, 0, 0, 0, time.Local)
	id := func(n byte) (id identity.UUID) { id[15] = n; return id }
	a, b := identity.NodeID{Name: "a", UUID: id(1)}, identity.NodeID{Name: "b\x1b[2J", UUID: id(2)}
	echo, gone := identity.ActorID{Name: "echo", UUID: id(3), Node: a}, identity.ActorID{Name: "gone", UUID: id(4), Node: a}
	s := snapshot{
		nodes:  httpapi.Nodes{Nodes: []discovery.NodeRecord{{Node: a, State: discovery.StateUp, Version: "9.0.0"}, {Node: b, State: discovery.StateSuspect, Reason: "no answer"}}},
		actors: httpapi.Actors{Total: 3, Actors: []discovery.Record{{Entry: discovery.Entry{Actor: echo}}}},
		contexts: httpapi.Contexts{Total: 2, Silent: []identity.NodeID{b}, Contexts: []httpapi.Running{
			{Job: id(5), Actor: echo, Endpoint: "run", Opener: gone, Since: now.Add(-1500 * time.Millisecond)},
			{Job: id(6), Actor: gone, Endpoint: "run", Opener: echo, Since: now.Add(time.Hour), Canceller: echo, Reason: "enough"},
		}, Pools: []journal.Pool{{Actor: echo, Workers: 4, Busy: 1, Idle: 3, Failed: 2}}, Names: []httpapi.PoolName{
			{Name: "transcode", Nodes: 3, Workers: 12, Busy: 12, Waiting: 52}, {Name: "x\x1b[2J", Nodes: 2, Workers: 2, Busy: 1, Idle: 1, Waiting: 1},
		}},
	}
	want := `1 of 2 nodes up, 3 actors, 2 jobs  12:00:00

transcode  12 of 12 workers busy on 3 nodes, 52 jobs wait
x�[2J  1 of 2 workers busy on 2 nodes, 1 job waits

a  up  version 9.0.0
  echo  1 of 4 workers busy, jobs waiting: 0, failed workers: 2
    run 00000005  for gone@a  1.5s
  gone
    run 00000006  for echo@a  0s  canceled by echo@a: enough

b�[2J  suspect  version unknown  no answer

and 2 more actors

b�[2J did not report what it runs`
	if diff := cmp.Diff(want, strings.Join(s.lines(now), "\n")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTop_showsTheHealthOfPools(t *testing.T) {
	for want, p := range map[string]journal.Pool{
		"FAILING: no room, jobs waiting: 0, failed workers: 0":                           {Workers: 2, Down: true, Reason: "no room"},
		"NO WORKING WORKER, jobs waiting: 0, failed workers: 7":                          {Workers: 2, Starting: 1, Failed: 7, Down: true},
		"0 of 2 workers busy, jobs waiting: 0, failed workers: 0":                        {Workers: 2},
		"1 of 2 workers busy, jobs running: 5 of 16, jobs waiting: 0, failed workers: 0": {Workers: 2, Busy: 1, Concurrency: 8, Running: 5},
	} {
		if got := describePool(p); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	s := snapshot{contexts: httpapi.Contexts{Names: []httpapi.PoolName{{Name: "llm", Nodes: 3, Workers: 3, Down: 1}}}}
	if got, want := s.lines(time.Time{})[2], "llm  0 of 3 workers busy on 3 nodes, 0 jobs wait, NO WORKING WORKER on 1 of them"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.contexts.Pools = []journal.Pool{{Down: true, Reason: "no room"}}
	s.contexts.Pools[0].Actor.Name = "llm"
	if got, want := s.lines(time.Time{})[2], "llm  0 of 3 workers busy on 3 nodes, 0 jobs wait, CANNOT STORE FILES on 1 of them"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTop_showsQueuedRuns(t *testing.T) {
	t.Parallel()
	now := time.Now()
	s := snapshot{queues: queue.Status{Queues: []queue.Queue{
		{Actor: "idle"},
		{Actor: "model", Waiting: 1992, Ready: 1980, Held: 2, Running: 8, Oldest: now.Add(-time.Minute), Actors: 3, Failing: []string{"b\x1b"}},
		{Actor: "zero", Waiting: 1, Ready: 1, Oldest: now},
	}}}
	want := []string{
		"",
		"model  1992 queued runs wait, the oldest for 1m0s, 10 for their group or batch, 8 running, 2 ON HOLD, FAILING on b�",
		"zero  1 queued run waits, the oldest for 0s, NO POOL",
	}
	if diff := cmp.Diff(want, s.lines(now)[1:]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	s = snapshot{queueErr: queue.ErrNoDispatcher}
	if got := s.lines(now); len(got) != 3 || !strings.Contains(got[2], "UNKNOWN") {
		t.Errorf("without a dispatcher: %q", got)
	}
}

func TestTop_showsUnknownRunsIn80Columns(t *testing.T) {
	t.Parallel()
	now := time.Now()
	b := queue.SilentNode{Node: identity.NodeID{Name: "b\x1b", UUID: identity.New()}, Runs: 2, Behind: 5, SettlesAt: now.Add(168*time.Hour - time.Second)}
	s := snapshot{queues: queue.Status{
		Queues: []queue.Queue{{Actor: "model", Running: 3, Unknown: 2, Actors: 1}},
		Silent: append(make([]queue.SilentNode, maxSilentNodes), b),
	}}
	got := screen(s.lines(now), 80)
	for _, want := range []string{
		"3 running, 2 of them UNKNOWN", "b�  SILENT, unknown runs: 2, held up: 5", "settled in 167h59m59s", "now with:",
		`tandem evict --dead --reason gone \`, "      " + b.Node.UUID.String(), "further silent nodes with unknown runs: 1",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestTop_showsDrainingNodes(t *testing.T) {
	s := snapshot{nodes: httpapi.Nodes{Nodes: []discovery.NodeRecord{
		{Node: identity.NodeID{Name: "a"}, State: discovery.StateUp},
		{Node: identity.NodeID{Name: "b"}, State: discovery.StateUp, Draining: true},
		{Node: identity.NodeID{Name: "c"}, State: discovery.StateEvicted, Draining: true},
	}}}
	want := "2 of 3 nodes up (1 draining), 0 actors, 0 jobs  00:00:00\n\na  up  version unknown\n\nb  draining  version unknown\n\nc  evicted  version unknown"
	if diff := cmp.Diff(want, strings.Join(s.lines(time.Time{}), "\n")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Chinese characters take two columns. A line that is too long would push the others down.
func TestTop_linesFitTheTerminal(t *testing.T) {
	got := screen([]string{"节点一号  up", "node-1  up", "e\u0301te\u0301  up"}, 7)
	if want := "\x1b[H节点一\x1b[K\r\nnode-1 \x1b[K\r\ne\u0301te\u0301  up\x1b[K\x1b[J"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// readKeys passes on only keys with a function, and the end of the input.
func TestTop_readsKeys(t *testing.T) {
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	keys := make(chan string)
	go readKeys(t.Context(), in, keys)
	if _, err := out.WriteString("x\x1b[B\x1b[B\x1b[C\x1b[5~ü\x1bq"); err != nil {
		t.Fatal(err)
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"\x1b[B", "\x1b[B", "\x1b[5~", "q", ""} {
		if got := <-keys; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
