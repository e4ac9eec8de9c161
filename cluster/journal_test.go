package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

var recordTo = flag.String("record", "", "write the events of scenarios to this directory, as ../internal/journal/testdata")

// A reporter is what a registrar has of the world's events.
type reporter struct {
	*world
	*journal.Collector
}

// reporting calls test with a collector of the world's events. The world must have a
// node.
func (w *world) reporting(test func(r *reporter)) {
	w.Helper()
	var bus transport.Bus
	if w.url == "" {
		bus = w.first.Attach()
	} else {
		var err error
		if bus, err = transport.Dial(w.ctx(), transport.DialConfig{URL: w.url, Name: "collector"}); err != nil {
			w.Fatal(err)
		}
	}
	defer func() {
		if err := bus.Close(); err != nil {
			w.Error(err)
		}
	}()
	c, err := journal.Collect(journal.CollectorConfig{Bus: bus})
	if err != nil {
		w.Fatal(err)
	}
	defer c.Close()
	test(&reporter{w, c})
}

func (r *reporter) events() (events []journal.Event) {
	for _, e := range r.Ring().All() {
		events = append(events, e.Value)
	}
	return events
}

// explains waits until the events explain id as check wants it.
func (r *reporter) explains(id identity.UUID, check func(x *journal.Explanation) error) {
	r.Helper()
	r.eventually(func() error {
		x, err := journal.Explain(r.events(), id.String())
		if err == nil {
			err = check(x)
		}
		if err != nil {
			return fmt.Errorf("%w\n%+v", err, x)
		}
		return nil
	})
}

// save writes the events as a file of the journal's tests, with plain ids and times.
func (r *reporter) save(scenario string) {
	r.Helper()
	if *recordTo == "" || r.url == "" {
		return
	}
	events := r.events()
	slices.SortStableFunc(events, func(a, b journal.Event) int { return a.Time.Compare(b.Time) })
	ids := make(map[identity.UUID]string)
	var text strings.Builder
	first := events[0].Time
	for _, e := range events {
		e.Time = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC).Add(e.Time.Sub(first))
		line, err := json.Marshal(e)
		if err != nil {
			r.Fatal(err)
		}
		text.Write(line)
		text.WriteByte('\n')
		for _, id := range []identity.UUID{e.Node.UUID, e.Actor.UUID, e.Peer.UUID, e.Peer.Node.UUID, e.Canceller.UUID, e.Canceller.Node.UUID, e.Context, e.Wave} {
			if ids[id] == "" && id != (identity.UUID{}) {
				ids[id] = uuid.NewSHA1(uuid.NameSpaceOID, fmt.Append(nil, scenario, len(ids))).String()
			}
		}
	}
	all := text.String()
	for id, plain := range ids {
		all = strings.ReplaceAll(all, id.String(), plain)
	}
	if err := os.WriteFile(*recordTo+"/"+scenario+".jsonl", []byte(all), 0o644); err != nil {
		r.Fatal(err)
	}
}

// names returns whom a cancel reached, in order.
func names(path []journal.Step) string {
	var all []string
	for _, s := range path {
		all = append(all, strings.Repeat(">", s.Depth+1)+s.Actor.Name)
	}
	return strings.Join(all, " ")
}

// agrees returns an error unless x describes the cancel c.
func agrees(x *journal.Explanation, c *cluster.Canceled, path string) error {
	if !x.Canceller.Equal(c.Canceller) || x.Reason != c.Reason() || x.Wave != c.Wave || names(x.Path) != path {
		return fmt.Errorf("it says %v: %s, cancel %v to %s; the task was told %v, cancel %v, want %s",
			x.Canceller, x.Reason, x.Wave, names(x.Path), c, c.Wave, path)
	}
	return nil
}

// D-06: what explains the end of each context names the same canceller, reason and
// path as the cause that its tasks got.
func TestJournal_D06_saysWhatTheTasksWereTold(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		killer := w.node("killer")
		w.reporting(func(r *reporter) {
			x := chain(w, func(ctx context.Context, x *chained) error {
				if err := w.find(killer, "leaf").Cancel(ctx, cluster.ErrBusy); err != nil {
					w.Errorf("cancel: %v", err)
				}
				return idle(ctx, x.rootDown)
			})
			const path = ">leaf >>mid >>>root"
			for _, cause := range []error{x.leaf.Cause, x.midErr, x.rootErr} {
				c, ok := errors.AsType[*cluster.Canceled](cause)
				if !ok {
					w.Fatalf("got %v, want a cancel", cause)
				}
				for _, id := range []identity.UUID{x.midDown.ContextID(), x.rootDown.ContextID(), c.Wave, x.theLeaf.ID().UUID} {
					r.explains(id, func(x *journal.Explanation) error { return agrees(x, c, path) })
				}
			}
			r.save("D-06")
		})
	})
}

// D-07: down a chain, each is told of the next one up; the explanation also says who
// began, and who absorbed what.
func TestJournal_D07_saysWhoBegan(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.node("other")
		w.reporting(func(r *reporter) {
			x := chain(w, func(ctx context.Context, x *chained) error {
				x.rootDown.Cancel(ctx, errOwn)
				return nil
			})
			for id, cause := range map[identity.UUID]error{x.midDown.ContextID(): x.leaf.Cause, x.rootDown.ContextID(): x.midUp.Cause} {
				c, ok := errors.AsType[*cluster.Canceled](cause)
				if !ok {
					w.Fatalf("got %v, want a cancel", cause)
				}
				r.explains(id, func(x *journal.Explanation) error {
					if x.Origin.Name != "root" || x.Cause != errOwn.Error() || len(x.Path) != 2 || !x.Path[0].Absorbed || !x.Path[1].Absorbed {
						return errors.New("it does not say who began, or that both absorbed it")
					}
					return agrees(x, c, ">mid >>leaf")
				})
			}
			r.save("D-07")
		})
	})
}

// D-01: a third party cancels an actor that several have opened.
func TestJournal_D01_reachesEveryOpener(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		w.node("other")
		w.reporting(func(r *reporter) {
			x := newCommon(w)
			err := x.run(func(err error) error {
				within(w, "the end of just_caller's dialog", x.caught)
				return err
			})
			c, ok := errors.AsType[*cluster.Canceled](err)
			if !ok {
				w.Fatalf("got %v, want a cancel", err)
			}
			r.explains(x.ctx1.ContextID(), func(e *journal.Explanation) error {
				if e.Origin.Name != "canceller" || !strings.Contains(names(e.Path), ">>just_caller") || !strings.Contains(names(e.Path), ">>root") {
					return fmt.Errorf("it reached %s", names(e.Path))
				}
				return agrees(e, c, names(e.Path))
			})
			r.save("D-01")
		})
	})
}

// C-18: a child that takes longer than the grace is given up, and the explanation
// says so, also when it has ended after all.
func TestJournal_C18_saysWhoWasGivenUp(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.with(cluster.Config{Name: "b", CancelGrace: 50 * time.Millisecond})
		w.reporting(func(r *reporter) {
			release := make(chan struct{})
			w.spawn(a, "slow", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
				err := c.Started(ctx, 0)
				<-release
				<-ctx.Done() // On a busy machine, the cancel can arrive after the grace has passed.
				return "", errors.Join(err, ctx.Err())
			}))
			var id identity.UUID
			_, err := stream.Open(w.ctx(), w.find(b, "slow"), 0, func(ctx context.Context, c *parent, _ int) error {
				id = c.ContextID()
				c.Cancel(ctx, errOwn)
				return nil
			})
			if _, slow := errors.AsType[*cluster.TooSlow](err); !slow {
				w.Errorf("got %v, want TooSlow", err)
			}
			givenUp := func(ended bool) func(*journal.Explanation) error {
				return func(x *journal.Explanation) error {
					if len(x.Path) != 1 || x.Path[0].GivenUpMS < 49 || x.Path[0].Outcome != "" != ended {
						return errors.New("it does not say that b has given up")
					}
					return nil
				}
			}
			r.explains(id, givenUp(false))
			close(release)
			r.explains(id, givenUp(true))
			r.save("slow-child")
		})
	})
}

// A node says what runs on it, and who has canceled that.
func TestJournal_saysWhatRuns(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.reporting(func(r *reporter) {
			release := make(chan struct{})
			actor := w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
				err := c.Started(ctx, 0)
				<-release
				return "", errors.Join(err, ctx.Err())
			}))
			is := func(canceller string) *journal.Event {
				load, err := r.Running(w.ctx(), a.ID().UUID)
				running := load.Contexts
				if err != nil || load.Total != 1 || len(running) != 1 || running[0].Actor != actor.ID() || running[0].Peer != b.ID() ||
					running[0].Canceller.Name != canceller || time.Since(running[0].Time).Abs() > testTimeout {
					w.Fatalf("what runs on a: %+v, %v", load, err)
				}
				return &running[0]
			}
			_, err := stream.Open(w.ctx(), w.find(b, "actor"), 0, func(ctx context.Context, c *parent, _ int) error {
				if is("").Context != c.ContextID() {
					w.Error("it is another context")
				}
				err := actor.Cancel(ctx, errOwn)
				is("a")
				close(release)
				return err
			})
			if told(err) != "actor canceled by a" {
				w.Errorf("got %v", err)
			}
		})
	})
}
