package registrar

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// hostile is a name that could break a table, a shell or YAML.
const hostile = `yes: "[$(x)] | #日本`

// A world is a served registrar in this process, and nodes that use it.
type world struct {
	t         *testing.T
	fabric    *transport.Memory
	registrar *discovery.Registrar
	url       string
	close     func() // ends the server; it may be called twice
	clients   []*discovery.Client
}

// declareDead finds every node silent.
func declareDead(name, _, _ string) (identity.NodeID, int, error) {
	return identity.NodeID{Name: name, UUID: identity.New()}, 1, nil
}

// An emptyHistory makes backups without entries.
type emptyHistory struct{}

func (emptyHistory) CheckComplete() error { return nil }

func (emptyHistory) Backup(ctx context.Context, w io.Writer, _ error, _ map[string][]byte) error {
	s := store.Open(store.Config{})
	return errors.Join(s.Backup(ctx, w, store.Backup{Registrar: hostile}), s.Close())
}

// newWorld starts a registrar, which the commands in this test use by default.
func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldAt(t, "127.0.0.1:0")
}

// newWorldAt is like newWorld, with a given address.
func newWorldAt(t *testing.T, addr string) *world {
	t.Helper()
	w := &world{t: t, fabric: transport.NewMemory()}
	bus := w.fabric.Attach()
	t.Cleanup(func() { _ = bus.Close() })
	registrar, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: "r1", Bus: bus, Fresh: true})
	if err != nil {
		t.Fatal(err)
	}
	w.registrar = registrar
	t.Cleanup(func() { _ = registrar.Close(context.Background()) })
	server := httpapi.NewServer(httpapi.Config{DeclareDead: declareDead, Backups: emptyHistory{}, Registrar: registrar})
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	w.close = sync.OnceFunc(func() {
		ctx, stop := context.WithTimeout(context.Background(), testkit.Timeout)
		defer stop()
		if err := errors.Join(server.Close(ctx), <-served); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(w.close)
	w.url = "http://" + l.Addr().String()
	t.Setenv("REGISTRAR_ADDR", w.url)
	return w
}

// warm waits until the registrar is no longer degraded by its start.
func (w *world) warm() {
	w.t.Helper()
	testkit.Eventually(w.t, "the registrar is up to date", func() bool { return w.registrar.Status().Degraded == "" })
}

// join adds a node with one actor for each name, and returns them.
func (w *world) join(node string, names ...string) (identity.NodeID, []identity.ActorID) {
	w.t.Helper()
	bus := w.fabric.Attach()
	w.t.Cleanup(func() { _ = bus.Close() })
	id := identity.NodeID{Name: node, UUID: identity.New()}
	client, err := discovery.Join(w.t.Context(), discovery.ClientConfig{Bus: bus, Node: id})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = client.Close(context.Background()) })
	w.clients = append(w.clients, client)
	var actors []identity.ActorID
	for _, name := range names {
		actor := identity.ActorID{Name: name, UUID: identity.New(), Node: id}
		if err := client.Register(w.t.Context(), actor, []string{"greet", "a", "b", "c"}); err != nil {
			w.t.Fatal(err)
		}
		actors = append(actors, actor)
	}
	return id, actors
}

// execute runs a command until it ends, or, if it never does, until it has
// printed something.
func execute(t *testing.T, endless bool, args ...string) (code cli.Code, stdout, stderr string) {
	t.Helper()
	if endless {
		return executeUntil(t, func(string) bool { return true }, args...)
	}
	return executeUntil(t, func(string) bool { return false }, args...)
}

// executeUntil runs a command until it ends, or isDone returns true for what it
// has printed so far.
func executeUntil(t *testing.T, isDone func(string) bool, args ...string) (code cli.Code, stdout, stderr string) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	out, errs := &tap{isDone: isDone, stop: stop}, new(bytes.Buffer)
	code = cli.Run(ctx, Command(), args, out, errs)
	return code, out.text.String(), errs.String()
}

// A tap is a writer that stops the command once it has printed enough.
type tap struct {
	text   strings.Builder
	isDone func(string) bool
	stop   context.CancelFunc
}

func (t *tap) Write(p []byte) (int, error) {
	n, err := t.text.Write(p)
	if t.isDone(t.text.String()) {
		t.stop()
	}
	return n, err
}

// commands returns every command of the tree that does something, by its path
// without "registrar", except for help and completion.
func commands() map[string]*cobra.Command {
	all := make(map[string]*cobra.Command)
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			if path := strings.TrimPrefix(sub.CommandPath(), "registrar "); sub.Runnable() && path != "help" {
				all[path] = sub
			}
			if sub.Name() != "completion" {
				walk(sub)
			}
		}
	}
	tree := Command()
	tree.InitDefaultHelpCmd()
	walk(tree)
	return all
}

// TestCommands_allHonorEveryFormat walks the tree: a command that is not in the
// table, or ignores a format, fails it.
func TestCommands_allHonorEveryFormat(t *testing.T) {
	w := newWorld(t)
	_, actors := w.join("n1", "echo", hostile)
	w.warm()
	covered := map[string]bool{"database move": true, "database hold": true, "database assign": true} // TestDatabase_honorsEveryFormat has these.
	keyDir, backup := filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "backup")
	for _, tt := range []struct {
		command string
		args    []string
		name    string // the first line of -o name
		list    string // the JSON member that holds the list, or empty
		endless bool
		stream  bool // not one document but many
	}{
		{command: "serve", args: []string{"--name", "r2", "--state-dir", t.TempDir(), "--http", "127.0.0.1:0", "--nats-listen", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--log-level", "error"}, name: "r2", endless: true},
		{command: "list", name: "echo", list: "actors"},
		{command: "find", args: []string{hostile}, name: hostile},
		{command: "find", args: []string{hostile, "--all"}, name: hostile, list: "actors"},
		{command: "get", args: []string{actors[1].UUID.String()}, name: hostile},
		{command: "watch", args: []string{hostile}, name: hostile, endless: true, stream: true},
		{command: "wait", args: []string{hostile}, name: hostile, list: "actors"},
		{command: "nodes", name: "n1", list: "nodes"},
		{command: "members", name: "r1", list: "registrars"},
		{command: "status", name: "r1"},
		{command: "check", name: w.url, list: "registrars"},
		{command: "evict", args: []string{"--force", "--reason", hostile}, name: hostile},
		{command: "declare-dead", args: []string{"--node", hostile, "--reason", hostile}, name: hostile},
		{command: "backup", args: []string{backup}, name: backup},
		{command: "restore", args: []string{backup, "--state-dir", t.TempDir(), "--replace"}, name: backup},
		{command: "drain", name: "r1"},
		{command: "version"},
		{command: "keys new", name: keyDir},
		{command: "keys show", name: keyDir},
		{command: "keys add", name: keyDir},
		{command: "keys use", name: keyDir},
		{command: "keys drop", name: keyDir},
		{command: "keys rotate", args: []string{"--settle", "0s"}, name: keyDir},
		{command: "keys token", name: "alice"},
	} {
		for _, format := range cli.Formats() {
			args := append(append(strings.Fields(tt.command), tt.args...), "-o", format)
			if tt.command == "evict" { // Each run needs a new node to evict.
				node, _ := w.join(hostile, "worker") // The registrar has acknowledged the node when join returns.
				args = append(args, "--node", node.UUID.String())
			}
			if strings.HasPrefix(tt.command, "keys") {
				freshKeys(t, keyDir, tt.command)
				args = append(args, keyDir)
			}
			if tt.command == "keys token" {
				args = append(args, tt.name)
			}
			code, stdout, stderr := execute(t, tt.endless, args...)
			if code != cli.OK && (!tt.endless || code != cli.Failed) { // The test stopped it, without a signal.
				t.Errorf("%q exits %d, prints %q and %q", args, code, stdout, stderr)
				continue
			}
			parse(t, format, stdout, tt.list, tt.name, tt.stream)
			if t.Failed() {
				t.Fatalf("%q printed %s", args, stdout)
			}
		}
		covered[tt.command] = true
	}
	for path, cmd := range commands() {
		if !covered[path] {
			t.Errorf("registrar %s prints in no format that this test knows of", path)
		}
		if cmd.Flags().Lookup("output") == nil {
			t.Errorf("registrar %s has no -o", path)
		}
	}
}

// freshKeys creates keys in the state that the command needs.
func freshKeys(t *testing.T, dir, command string) {
	t.Helper()
	err := os.RemoveAll(dir)
	if err == nil && command != "keys new" {
		err = keys.Create(dir)
	}
	if err == nil && (command == "keys use" || command == "keys drop") {
		err = keys.Change(dir, keys.Add)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// parse parses output in the given format, as a consumer would.
func parse(t *testing.T, format, text, list, name string, stream bool) {
	t.Helper()
	switch format {
	case "json":
		parseDocument(t, json.NewDecoder(strings.NewReader(text)), list, stream)
	case "yaml":
		parseDocument(t, yaml.NewDecoder(strings.NewReader(text)), list, stream)
	case "jsonl":
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		for _, line := range lines {
			var object map[string]any
			if err := json.Unmarshal([]byte(line), &object); err != nil {
				t.Errorf("%q is no object: %v", line, err)
			}
			if _, wrapped := object[list]; wrapped && list != "" {
				t.Error("it is the list in one line")
			}
		}
	case "name":
		if first, _, _ := strings.Cut(text, "\n"); name != "" && first != name {
			t.Errorf("the first name is %q, want %q", first, name)
		}
	case "table", "wide":
		if text == "" || strings.HasPrefix(text, "{") || !strings.HasSuffix(text, "\n") {
			t.Error("it is no table")
		}
	default:
		t.Errorf("nobody knows how to read format %s", format)
	}
}

// parseDocument reads a document, or a stream of them, and checks what all have
// in common.
func parseDocument(t *testing.T, in interface{ Decode(any) error }, list string, stream bool) {
	t.Helper()
	var doc map[string]any
	if err := in.Decode(&doc); err != nil {
		t.Errorf("it cannot be read: %v", err)
		return
	}
	if !stream && doc["api"] != "v1" {
		t.Errorf("its api is %v, want v1", doc["api"])
	}
	if _, ok := doc[list].([]any); list != "" && !ok {
		t.Errorf("it has no list of %s", list)
	}
	checkKeys(t, doc)
	if err := in.Decode(&doc); !stream && !errors.Is(err, io.EOF) {
		t.Errorf("more follows: %v", err)
	}
}

// checkKeys checks that all JSON keys are in snake_case.
func checkKeys(t *testing.T, v any) {
	t.Helper()
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			checkKeys(t, e)
		}
	case map[string]any:
		for key, e := range v {
			if strings.Trim(key, "abcdefghijklmnopqrstuvwxyz_0123456789") != "" {
				t.Errorf("key %q is not in snake_case", key)
			}
			checkKeys(t, e)
		}
	}
}

func TestCommands_yamlSaysWhatJSONSays(t *testing.T) {
	w := newWorld(t)
	w.join("n1", "echo", hostile)
	_, text, _ := execute(t, false, "list", "-o", "json")
	_, yamlText, _ := execute(t, false, "list", "-o", "yaml")
	var fromJSON, fromYAML map[string]any
	if err := errors.Join(json.Unmarshal([]byte(text), &fromJSON), yaml.Unmarshal([]byte(yamlText), &fromYAML)); err != nil {
		t.Fatal(err)
	}
	same := func(doc map[string]any) any { return stripSeen(doc["actors"]) }
	var again any
	if err := json.Unmarshal(must(json.Marshal(same(fromYAML))), &again); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(same(fromJSON), again); diff != "" {
		t.Errorf("YAML differs (-json +yaml):\n%s", diff)
	}
}

func must(text []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return text
}

// stripSeen removes what changes with every heartbeat.
func stripSeen(v any) any {
	list, _ := v.([]any)
	for _, e := range list {
		delete(e.(map[string]any), "node_last_seen")
	}
	return list
}

func TestCommands_emptyListsAreLists(t *testing.T) {
	newWorld(t)
	for args, list := range map[string]string{"list": "actors", "nodes": "nodes", "list nobody": "actors", "wait nobody --for gone": "actors"} {
		code, stdout, stderr := execute(t, false, append(strings.Fields(args), "-o", "json")...)
		if code != cli.OK || !strings.Contains(stdout, `"`+list+`": []`) {
			t.Errorf("%s exits %d, prints %s and %s", args, code, stdout, stderr)
		}
		for _, format := range []string{"jsonl", "name"} {
			if _, stdout, _ := execute(t, false, append(strings.Fields(args), "-o", format)...); stdout != "" {
				t.Errorf("%s -o %s prints %q", args, format, stdout)
			}
		}
	}
}

func TestCommands_areDescribed(t *testing.T) {
	for path, cmd := range commands() {
		if cmd.Short == "" || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s is described by %q", path, cmd.Short)
		}
		if asks := cmd.Flags().Lookup("registrar"); asks != nil && cmd.Flags().Lookup("timeout") == nil {
			t.Errorf("%s has no --timeout", path)
		}
	}
}

// The help texts must be enough for a new user.
func TestHelp_leadsFromTheFirstClusterToEverything(t *testing.T) {
	_, help, _ := execute(t, false, "--help")
	for _, step := range []string{
		"node local", "REGISTRAR_ADDR", "registrar list", "registrar find", "registrar watch", "registrar wait", "registrar status",
		"/v1/actors", "/openapi.json", "help exit-codes",
	} {
		if !strings.Contains(help, step) {
			t.Errorf("help does not name %s", step)
		}
	}
	for path := range commands() {
		if command, _, _ := strings.Cut(path, " "); !strings.Contains(help, "\n  "+command+" ") {
			t.Errorf("help does not list %s", path)
		}
	}
	if !slices.Contains(strings.Fields(help), "completion") {
		t.Error("help does not list completion")
	}
}
