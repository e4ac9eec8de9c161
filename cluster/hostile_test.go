package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
)

// Errors as careless programs make them.
type (
	nilError   struct{ text string } // Its methods panic on a nil pointer.
	sliceError []string              // It cannot be compared.
	falseLabel struct{ C chan int }  // It claims a label of ours, and cannot be encoded.
	panicIs    struct{}
)

func (e *nilError) Error() string     { return e.text }
func (e *nilError) String() string    { return e.text }
func (e sliceError) Error() string    { return strings.Join(e, ",") }
func (*falseLabel) Error() string     { return "mine" }
func (*falseLabel) ErrorType() string { return "overrun" }
func (*panicIs) Error() string        { return "x" }
func (*panicIs) Is(error) bool        { panic("ouch") }

// I-13, I-15, H-17: whatever an endpoint, a body or a canceller comes up with
// arrives as an error, and the node lives on.
func TestHostile_errors(t *testing.T) {
	t.Parallel()
	var none *nilError
	for name, bad := range map[string]error{
		"nil pointer": none, "cannot be compared": sliceError{"a"}, "false label": &falseLabel{}, "panicking Is": &panicIs{},
		"no UTF-8": errors.New("open caf\xe9"), "long": errors.New("x" + strings.Repeat("é", 40<<10)),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a, b := w.node("a"), w.node("b")
				w.spawn(a, "actor", serveDouble(), stream.Serve(started),
					cluster.Func[int, int]("return").Serve(func(context.Context, int) (int, error) { return 0, bad }),
					cluster.Func[int, int]("panic").Serve(func(context.Context, int) (int, error) { panic(bad) }))
				p := w.find(b, "actor")
				for _, endpoint := range []string{"return", "panic"} {
					if _, err := cluster.Func[int, int](endpoint).Call(w.ctx(), p, 1); !errors.As(err, new(*cluster.RemoteError)) {
						t.Errorf("%s: %v, want a RemoteError", endpoint, err)
					}
				}
				for what, body := range map[string]func(ctx context.Context, c *parent, _ int) error{
					"body":   func(context.Context, *parent, int) error { return bad },
					"cancel": func(ctx context.Context, c *parent, _ int) error { c.Cancel(ctx, bad); return nil },
				} {
					if _, err := stream.Open(w.ctx(), p, 1, body); (err == nil) != (what == "cancel") {
						t.Errorf("%s: %v", what, err)
					}
				}
				err := a.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
					nursery.Go(func(context.Context) error { return bad })
					<-ctx.Done()
					return bad
				})
				if err == nil {
					t.Error("nursery: no error")
				}
				stillServes(w, p)
				if err := p.Cancel(w.ctx(), bad); err != nil {
					t.Errorf("cancel of the actor: %v", err)
				}
			})
		})
	}
}

// K-09: nobody cancels in another's name.
func TestHostile_K09_cancelInAnothersName(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a := w.node("a")
		b := w.node("b")
		victim := w.node("victim")
		_, childErr := linkedBy(w, a, b, func(c *parent) {
			b.Raw(a, &actorcontext.Message{
				Kind: actorcontext.Cancel, Context: c.ContextID(),
				Payload: fault.Marshal(&cluster.Canceled{Canceller: victim.ID()}, victim.ID()),
			})
		})
		if c, ok := errors.AsType[*cluster.Canceled](childErr); !ok || !c.Canceller.Equal(b.ID()) {
			t.Errorf("the child was canceled by %v, want by b", childErr)
		}
	})
}

// E-01: an answer may overtake the note that what it answers was sent.
func TestStream_E01_answerRacesStarted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", stream.Serve(func(ctx context.Context, c *child, _ int) (string, error) {
			err := c.Started(ctx, 0)
			for _, e := range c.All(ctx) {
				err = errors.Join(err, e)
			}
			return "", err
		}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			for range 500 {
				_, err := stream.Open(w.ctx(), p, 1, func(ctx context.Context, c *parent, _ int) error {
					return errors.Join(c.Send(ctx, "x"), c.CloseSend(ctx))
				})
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
