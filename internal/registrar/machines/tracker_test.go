package machines

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/transport"
)

// A world is the store and the registry that servers share. Only the test's goroutine uses it.
type world struct {
	*testing.T
	service *enroll.Service
	bus     transport.Bus
	nodes   []discovery.NodeRecord
	notes   map[identity.UUID]history.MachineNote
	lost    map[identity.UUID]string
	left    identity.UUID // The node that has announced its shutdown.
	failure error
	busy    identity.UUID // The node that has an open run.
	reads   int           // Of the records.
	onWrite func()        // It is called once, before the next write.
}

func newWorld(t *testing.T) *world {
	t.Helper()
	state, err := enroll.Create(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{T: t, service: &enroll.Service{State: state}, bus: transport.NewMemory().Attach()}
	t.Cleanup(func() { _ = w.bus.Close() })
	w.notes, w.lost = make(map[identity.UUID]history.MachineNote), make(map[identity.UUID]string)
	return w
}

// add lets a machine join.
func (w *world) add(name string) enroll.Machine {
	w.Helper()
	m, err := w.service.State.Admit(enroll.Applicant{Name: name}, "10.0.0.1", nil)
	if err != nil {
		w.Fatal(err)
	}
	return m
}

func (w *world) Nodes() []discovery.NodeRecord         { return w.nodes }
func (*world) List(discovery.Query) []discovery.Record { return nil }

func (w *world) HasLeft(node identity.UUID) bool { return node == w.left }

func (w *world) Evict(_ context.Context, target discovery.EvictTarget) (discovery.EvictResult, error) {
	w.nodes = slices.DeleteFunc(w.nodes, func(n discovery.NodeRecord) bool { return n.Node.UUID == target.Node })
	return discovery.EvictResult{}, nil
}

func (w *world) MachineNotes(_ context.Context, ids []identity.UUID) (notes []history.MachineNote, _ error) {
	w.reads++
	for _, id := range ids {
		notes = append(notes, history.MachineNote{ID: id, Revision: w.notes[id].Revision, Data: w.notes[id].Data})
	}
	return notes, w.failure
}

func (w *world) WriteMachineNotes(_ context.Context, notes []history.MachineNote) error {
	if first := w.onWrite; first != nil {
		w.onWrite = nil
		first()
	}
	for _, n := range notes {
		if n.Revision++; n.Revision > w.notes[n.ID].Revision {
			w.notes[n.ID] = n
		}
	}
	return nil
}

func (*world) AnyAnswers([]identity.NodeID) bool { return false }

func (w *world) LoseRunsOf(node identity.UUID, how string) error {
	w.lost[node] = how
	return nil
}

func (w *world) HasOpenRuns(_ context.Context, node identity.UUID) (bool, error) {
	return node == w.busy, nil
}

// A server is a tracker and its broker.
type server struct {
	*Tracker
	w      *world
	labels []string
	listed int // How often the labels were read.
}

func (w *world) server() *server {
	s := &server{w: w}
	s.Tracker = newTracker(Config{Service: w.service, Broker: s, Registry: w, HasLeft: w.HasLeft, Store: w, Bus: w.bus, Realm: "default", Logger: slog.New(slog.DiscardHandler)})
	w.service.OnRemoval(s.disconnectRemoved)
	return s
}

func (s *server) Labels() []string {
	s.listed++
	return s.labels
}

func (s *server) Disconnect(labels ...string) {
	s.labels = slices.DeleteFunc(s.labels, func(label string) bool { return slices.Contains(labels, label) })
}

// connect adds a node that has the key with that hash, and says d of itself.
func (s *server) connect(name, hash string, d enroll.Description) identity.UUID {
	id := identity.New()
	s.labels = append(s.labels, Login{id, hash}.Label())
	s.w.nodes = append(s.w.nodes, discovery.NodeRecord{Node: identity.NodeID{Name: name, UUID: id}, State: discovery.StateUp, Version: "9.0.0"})
	s.receive(enroll.DescriptionSubject("default", id.String()), "", d.Encode())
	return id
}

func (s *server) round() {
	s.scanClients(time.Now())
	s.disconnectRemoved()
	s.store(s.w.Context())
}

// lists returns the list of machines in one line.
func (s *server) lists() string {
	all, doubt := s.List(s.w.Context())
	var words []string
	for _, m := range all {
		words = append(words, m.Name, m.State, m.Key, strings.Join(m.Versions, ","))
		for _, p := range m.Pools {
			words = append(words, p.Name+"@"+p.Code)
		}
	}
	return strings.Join(strings.Fields(strings.Join(append(words, uncertain.Reason(doubt)), " ")), " ")
}

func (s *server) wantList(want string) {
	s.w.Helper()
	if got := s.lists(); got != want {
		s.w.Errorf("the list is %q, want %q", got, want)
	}
}

func serving(hash, pool string) enroll.Description {
	return enroll.Description{KeyHash: hash, Pools: []enroll.MachinePool{{Name: pool, Code: "1"}}}
}

func TestTracker_M2_remembersAnAbsentMachine(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	gpu := w.add("gpu").Hash
	a, b := w.server(), w.server()
	a.connect("gpu", gpu, serving(gpu, "one"))
	b.connect("gpu-2", gpu, serving(gpu, "two"))
	w.onWrite = b.round // Both write the same revision.
	a.round()
	a.round()
	w.server().wantList("gpu up own 9.0.0 one@1 two@1")
	a.labels, b.labels = nil, nil
	w.nodes = nil
	a.round()
	b.round()
	w.server().wantList("gpu absent own 9.0.0 one@1 two@1")
	w.failure = errors.New("no store")
	w.server().wantList("gpu unknown own the records of machines cannot be read: no store")
}

func TestTracker_M3_settlesARemovalWhenTheStoreIsBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	stolen, kept := w.add("stolen"), w.add("kept")
	s := w.server()
	earlier := s.connect("stolen", stolen.Hash, serving(stolen.Hash, "p"))
	s.round()
	s.labels, w.nodes = nil, nil
	present := s.connect("stolen", stolen.Hash, serving(stolen.Hash, "p"))
	other := s.connect("kept", kept.Hash, serving(kept.Hash, "p"))
	s.round()
	w.failure = errors.New("no store")
	removed, err := s.Remove(t.Context(), stolen.ID(), enroll.Removal{By: "alice"})
	if want := []string{Login{other, kept.Hash}.Label()}; err != nil || removed.Unsettled != "no store" || !slices.Equal(s.labels, want) {
		t.Fatalf("the removal says %+v, %v, and leaves the clients %q", removed, err, s.labels)
	}
	w.failure = nil
	restarted := w.server()
	restarted.round()
	if want := "was removed by alice"; len(w.lost) != 2 || w.lost[earlier] != want || w.lost[present] != want || w.notes[noteID(&stolen)].Data != nil {
		t.Errorf("the runs of these nodes are lost: %v; the record is %s", w.lost, w.notes[noteID(&stolen)].Data)
	}
	restarted.wantList("kept up own 9.0.0 p@1")
	s.connect("stolen", stolen.Hash, enroll.Description{}) // Its login was checked just before the removal.
	s.round()
	if len(s.labels) != 1 {
		t.Errorf("the server has the clients %q", s.labels)
	}
}

func TestTracker_M4_disconnectsANodeThatHasGotItsOwnKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	updated := w.add("updated").Hash
	s := w.server()
	s.connect("updated", "", serving(updated, "p"))
	pod := s.connect("pod", "", serving(strings.Repeat("0", 64), "q"))
	s.round()
	if !slices.Equal(s.labels, []string{Login{Node: pod}.Label()}) {
		t.Errorf("the server has the clients %q", s.labels)
	}
	s.wantList("pod up shared 9.0.0 q@1 updated up own 9.0.0 p@1")
}

func TestTracker_ignoresInvalidDescriptions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	gpu, idle := w.add("gpu").Hash, w.add("idle").Hash
	s := w.server()
	subject := enroll.DescriptionSubject("default", s.connect("gpu", gpu, serving(gpu, "p")).String())
	for _, c := range []struct{ subject, data string }{
		{subject, string(serving(gpu, "large").Encode()) + strings.Repeat(" ", enroll.MaxDescription)},
		{subject, `{"key_hash": "` + gpu + `", "pools": 7}`},
		{enroll.DescriptionSubject("default", "no-uuid"), string(serving(idle, "stray").Encode())},
	} {
		s.receive(c.subject, "", []byte(c.data))
		s.wantList("gpu up own 9.0.0 p@1 idle absent own")
	}
}

func TestTracker_M2_replacesADamagedRecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	gpu, s := w.add("gpu"), w.server()
	w.notes[noteID(&gpu)] = history.MachineNote{Data: []byte(`{"nodes": [{"version": "half", "pools": 7}]}`)}
	s.wantList("gpu absent own")
	s.connect("gpu", gpu.Hash, serving(gpu.Hash, "p"))
	s.round()
	w.server().wantList("gpu up own 9.0.0 p@1")
}

// A broker may have thousands of clients, and a tracker has a round each second.
func TestTracker_listsNoClientsInAClusterWithoutMachines(t *testing.T) {
	t.Parallel()
	s := newWorld(t).server()
	s.round()
	if s.listed > 0 {
		t.Errorf("a round lists the clients %d times", s.listed)
	}
}

// An empty list would tell the nodes nothing.
func TestTracker_tellsNodesOfTheServersOnceItKnowsThem(t *testing.T) {
	t.Parallel()
	w, told := newWorld(t), 0
	w.bus = tappedBus{w.bus, func(string) { told++ }}
	gpu, s := w.add("gpu").Hash, w.server()
	s.connect("gpu", gpu, serving(gpu, "p"))
	s.round()
	s.sendServers()
	if told != 0 {
		t.Error("a server that has not announced itself sends a list")
	}
	if err := w.service.Announce(enroll.Server{Name: "a"}); err != nil {
		t.Fatal(err)
	}
	s.sendServers()
	s.sendServers()
	if told != 1 {
		t.Errorf("the node gets the list %d times, want once", told)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(record{[]observation{{Node: identity.NodeID{UUID: identity.New()}, Seen: time.Now(), Description: serving("a", "p")}}}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		r := parseRecord(data).mergedWith(nil)
		if again := r.mergedWith(r.Nodes); len(r.lastRunning()) > len(r.Nodes) || len(again.Nodes) != len(r.Nodes) {
			t.Errorf("%d nodes become %d", len(r.Nodes), len(again.Nodes))
		}
	})
}
