package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	encoded "github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// pattern returns a value of that size that begins with seed, and in which every part is different.
func pattern(size int, seed byte) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // It never fails.
	b[0] = seed
	return b
}

// Values that do not fit into one frame arrive as they are, wherever a value may be.
func TestLarge_arriveAsSent(t *testing.T) {
	size := 3<<20 + 17
	blobs := cluster.Task[[]byte, []byte, []byte, []byte, []byte]("blobs")
	turn := cluster.Func[[]byte, []byte]("turn")
	other := func(b []byte, seed byte) error {
		if !bytes.Equal(b, pattern(size, seed)) {
			return fmt.Errorf("got %d bytes, not those of %d", len(b), seed)
		}
		return nil
	}
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor",
			turn.Serve(func(_ context.Context, arg []byte) ([]byte, error) { return pattern(size, 2), other(arg, 1) }),
			blobs.Serve(func(ctx context.Context, c *cluster.Child[[]byte, []byte, []byte], arg []byte) ([]byte, error) {
				err := errors.Join(other(arg, 1), c.Started(ctx, pattern(size, 2)))
				seed := byte(3)
				for v, e := range c.All(ctx) {
					if len(v) > 1 {
						err = errors.Join(err, other(v, seed))
					} else if v[0] != seed {
						err = errors.Join(err, fmt.Errorf("%d came in place of %d", v[0], seed))
					}
					err = errors.Join(err, e, c.Send(ctx, v))
					seed++
				}
				return pattern(size, 9), err
			}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			got, err := turn.Call(w.ctx(), p, pattern(size, 1))
			if err = errors.Join(err, other(got, 2)); err != nil {
				t.Errorf("call from %v: %v", n.ID(), err)
			}
			got, err = blobs.Open(w.ctx(), p, pattern(size, 1), func(ctx context.Context, c *cluster.Parent[[]byte, []byte, []byte], first []byte) error {
				err := other(first, 2)
				for seed := byte(3); seed < 8; seed++ {
					v := []byte{seed}
					if seed%2 == 1 {
						v = pattern(size, seed)
					}
					err = errors.Join(err, c.Send(ctx, v))
				}
				err = errors.Join(err, c.CloseSend(ctx))
				seed := byte(3)
				for v, e := range c.All(ctx) {
					err = errors.Join(err, e)
					if len(v) > 1 {
						err = errors.Join(err, other(v, seed))
					}
					seed++
				}
				if seed != 8 {
					err = errors.Join(err, fmt.Errorf("the stream ended before %d", seed))
				}
				return err
			})
			if err = errors.Join(err, other(got, 9)); err != nil {
				t.Errorf("stream from %v: %v", n.ID(), err)
			}
		}
	})
}

// A value over the limit is refused at once, whoever sets it; everything else goes on.
func TestLarge_H22_overTheLimit(t *testing.T) {
	const limit = 2 << 20
	turn := cluster.Func[[]byte, []byte]("turn")
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: limit}), w.node("b")
		w.spawn(a, "actor", serveDouble(), turn.Serve(func(_ context.Context, arg []byte) ([]byte, error) { return make([]byte, 2*len(arg)), nil }))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			for _, size := range []int{limit/2 + 1, limit + 1} { // The result, the argument.
				_, err := turn.Call(w.ctx(), p, make([]byte, size))
				if large, ok := errors.AsType[*cluster.TooLarge](err); !ok || large.Limit != limit || large.Size <= limit {
					t.Errorf("%d bytes from %v: %v, want a TooLarge over %d", size, n.ID(), err, limit)
				}
			}
			if got, err := turn.Call(w.ctx(), p, make([]byte, limit/2-5)); err != nil || len(got) != limit-10 {
				t.Errorf("afterwards %d bytes, %v", len(got), err)
			}
			stillServes(w, p)
		}
		if a.MaxMessage() != limit || b.MaxMessage() != 64<<20 {
			t.Errorf("the limits are %d and %d", a.MaxMessage(), b.MaxMessage())
		}
	})
}

// Bytes that stand for base64 text travel as they are, and still read as that text.
func TestLarge_bytesThatStandForTextTravelRaw(t *testing.T) {
	t.Parallel()
	const size = 3000
	get := cluster.Func[int, encoded.Data]("get").Serve(func(context.Context, int) (encoded.Data, error) {
		return encoded.Data{Bytes: make([]byte, size), AsBase64: true}, nil
	})
	eachFabric(t, func(w *world) {
		w.spawn(w.node("pool"), "actor", get)
		p := w.find(w.node("caller"), "actor")
		if text, err := cluster.Func[int, string]("get").Call(w.ctx(), p, 0); err != nil || text != strings.Repeat("A", size/3*4) {
			w.Errorf("the caller reads %.20q, %v", text, err)
		}
		sent, err := cluster.Func[int, encoded.Undecoded]("get").Call(w.ctx(), p, 0)
		if n := reflect.ValueOf(sent).FieldByName("payload").Len(); err != nil || n >= size/3*4 {
			w.Errorf("the caller gets %d bytes, %v", n, err)
		}
	})
}

// A stream that nobody reads holds no more than one value may have. The next one waits at its
// sender, and other contexts are served.
func TestLongLarge_nobodyReads(t *testing.T) {
	testkit.LongOrRace(t)
	const size = 3 << 20
	blobs := cluster.Task[cluster.None, cluster.None, cluster.None, []byte, cluster.None]("blobs")
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: 7 << 20}), w.with(cluster.Config{Name: "b", MaxMessage: 7 << 20})
		sent := make(chan int, 10)
		w.spawn(a, "actor", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }),
			blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], _ cluster.None) (none cluster.None, err error) {
				err = c.Started(ctx, none)
				soon, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				defer cancel()
				for i := 1; i <= 2; i++ {
					err = errors.Join(err, c.Send(ctx, pattern(size, byte(i))))
				}
				if late := c.Send(soon, pattern(size, 9)); !errors.Is(late, context.DeadlineExceeded) {
					err = errors.Join(err, fmt.Errorf("a third value was sent: %w", late))
				}
				sent <- 2
				for i := 3; i <= 5; i++ {
					err = errors.Join(err, c.Send(ctx, pattern(size, byte(i))))
				}
				return none, err
			}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor")
			_, err := blobs.Open(w.ctx(), p, cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, cluster.None], _ cluster.None) error {
				within(w, "two values", sent)
				for range 5 {
					if got, err := echo.Call(ctx, p, pattern(size, 7)); err != nil || !bytes.Equal(got, pattern(size, 7)) {
						return fmt.Errorf("another context got %d bytes: %w", len(got), err)
					}
				}
				next := byte(1)
				for v, err := range c.All(ctx) {
					if err != nil || !bytes.Equal(v, pattern(size, next)) {
						return fmt.Errorf("value %d has %d bytes: %w", next, len(v), err)
					}
					next++
				}
				if next != 6 {
					return fmt.Errorf("the stream ended before value %d", next)
				}
				return nil
			})
			if err != nil {
				t.Errorf("from %v: %v", n.ID(), err)
			}
		}
	})
}

// Where old messages may be dropped, no sender waits, however large they are.
func TestLongLarge_oldOnesMakeRoom(t *testing.T) {
	testkit.LongOrRace(t)
	const size, last = 3 << 20, 9
	blobs := cluster.Task[cluster.None, cluster.None, cluster.None, []byte, cluster.None]("blobs")
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: 7 << 20}), w.with(cluster.Config{Name: "b", MaxMessage: 7 << 20})
		sent := make(chan struct{}, 2)
		w.spawn(a, "actor", blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], _ cluster.None) (none cluster.None, err error) {
			err = c.Started(ctx, none)
			for i := byte(1); i <= last; i++ {
				err = errors.Join(err, c.Send(ctx, pattern(size, i)))
			}
			sent <- struct{}{}
			return none, err
		}))
		for _, n := range []*cluster.Node{a, b} {
			p := w.find(n, "actor").WithBuffer(cluster.Buffer{Overrun: cluster.OverrunDrops})
			_, err := blobs.Open(w.ctx(), p, cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, cluster.None], _ cluster.None) error {
				within(w, "all values", sent)
				next := 1
				for v, err := range c.All(ctx) {
					lag, lags := errors.AsType[*cluster.Lagged](err)
					switch {
					case lags:
						next += int(lag.Missed)
						continue
					case err != nil || !bytes.Equal(v, pattern(size, byte(next))):
						return fmt.Errorf("value %d has %d bytes: %w", next, len(v), err)
					case next <= last-2:
						return fmt.Errorf("value %d was kept", next)
					}
					next++
				}
				if next != last+1 {
					return fmt.Errorf("the stream ended before value %d", next)
				}
				return nil
			})
			if err != nil {
				t.Errorf("from %v: %v", n.ID(), err)
			}
		}
	})
}

// Several goroutines may send large values on one stream.
func TestLarge_manySenders(t *testing.T) {
	const (
		senders = 4
		each    = 3
		size    = 2 << 20
	)
	blobs := cluster.Task[cluster.None, cluster.None, []byte, cluster.None, int]("blobs")
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.spawn(a, "actor", blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, cluster.None], none cluster.None) (n int, err error) {
			err = c.Started(ctx, none)
			for v, e := range c.All(ctx) {
				err = errors.Join(err, e)
				if e == nil && !bytes.Equal(v, pattern(len(v), v[0])) {
					err = errors.Join(err, fmt.Errorf("value %d of %d bytes is damaged", n, len(v)))
				}
				n++
			}
			return n, err
		}))
		got, err := blobs.Open(w.ctx(), w.find(b, "actor"), cluster.None{}, func(ctx context.Context, c *cluster.Parent[[]byte, cluster.None, int], _ cluster.None) error {
			var group sync.WaitGroup
			errs := make([]error, senders)
			for i := range senders {
				group.Go(func() {
					for j := range each {
						errs[i] = errors.Join(errs[i], c.Send(ctx, pattern(size*(j%2)+2+i, byte(1+i))))
					}
				})
			}
			group.Wait()
			return errors.Join(errs...)
		})
		if got != senders*each || err != nil {
			t.Errorf("%d values, %v", got, err)
		}
	})
}

// Whatever happens to a value on its way, its sender learns it, and its room comes back.
func TestLarge_interrupted(t *testing.T) {
	const limit = 4 << 20
	simcluster.Test(t, simcluster.Options{Config: cluster.Config{MaxMessage: limit}}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := a.Spawn(t.Context(), "actor", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil })); err != nil {
			t.Fatal(err)
		}
		p, err := b.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		for range 5 { // More than there is room for.
			c.Fault(b, a, simcluster.Fault{Delay: 100 * time.Millisecond})
			soon, cancel := context.WithTimeout(t.Context(), 700*time.Millisecond)
			if _, err := echo.Call(soon, p, make([]byte, limit)); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the end of its time", err)
			}
			cancel()
		}
		c.Heal()
		if got, err := echo.Call(t.Context(), p, make([]byte, limit-100)); len(got) != limit-100 || err != nil {
			t.Errorf("afterwards %d bytes, %v", len(got), err)
		}
		c.Fault(b, a, simcluster.Fault{Delay: 100 * time.Millisecond})
		time.AfterFunc(700*time.Millisecond, func() { c.Partition(a) })
		if _, err := echo.Call(t.Context(), p, make([]byte, limit)); !errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("got %v, want a LinkLost", err)
		}
		c.Heal()
		time.Sleep(10 * time.Second)
		for _, n := range []*cluster.Node{a, b} {
			if s := n.Stats(); s.Contexts+s.Arriving != 0 {
				t.Errorf("node %v holds %+v", n.ID(), s)
			}
		}
		if p, err = b.Find(t.Context(), "actor"); err != nil {
			t.Fatal(err)
		}
		if got, err := echo.Call(t.Context(), p, make([]byte, limit-100)); len(got) != limit-100 || err != nil {
			t.Errorf("after the loss %d bytes, %v", len(got), err)
		}
	})
}

// An argument is not sent to an actor that has ended, nor to a node that drains. The error is the
// same as for a small one.
func TestLarge_refusedBeforeItIsSent(t *testing.T) {
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		gone := w.spawn(a, "gone", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }))
		w.spawn(a, "actor", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }))
		p, q := w.find(b, "actor"), w.find(b, "gone")
		if err := gone.Cancel(w.ctx(), nil); err != nil {
			t.Fatal(err)
		}
		w.eventually(func() error {
			if s := a.Stats(); s.Actors != 1 {
				return fmt.Errorf("%d actors are there, want 1", s.Actors)
			}
			return nil
		})
		sent := b.FramesSent()
		if _, err := echo.Call(w.ctx(), q, make([]byte, 30<<20)); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("of an actor that has ended: %v", err)
		}
		if err := a.Drain(w.ctx()); err != nil {
			t.Fatal(err)
		}
		if _, err := echo.Call(w.ctx(), p, make([]byte, 30<<20)); !errors.Is(err, cluster.ErrDraining) {
			t.Errorf("of an actor whose node drains: %v", err)
		}
		if n := b.FramesSent() - sent; n > 500 {
			t.Errorf("%d frames were sent all the same", n)
		}
	})
}

// R12: a result does not wait until somebody reads the values before it, nor for one that is still
// being sent.
func TestLarge_R12_resultsDoNotWaitForReaders(t *testing.T) {
	const size = 3 << 20
	blobs := cluster.Task[cluster.None, cluster.None, cluster.None, []byte, []byte]("blobs")
	eachFabric(t, func(w *world) {
		a, b := w.with(cluster.Config{Name: "a", MaxMessage: 4 << 20}), w.with(cluster.Config{Name: "b", MaxMessage: 4 << 20})
		late := make(chan error, 2)
		w.spawn(a, "actor", blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], none cluster.None) ([]byte, error) {
			err := errors.Join(c.Started(ctx, none), c.Send(ctx, pattern(size, 1)))
			began := make(chan struct{})
			go func() {
				close(began)
				late <- c.Send(context.Background(), pattern(size, 2))
			}()
			<-began
			return pattern(size, 3), err
		}))
		for _, n := range []*cluster.Node{a, b} {
			_, err := blobs.Open(w.ctx(), w.find(n, "actor"), cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, []byte], _ cluster.None) error {
				if got, err := c.Result(ctx); err != nil || !bytes.Equal(got, pattern(size, 3)) {
					return fmt.Errorf("the result has %d bytes: %w", len(got), err)
				}
				return nil
			})
			if err != nil {
				t.Errorf("from %v: %v", n.ID(), err)
			}
			if err := within(w, "the end of the other value", late); err == nil {
				t.Error("a value was sent for which there was no room")
			}
		}
	})
}

// slowly runs test with two nodes and their limit. Answers take 50 ms, so parts of a value are on
// their way for a while.
func slowly(t *testing.T, limit int, test func(t *testing.T, a, b *cluster.Node)) {
	simcluster.Test(t, simcluster.Options{Config: cluster.Config{MaxMessage: limit}}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		c.Fault(a, b, simcluster.Fault{Delay: 50 * time.Millisecond})
		test(t, a, b)
	})
}

// A reader that makes room for a value that its sender has given up does not stop the next one.
func TestLarge_givenUpWhileItWaits(t *testing.T) {
	t.Parallel()
	blobs := cluster.Task[cluster.None, cluster.None, []byte, cluster.None, int]("blobs")
	slowly(t, 6<<20, func(t *testing.T, a, b *cluster.Node) {
		read := make(chan struct{})
		if _, err := a.Spawn(t.Context(), "actor", blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, cluster.None], none cluster.None) (n int, err error) {
			err = c.Started(ctx, none)
			<-read
			for v, e := range c.All(ctx) {
				err = errors.Join(err, e)
				n += len(v)
			}
			return n, err
		})); err != nil {
			t.Fatal(err)
		}
		p, err := b.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		got, err := blobs.Open(t.Context(), p, cluster.None{}, func(ctx context.Context, c *cluster.Parent[[]byte, cluster.None, int], _ cluster.None) error {
			if err := c.Send(ctx, make([]byte, 4<<20)); err != nil {
				return err
			}
			soon, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if err := c.Send(soon, make([]byte, 4<<20)); !errors.Is(err, context.DeadlineExceeded) {
				return fmt.Errorf("a value for which there is no room: %w", err)
			}
			time.AfterFunc(200*time.Millisecond, func() { close(read) }) // Half of the next value is there.
			soon, cancel = context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return c.Send(soon, make([]byte, 2<<20))
		})
		if got != 6<<20 || err != nil {
			t.Errorf("%d bytes, %v", got, err)
		}
	})
}

// Values on streams that have no credit left do not keep the room that others need.
func TestLarge_noCreditHalfWay(t *testing.T) {
	t.Parallel()
	const (
		limit   = 4 << 20
		streams = 2
		buffer  = 4
	)
	blobs := cluster.Task[cluster.None, cluster.None, []byte, cluster.None, cluster.None]("blobs")
	slowly(t, limit, func(t *testing.T, a, b *cluster.Node) {
		read := make(chan struct{})
		if _, err := a.Spawn(t.Context(), "actor", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b[:1], nil }),
			blobs.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, cluster.None], none cluster.None) (cluster.None, error) {
				err := c.Started(ctx, none)
				<-read
				for _, e := range c.All(ctx) {
					err = errors.Join(err, e)
				}
				return none, err
			}).WithBuffer(cluster.Buffer{Size: buffer, Overrun: cluster.OverrunBlocks})); err != nil {
			t.Fatal(err)
		}
		p, err := b.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		var group sync.WaitGroup
		for range streams {
			group.Go(func() {
				_, err := blobs.Open(t.Context(), p, cluster.None{}, func(ctx context.Context, c *cluster.Parent[[]byte, cluster.None, cluster.None], _ cluster.None) error {
					var large error
					group := sync.WaitGroup{}
					group.Go(func() { large = c.Send(ctx, make([]byte, limit)) })
					time.Sleep(200 * time.Millisecond) // A part of it is there.
					var small error
					for range buffer {
						small = errors.Join(small, c.Send(ctx, []byte("small")))
					}
					group.Wait()
					return errors.Join(small, large)
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Second)
		soon, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := echo.Call(soon, p, make([]byte, limit)); err != nil {
			t.Errorf("another value: %v", err)
		}
		close(read)
		group.Wait()
	})
}

// H-18: a node that is moving to another broker, and was not heard before, gets a large argument. One that is
// gone cannot be reached, and the error proves that nothing has run.
func TestLarge_H18_firstCallDuringAMove(t *testing.T) {
	t.Parallel()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		if _, err := b.Spawn(t.Context(), "actor", echo.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil })); err != nil {
			t.Fatal(err)
		}
		p, err := a.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Second) // It is nothing new.
		c.Reset(b)
		if got, err := echo.Call(t.Context(), p, make([]byte, 2<<20)); len(got) != 2<<20 || err != nil {
			t.Errorf("the first call: %d bytes, %v", len(got), err)
		}
		d := c.Node("d")
		q, err := d.Find(t.Context(), "actor")
		if err != nil {
			t.Fatal(err)
		}
		c.Kill(b)
		_, err = echo.Call(t.Context(), q, make([]byte, 2<<20))
		if !q.Refused(err, cluster.ErrUnreachable) || errors.As(err, new(*cluster.LinkLost)) {
			t.Errorf("of a node that is gone: %v", err)
		}
	})
}
