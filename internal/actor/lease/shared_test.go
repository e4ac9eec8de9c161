package lease

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A fleet is a bus and a database, for copies and clients.
type fleet struct {
	*testing.T
	fabric *transport.Memory

	mu         sync.Mutex // Guards the fields below.
	db         *database
	dispatcher string
	isCut      map[string]bool // From the database, by the name of a copy.
	log        bytes.Buffer
}

// A fleetTable is the table of one copy.
type fleetTable struct {
	*fleet
	name string
}

var errCut = errors.New("the database does not answer")

func (t fleetTable) Read(_ context.Context, withState bool) (View, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isCut[t.name] {
		return View{}, errCut
	}
	dispatcher := OtherCopy
	if t.dispatcher == t.name {
		dispatcher = ThisCopy
	}
	return t.db.read(withState, time.Now(), dispatcher), nil
}

func (t fleetTable) Write(_ context.Context, run string, row Row) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.db.write(run, row), nil
}

// inFleet calls f in a bubble, with a new cluster whose dispatcher is called a.
func inFleet(t *testing.T, f func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f(&fleet{T: t, fabric: transport.NewMemory(), db: newDatabase(), dispatcher: "a", isCut: make(map[string]bool)})
	})
}

func (f *fleet) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(p)
}

func (f *fleet) wantLog(text string) {
	f.Helper()
	f.change(func() {
		if !strings.Contains(f.log.String(), text) {
			f.Errorf("the log lacks %q:\n%s", text, &f.log)
		}
	})
}

func (f *fleet) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fleet) bus() transport.Bus {
	bus := f.fabric.Attach()
	f.Cleanup(func() { _ = bus.Close() })
	return bus
}

// start returns a copy after a second.
func (f *fleet) start(name string) *Shared {
	s, err := Share(SharedConfig{Bus: f.bus(), Realm: "r", Name: name, Table: fleetTable{f, name}, Logger: slog.New(slog.NewTextHandler(f, nil))})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { s.Close(context.Background()) })
	time.Sleep(time.Second)
	return s
}

func (f *fleet) client() *Client {
	c := NewClient(ClientConfig{Bus: f.bus(), Realm: "r", Node: identity.NodeID{Name: "n", UUID: identity.New()}, Margin: MaxMargin})
	f.Cleanup(func() { c.Close(context.Background()) })
	return c
}

func (f *fleet) hold(c *Client, name string) *Hold {
	f.Helper()
	h, err := c.Try(f.Context(), name, func(error) {})
	if err != nil {
		f.Fatal(err)
	}
	return h
}

func TestShared_aRollingDeployDelaysNoName(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		host, c := f.start("a"), f.client()
		held := f.hold(c, "x")
		for i := range 20 {
			name := fmt.Sprint(i)
			next := f.start(name)
			if next.IsStarting() {
				f.Error("a copy that is not the host is not ready")
			}
			host.Close(f.Context())
			f.change(func() { f.dispatcher = name })
			begun := time.Now()
			f.hold(c, name)
			if time.Since(begun) > watchPause {
				f.Errorf("a new name takes %v", time.Since(begun))
			}
			host = next
		}
		if !held.IsValid() {
			f.Error("a term has ended")
		}
	})
}

func TestShared_termsOutlastTheCrashOfTheHost(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		f.start("a")
		held := f.hold(f.client(), "x")
		f.change(func() { f.isCut["a"], f.dispatcher = true, "b" })
		time.Sleep(hostLease)
		b := f.start("b")
		time.Sleep(Default)
		if !b.IsStarting() || b.Check() != nil {
			f.Errorf("during the wait, it is ready, or its problem is %v", b.Check())
		}
		f.wantLog(`msg="waiting for earlier leases to expire" wait=13s`)
		time.Sleep(Default)
		if b.IsStarting() || !held.IsValid() {
			f.Error("it still waits, or the term has ended")
		}
		f.hold(f.client(), "y")
	})
}

func TestShared_withoutTheDatabaseTermsEndAndComeBack(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		a := f.start("a")
		held := f.hold(f.client(), "x")
		f.change(func() { f.isCut["a"] = true })
		time.Sleep(2 * Default)
		if err := a.Check(); held.IsValid() || !a.LacksMajority() || !strings.Contains(fmt.Sprint(err), errCut.Error()) {
			f.Errorf("the term lasts, or the problem is %v", err)
		}
		if _, _, err := a.List(f.Context(), "", 0); !errors.Is(err, errNoHost) {
			f.Errorf("the list fails with %v", err)
		}
		f.change(func() { f.isCut["a"] = false })
		held.Release("")
		time.Sleep(time.Second)
		next := f.hold(f.client(), "x")
		time.Sleep(2 * tickInterval) // The copy asks the voter by itself.
		if next.Fence() <= held.Fence() || a.Check() != nil {
			f.Errorf("the number has not risen, or the problem is %v", a.Check())
		}
		f.change(func() { f.isCut["a"] = true })
		a.Close(f.Context())
		f.wantLog("leases are not handed over")
	})
}

func TestShared_reportsAHostThatItDoesNotReach(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		a := f.start("a")
		f.fabric = transport.NewMemory()
		b := f.start("b")
		time.Sleep(rollTimeout)
		if found := finding.In(b.Check()); a.Check() != nil || found.Code != finding.NoVote || !strings.Contains(found.Text, "registrar a ") {
			f.Errorf("the problems are %v and %+v", a.Check(), found)
		}
	})
}

func TestShared_everyCopyShowsTheLeases(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		a, b := f.start("a"), f.start("b")
		c := f.client()
		count := b.cfg.Bus.MaxPayload()/maxLeaseSize + 2
		for i := range count {
			f.hold(c, fmt.Sprint(i))
		}
		f.hold(c, "ended").Release("it is done")
		time.Sleep(time.Second)
		f.change(func() { f.dispatcher = "b" })
		time.Sleep(time.Second)
		for _, s := range []*Shared{a, b} {
			list, total, err := s.List(f.Context(), "", 0)
			if err != nil || total != count+1 || len(list) != total || list[0].Holder != c.cfg.Node || list[count].Last.Why != "it is done" {
				f.Errorf("%s lists %d of %d leases, with the error %v", s.cfg.Name, len(list), total, err)
			}
			if list, _, err := s.List(f.Context(), "none", 0); list == nil || len(list) > 0 || err != nil {
				f.Errorf("%s lists %v for an unknown name, with the error %v", s.cfg.Name, list, err)
			}
		}
		if h, err := f.client().Ask(f.Context(), "0"); h.Holder != c.cfg.Node || err != nil {
			f.Errorf("the holder is %v, with the error %v", h, err)
		}
	})
}

func TestShared_theHostShowsTheLeasesWithoutItsBus(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		a := f.start("a")
		f.hold(f.client(), "x")
		if err := a.cfg.Bus.Close(); err != nil {
			f.Fatal(err)
		}
		if list, _, err := a.List(f.Context(), "", 0); len(list) != 1 || err != nil {
			f.Errorf("it lists %v, with the error %v", list, err)
		}
	})
}

func TestShared_aListHasNoGapAndComesFromOneAnswer(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		f.change(func() { f.isCut["b"] = true }) // So it does not become the host.
		b, host := f.start("b"), f.bus()
		_, err := host.Subscribe(listSubject("r"), "", func(_, reply string, _ []byte) {
			send := func(name string, try, offset int) {
				part := listPart{Leases: []Lease{{Name: name}}, Try: try, Offset: offset, Count: 2}
				if err := host.Publish(reply, "", must.Get(listEncoding.Marshal(part))); err != nil {
					f.Error(err)
				}
			}
			send("after a lost part", 1, 1)
			send("x", 2, 0)
			send("of another answer", 3, 1)
			send("y", 2, 1)
		})
		if err != nil {
			f.Fatal(err)
		}
		if list, _, err := b.List(f.Context(), "", 0); err != nil || len(list) != 2 || list[0].Name+list[1].Name != "xy" {
			f.Errorf("it lists %+v, with the error %v", list, err)
		}
	})
}

// A lastWriteTable loses its database right after it has freed the row.
type lastWriteTable struct{ fleetTable }

func (t lastWriteTable) Write(ctx context.Context, run string, row Row) (bool, error) {
	t.change(func() { t.isCut[t.name] = row.Host == 0 })
	return t.fleetTable.Write(ctx, run, row)
}

func TestRule24_aHostThatHasFreedTheRowNeedsItsDatabaseNoMore(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		var log testkit.Log
		a, err := Share(SharedConfig{Bus: f.bus(), Realm: "r", Name: "a", Table: lastWriteTable{fleetTable{f, "a"}}, Logger: log.Logger()})
		if err != nil {
			f.Fatal(err)
		}
		time.Sleep(time.Second)
		a.Close(f.Context())
		if !f.isCut["a"] || log.String() != "" {
			f.Errorf("it has freed the row: %v, and logged: %s", f.isCut["a"], &log)
		}
	})
}

func TestRule27_aCopyHearsAnotherVoter(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		a := f.start("a")
		old, err := Serve(ServerConfig{Bus: f.bus(), Realm: "r", Name: "old", Voters: 1})
		if err != nil {
			f.Fatal(err)
		}
		time.Sleep(3 * rollInterval)
		if !a.IsStarting() || !strings.Contains(fmt.Sprint(a.Check()), "registrar old") {
			f.Errorf("it grants names, or its problem is %v", a.Check())
		}
		old.Close()
		time.Sleep(fullWait + time.Second)
		if a.IsStarting() || a.Check() != nil {
			f.Errorf("it still waits, or its problem is %v", a.Check())
		}
	})
}

// Each copy gets all requests of all nodes. The test is not parallel, because it counts allocations.
func TestShared_onlyTheHostDecodesRequests(t *testing.T) {
	r := request{Claims: slices.Repeat([]claim{{Name: "name"}}, 100)}
	data := r.encode()
	s := &Shared{missed: make(map[string]missed)}
	if n := testing.AllocsPerRun(10, func() { s.receive("subject", "", data) }); int(n) >= len(r.Claims) {
		t.Errorf("a request with %d claims costs another copy %v allocations", len(r.Claims), n)
	}
}

func TestNews_asksAtOnceWhileTheVoterIsSilent(t *testing.T) {
	t.Parallel()
	var n news
	n.hear(0, new(answer))
	if n.isDue(tickInterval) {
		t.Error("it asks again right after an answer")
	}
	if !n.isDue(rollTimeout) || !n.isDue(rollTimeout+tickInterval) {
		t.Error("it pauses although the voter is silent")
	}
}
