package node

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestDescribe_isForPeople(t *testing.T) {
	n, a := &identity.NodeID{Name: "node-1"}, &identity.ActorID{Name: "echo"}
	for _, tt := range []struct {
		e    httpapi.Event
		want string
	}{
		{httpapi.Event{Type: "snapshot_end"}, ""},
		{httpapi.Event{Type: "snapshot", Node: n, State: discovery.StateUp}, "node up"},
		{httpapi.Event{Type: "snapshot", Node: n, State: discovery.StateSuspect}, "node suspect"},
		{httpapi.Event{Type: "snapshot", Node: n, Actor: a}, "actor registered  echo"},
		{httpapi.Event{Type: "node_suspect", Node: n, Reason: "it is silent"}, "node suspect: it is silent"},
		{httpapi.Event{Type: "node_left", Node: n, Reason: "it said so"}, "node left"},
		{httpapi.Event{Type: "node_evicted", Node: n, Reason: "it is silent"}, "node evicted: it is silent"},
		{httpapi.Event{Type: "actor_canceled", Node: n, Actor: a, Canceller: "alice", Reason: "too expensive"}, "actor canceled  echo  by alice: too expensive"},
	} {
		if got := describe(tt.e); got != tt.want {
			t.Errorf("%+v is described as %q, want %q", tt.e, got, tt.want)
		}
	}
}

// Pools have time to end before their node is killed, and Ctrl-C takes 3 seconds at most.
func TestLocal_gracesFit(t *testing.T) {
	if nodeGrace <= poolGrace || registrarGrace <= registrarStop || nodeGrace+registrarGrace > 3*time.Second {
		t.Errorf("node %v for pools of %v, registrar %v for %v", nodeGrace, poolGrace, registrarGrace, registrarStop)
	}
}

// The commands in the banner also work if the cluster has keys.
func TestLocal_showsTheToken(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "tokens"), []byte("# Scopes\nobserve abc\nadmin sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	first, curl := showKeys(dir)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", first+"echo "+curl+"$TANDEM_KEYS").Output()
	if want := "-H Authorization: Bearer sesame " + dir + "\n"; err != nil || string(out) != want {
		t.Errorf("%s gives %q, %v; want %q", first, out, err, want)
	}
	if first, curl = showKeys(""); first+curl != "" {
		t.Errorf("without keys: %q, %q", first, curl)
	}
}

// The banner exports the variables that its commands need, and those of the docs.
func TestLocal_saysWhatToExport(t *testing.T) {
	text := new(local).nextSteps(daemon.Ready{HTTPURL: "http://a:1", NATSURL: "nats://b:2"}, "http://c:3", 42, "node-3")
	exports, commands, _ := strings.Cut(text, "\n\n")
	out, err := exec.CommandContext(t.Context(), "sh", "-c", exports+"\necho $REGISTRAR_ADDR $TANDEM_CLUSTER $GATEWAY $TANDEM_GATEWAY").Output()
	if want := "http://a:1 nats://b:2 http://c:3 http://c:3\n"; err != nil || string(out) != want {
		t.Errorf("%s\ngives %q, %v; want %q", exports, out, err, want)
	}
	if strings.Contains(commands, "://") {
		t.Errorf("an address is repeated: %s", commands)
	}
	column := 0
	for line := range strings.Lines(commands) {
		if i := strings.Index(line, " # "); i > 0 && column > 0 && i != column {
			t.Errorf("not aligned: %s", line)
		} else if i > 0 {
			column = i
		}
	}
}

// Pools of --config appear among the commands to try. A pool takes the place of the built-in
// actor with its name.
func TestLocal_knowsThePools(t *testing.T) {
	l := &local{pools: poolset.Configs{"b": {Protocol: pool.Lines}, "a c": {Protocol: pool.Lines}, "echo": {}}}
	text := l.nextSteps(daemon.Ready{}, "", 42, "node-3")
	for _, want := range []string{"exec 'a c' ", "list -o wide "} {
		if strings.Count(text, want) != 1 {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if got := l.builtIn(); !slices.Equal(got, []string{"searcher"}) {
		t.Errorf("its nodes run %v", got)
	}
}

func TestLocal_callsOtherCommandsAsItWasCalled(t *testing.T) {
	for self, want := range map[string]string{
		"node":                                "registrar",
		"./node":                              "./registrar",
		"bin/node":                            "bin/registrar",
		"/opt/my tools/node":                  "'/opt/my tools/registrar'",
		"/tmp/go-build3136/b001/exe/node":     "go run ./cmd/registrar",
		"/root/.cache/go-build/a3/a3f-d/node": "go run ./cmd/registrar",
		"/src/go-build/bin/node":              "/src/go-build/bin/registrar",
	} {
		if got := commandPaths(self)("registrar"); got != want {
			t.Errorf("%s suggests %s, want %s", self, got, want)
		}
	}
}

func TestDemo_failsIfItIsStoppedWhileItStarts(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	stop()
	demo := &local{demo: func(context.Context, daemon.Ready) error { return nil }}
	if demo.startError(ctx, ctx.Err()) == nil || new(local).startError(ctx, ctx.Err()) != nil {
		t.Error("want an error from the demo, and none from a local cluster")
	}
}
