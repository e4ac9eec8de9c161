package history

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A flakyDatabase has its entries in a file, and fails the reads that a test names. So time can be virtual.
type flakyDatabase struct {
	Store
	origin string
	fails  func(read string) bool
}

func (d *flakyDatabase) failure(read string) error {
	if d.fails != nil && d.fails(read) {
		return errors.New("it is down")
	}
	return nil
}

// unless returns v, or nothing and the failure of a read.
func unless[T any](v T, failure error) (none T, _ error) {
	if failure != nil {
		return none, failure
	}
	return v, nil
}

func (d *flakyDatabase) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	found, _ := d.Store.Get(ctx, ids, whole)
	return unless(found, d.failure("get"))
}

func (d *flakyDatabase) Runs(ctx context.Context, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
	if err := d.failure("runs"); err != nil {
		return nil, false, err
	}
	return d.Store.Runs(ctx, q, selects)
}

func (d *flakyDatabase) Events(ctx context.Context, id string, limit int) ([]*store.Entry, error) {
	found, _ := d.Store.Events(ctx, id, limit)
	return unless(found, d.failure("events"))
}

func (d *flakyDatabase) Tallies(ctx context.Context, q queue.TallyQuery, yield func(*queue.Tally)) error {
	if err := d.failure("batches"); err != nil {
		return err
	}
	return d.Store.Tallies(ctx, q, yield)
}

func (d *flakyDatabase) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	term, err := d.Store.Lead(ctx)
	return unless[dispatch.LeaderTerm](flakyTerm{term, d}, err)
}

// A flakyTerm is the term of a dispatcher on a flakyDatabase.
type flakyTerm struct {
	dispatch.LeaderTerm
	database *flakyDatabase
}

func (t flakyTerm) Holders(ctx context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	found, err := t.LeaderTerm.Holders(ctx, keys)
	return unless(found, errors.Join(err, t.database.failure("holders")))
}

func (t flakyTerm) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	found, err := t.LeaderTerm.Get(ctx, ids, whole)
	return unless(found, errors.Join(err, t.database.failure("term")))
}

func (d *flakyDatabase) BusyNodes(ctx context.Context) (map[identity.UUID]bool, error) {
	found, _ := d.Store.BusyNodes(ctx)
	return unless(found, d.failure("busy"))
}

func (d *flakyDatabase) OpenOn(ctx context.Context, node identity.UUID, limit int) ([]*store.Entry, error) {
	found, _ := d.Store.OpenOn(ctx, node, limit)
	return unless(found, d.failure("open"))
}

func (d *flakyDatabase) Covers(context.Context, string) (oldest time.Time, isTrimmed bool, err error) {
	return oldest, false, d.failure("covers")
}

func (d *flakyDatabase) Origin() string { return d.origin }

func (d *flakyDatabase) Ready() error { return nil }

func TestDatabase_B1_aFailedReadDecidesNothing(t *testing.T) {
	t.Parallel()
	type scene struct {
		*world
		r *registrar
		k *keeper
	}
	isListed := func(s scene) bool { return s.r.Page(journal.RunQuery{Limit: 1}).Doubt == "" }
	isStarted := func(s scene) bool { _, err := s.k.start(1); return err == nil }
	isLost := func(s scene) bool {
		run := s.k.run(journal.RunRunning)
		s.k.kill()
		_, _, err := s.r.DeclareDead("worker", "bob", "gone")
		return err == nil || stateAt(s.r, run) == journal.RunLost
	}
	for name, answers := range map[string]func(scene) bool{
		"runs: list": isListed, "covers: list": isListed, "term: start": isStarted, "holders: start": isStarted, "open: lost": isLost, "busy: lost": isLost,
		"get: record": func(s scene) bool { _, doubt := s.r.Record(identity.New()); return doubt == "" },
		"get: output": func(s scene) bool {
			_, err := s.r.Output(s.Context(), journal.Run{ID: identity.New()})
			return err == nil
		},
		"events: all":   func(s scene) bool { _, doubt := s.r.Events("abcdef12"); return doubt == nil },
		"batches: id":   func(s scene) bool { _, doubt := s.r.Batches("abcdef12", ""); return doubt == nil },
		"holders: key":  func(s scene) bool { _, err := s.holder(1); return err == nil },
		"open: settled": func(s scene) bool { _, err := s.r.HasOpenRuns(s.Context(), s.k.id.UUID); return err == nil },
	} {
		for _, fails := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				w.configure = func(cfg *Config) {
					cfg.Database = &flakyDatabase{Store: openFile(t), fails: func(read string) bool { return fails && strings.HasPrefix(name, read+":") }}
				}
				if got := answers(scene{w, w.registrar("r0", ""), w.node("worker")}); got == fails {
					t.Errorf("%s: the read fails: %v; there is an answer: %v", name, fails, got)
				}
			})
		}
	}
}

func TestDatabase_leavesRunningWorkWithinReachWhileItIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.configure = func(cfg *Config) {
			cfg.Database = &flakyDatabase{Store: openFile(t), fails: func(string) bool { return true }}
		}
		r := w.registrar("r0", "")
		run := w.node("worker").keep(journal.Run{ID: identity.New(), State: journal.RunRunning}).ID
		if list := r.Page(journal.RunQuery{ID: journal.Short(run), Limit: 2}); len(list.Runs) != 1 || !list.Runs[0].Kept || list.Doubt == "" || r.Ready() != nil {
			t.Errorf("it lists %+v, and is not ready because of %v", list, r.Ready())
		}
		if list := r.Page(journal.RunQuery{Batch: identity.New(), Limit: 1}); list.Doubt == "" || list.Oldest.IsZero() {
			t.Errorf("a client would take %+v for the denial of a batch", list)
		}
	})
}

func TestDatabase_B2_theYoungerOfTwoStoresFails(t *testing.T) {
	t.Parallel()
	const none, down = "no database", ""
	for _, c := range []struct{ older, younger, want string }{
		{none, none, ""},
		{"a", "a", ""},
		{down, "a", ""},
		{"a", down, ""},
		{"a", "b", "r0 has another database"},
		{none, "a", "r0 has none"},
		{down, none, "r0 has a database"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, failures := newWorld(t, 2), make(map[string]chan error)
			w.hasQueue = false
			start := func(name, origin string) *registrar {
				failed := make(chan error, 1)
				failures[name] = failed
				w.configure = func(cfg *Config) {
					cfg.Fail = func(err error) { failed <- err }
					if origin != none {
						cfg.Database = &flakyDatabase{Store: openFile(t), origin: origin}
					}
				}
				r := w.registrar(name, "")
				w.pass(10 * time.Second)
				return r
			}
			start("r0", c.older)
			r := start("r1", c.younger)
			if len(failures["r0"]) > 0 || (len(failures["r1"]) > 0) != (c.want != "") {
				t.Fatalf("%+v: %d older and %d younger registrars fail", c, len(failures["r0"]), len(failures["r1"]))
			}
			if c.want != "" {
				if err := <-failures["r1"]; !errors.Is(err, ErrOtherStore) || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%+v: %v", c, err)
				}
			}
			if c.younger == none {
				return
			}
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			defer stop()
			_, err := r.Lead(ctx)
			w.serveQueue([]*registrar{r})
			w.pass(time.Second)
			_, refusal := w.node("work").start(1)
			for what, does := range map[string]bool{"leads": err == nil, "grants a key": refusal == nil, "is ready": r.Ready() == nil} {
				if does != (c.want == "") {
					t.Errorf("%+v: it %s: %v", c, what, does)
				}
			}
		})
	}
}

func TestStatus_namesAFileThatIsNotInTheDatabase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h := Open(Config{Store: store.Config{Dir: dir}, Database: &flakyDatabase{Store: openFile(t)}})
	defer h.Close()
	testkit.Retry(t, func() error { return h.Status().Problem })
	if err := os.WriteFile(filepath.Join(dir, store.FileName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := h.Status().Problem; err == nil || !strings.Contains(err.Error(), "is not in the database") {
		t.Errorf("the problem is %v", err)
	}
}
