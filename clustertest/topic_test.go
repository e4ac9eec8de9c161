package clustertest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

const (
	news   = cluster.Topic[string]("news")
	photos = cluster.Topic[[]byte]("photos")
)

// A newsroom is a cluster with two nodes for tests of topics.
type newsroom struct {
	*testing.T
	*clustertest.Cluster
	a, b *cluster.Node
}

func inNewsroom(t *testing.T, f func(w newsroom)) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) { f(newsroom{t, c, c.Node("a"), c.Node("b")}) })
}

func (w newsroom) publish(n *cluster.Node, key string, texts ...string) {
	w.Helper()
	for _, text := range texts {
		if err := news.Publish(w.Context(), n, key, text); err != nil {
			w.Fatal(err)
		}
	}
}

// read subscribes. After a wait, expect compares what has come since its last call. A gap of N values is "-N".
func (w newsroom) read(n *cluster.Node, key string) (expect func(wait time.Duration, want string)) {
	var mu sync.Mutex
	var got []string
	var reader sync.WaitGroup
	w.Cleanup(reader.Wait)
	texts := news.Subscribe(w.Context(), n, key)
	reader.Go(func() {
		for text, err := range texts {
			if gap, ok := errors.AsType[*cluster.Lagged](err); ok {
				text = fmt.Sprint("-", gap.Missed)
			} else if err != nil {
				text = err.Error()
			}
			mu.Lock()
			got = append(got, text)
			mu.Unlock()
		}
	})
	return func(wait time.Duration, want string) {
		w.Helper()
		pass(wait)
		mu.Lock()
		defer mu.Unlock()
		if all := strings.Join(got, " "); all != want {
			w.Errorf("%v read %.80q of the key %.20q, want %.80q", n.ID(), all, key, want)
		}
		got = nil
	}
}

func firstItem[T any](values iter.Seq2[T, error]) (v T, err error) {
	for v, err = range values {
		break
	}
	return v, err
}

func TestTopic_keyMatchesOnlyItself(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		keys := []string{"", "*", ">", "a.b", "a.*", "a b\r\n", "\xff\x00", strings.Repeat("k", 4096)}
		for i, key := range keys {
			defer w.read(w.a, key)(time.Second, strconv.Itoa(i))
			defer w.read(w.b, key)(time.Second, strconv.Itoa(i))
		}
		for i, key := range keys {
			w.publish(w.a, key, strconv.Itoa(i))
		}
	})
}

func TestTopic_subscriptionBeginsWhenSubscribeReturns(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		w.FaultAll(clustertest.Fault{Delay: 20 * time.Millisecond})
		w.publish(w.a, "k", "1")
		early := w.read(w.b, "k")
		w.publish(w.a, "k", "2")
		late := w.read(w.b, "k")
		w.publish(w.a, "k", "3")
		early(time.Second, "2 3")
		late(time.Second, "3")
	})
}

func TestTopic_crossesTheNetworkOnceForEachNode(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		text := strings.Repeat("x", 1<<20)
		for range 20 {
			defer w.read(w.b, "k")(0, text)
		}
		w.Fault(w.a, w.b, clustertest.Fault{Delay: time.Millisecond})
		w.publish(w.a, "k", text)
		w.publish(w.a, "unread", text, text, text)
		pass(time.Second)
		if messages := w.FaultStats().Delayed; messages > 64 {
			w.Errorf("32 frames took %d messages", messages)
		}
	})
}

func TestTopic_slowReaderAndAbsentNodeLearnTheirGaps(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		slow := news.Subscribe(w.Context(), w.a, "k")
		fast, absent := w.read(w.a, "k"), w.read(w.b, "k")
		rare := w.read(w.b, "rare")
		w.publish(w.a, "unread", "x")
		w.Cut(w.a, w.b)
		pass(5 * time.Second)
		w.publish(w.a, "rare", "x")
		block := strings.TrimSpace(strings.Repeat("x ", 1000))
		for range 66 {
			w.publish(w.a, "k", strings.Fields(block)...)
			fast(time.Millisecond, block)
		}
		_, err := firstItem(slow)
		if gap, ok := errors.AsType[*cluster.Lagged](err); !ok || gap.Missed != 464 {
			w.Errorf("the slow reader got %v", err)
		}
		w.Fault(w.a, w.b, clustertest.Fault{Delay: time.Millisecond})
		w.Heal()
		absent(20*time.Second, "-464"+strings.Repeat(" x", 65536))
		rare(0, "-1")
	})
}

func TestTopic_outlastsOutagesWithoutRepeats(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		expect := w.read(w.b, "k")
		w.publish(w.a, "k", "1")
		w.Blip(15 * time.Second)
		w.publish(w.a, "k", "2")
		expect(time.Minute, "1 2")
		w.Cut(w.b, w.a) // The value arrives, and its confirmation does not.
		w.publish(w.a, "k", "3")
		pass(8 * time.Second)
		w.publish(w.a, "k", "4")
		w.Heal()
		expect(time.Minute, "3 4")
	})
}

func TestTopic_onlyADeadPublisherLeavesADoubt(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		expect, brief := w.read(w.b, "k"), w.Node("brief")
		w.publish(brief, "k", "1")
		brief.Close()
		expect(time.Minute, "1")
		w.publish(w.a, "k", "2")
		expect(time.Second, "2")
		w.Kill(w.a)
		expect(5*time.Second, "-0")
		w.read(w.b, "k")(time.Minute, "")
		expect(0, "")
	})
}

func TestTopic_silentPublisherDelaysOneSubscribe(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		known := w.read(w.b, "known")
		w.publish(w.a, "quiet", "0")
		w.Stall(w.a)
		begun := time.Now()
		busy, quiet := w.read(w.b, "busy"), w.read(w.b, "quiet")
		if took := time.Since(begun); took > 2*time.Second {
			w.Errorf("it took %v", took)
		}
		w.publish(w.a, "busy", "1")
		w.publish(w.a, "known", "2")
		w.Release(w.a)
		busy(time.Minute, "-0")
		quiet(0, "")
		known(0, "2")
	})
}

func TestTopic_evictedReaderMayHaveMissedAPublisher(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		expect := w.read(w.b, "k")
		w.Partition(w.b)
		begun := time.Now()
		w.publish(w.a, "k", "1")
		if took := time.Since(begun); took > 2*time.Second {
			w.Errorf("it took %v", took)
		}
		w.a.Close()
		pass(time.Minute)
		w.Heal()
		expect(time.Minute, "-0")
	})
}

// startReporter starts a singleton that publishes first, and then what comes from texts.
func (w newsroom) startReporter(n *cluster.Node, first string) (texts chan string) {
	texts = make(chan string, 1)
	texts <- first
	var running sync.WaitGroup
	w.Cleanup(running.Wait)
	running.Go(func() {
		n.Singleton(w.Context(), "reporter", func(ctx context.Context) error {
			for {
				select {
				case text, ok := <-texts:
					if !ok {
						return nil
					}
					if err := news.Publish(ctx, n, "k", text); err != nil {
						return err
					}
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		})
	})
	pass(time.Second)
	return texts
}

func TestTopic_successorDoesNotOvertake(t *testing.T) {
	for stall, want := range map[time.Duration]string{500 * time.Millisecond: "1 2 3", 1500 * time.Millisecond: "1 2 3", 10 * time.Second: "1 -0 3 -1"} {
		t.Run(stall.String(), func(t *testing.T) {
			inNewsroom(t, func(w newsroom) {
				expect := w.read(w.b, "k")
				defer w.read(w.b, "other")(0, "")
				texts := w.startReporter(w.a, "1")
				w.startReporter(w.Node("next"), "3")
				w.Cut(w.a, w.b)
				texts <- "2"
				close(texts)
				pass(stall)
				w.Heal()
				expect(time.Minute, want)
			})
		})
	}
}

func TestTopic_nameMovesAfterItsFirstValueHasArrived(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		expect := w.read(w.b, "k")
		w.publish(w.a, "unread", "")
		w.Fault(w.a, w.b, clustertest.Fault{Delay: 800 * time.Millisecond})
		for _, n := range []*cluster.Node{w.a, w.b} {
			if err := n.Singleton(w.Context(), "reporter", func(ctx context.Context) error { return news.Publish(ctx, n, "k", n.ID().Name) }); err != nil {
				w.Fatal(err)
			}
		}
		expect(5*time.Second, "a b")
	})
}

func TestTopic_entityStartsAgainWhileItsValuesAreOnTheirWay(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		expect := w.read(w.b, "k")
		host := w.Start(cluster.Config{Kinds: []cluster.Kind{kindOf("desk", func(ctx context.Context, own *cluster.Nursery, text string) (string, error) {
			cluster.EndAfterTurn(ctx)
			return "", news.Publish(ctx, own.Node(), "k", text)
		})}})
		w.Fault(host, w.b, clustertest.Fault{Delay: 100 * time.Millisecond})
		for i := range 3 {
			succeeds(w.T, w.a.Entity("desk", "k"), strconv.Itoa(i))
		}
		expect(time.Second, "0 1 2")
	})
}

func TestTopic_drainEndsOnlyTheSubscriptionsOfEndpoints(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		const next = cluster.Func[string, string]("next")
		p, err := w.b.Spawn(w.Context(), "relay", next.Serve(func(ctx context.Context, key string) (string, error) {
			return firstItem(news.Subscribe(ctx, w.b, key))
		}))
		if err != nil {
			w.Fatal(err)
		}
		var call sync.WaitGroup
		call.Go(func() { _, err = next.Call(w.Context(), w.a.Portal(p.ID()), "other") })
		expect := w.read(w.b, "k")
		w.publish(w.b, "k", "1")
		expect(time.Second, "1")
		if err := drainWithin(w.T, w.b, 2*time.Second); err != nil {
			w.Fatal(err)
		}
		call.Wait()
		if !errors.Is(err, cluster.ErrMoved) {
			w.Errorf("the endpoint got %v", err)
		}
		w.publish(w.a, "k", "2")
		expect(time.Second, "2")
		w.publish(w.b, "k", "3")
		w.b.Close()
		expect(time.Second, "3 "+cluster.ErrClosed.Error())
	})
}

func TestTopic_eachReaderHasItsOwnCopy(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		const size = 1 << 20
		ctx := w.Context()
		readers := []iter.Seq2[[]byte, error]{photos.Subscribe(ctx, w.b, ""), photos.Subscribe(ctx, w.b, "")}
		small := photos.Subscribe(ctx, w.Start(cluster.Config{MaxMessage: size - 1}), "")
		wrong := cluster.Topic[int](photos).Subscribe(ctx, w.b, "")
		photo := bytes.Repeat([]byte{7}, size)
		err := photos.Publish(ctx, w.Start(cluster.Config{MaxMessage: size}), "", photo)
		if err != nil {
			w.Fatal(err)
		}
		for _, r := range readers {
			clear(photo)
			if photo, err = firstItem(r); bytes.Count(photo, []byte{7}) != size {
				w.Errorf("the value has changed: %v", err)
			}
		}
		if _, err := firstItem(small); !errors.As(err, new(*cluster.Lagged)) {
			w.Errorf("a node with a lower limit got %v", err)
		}
		if _, err := firstItem(wrong); !errors.As(err, new(*cluster.BadMessage)) {
			w.Errorf("a reader of another type got %v", err)
		}
	})
}

func TestTopic_refusals(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		ctx, cancel := context.WithCancelCause(w.Context())
		refuses := func(topic cluster.Topic[string], n *cluster.Node, key string, want error) {
			w.Helper()
			_, err := firstItem(topic.Subscribe(ctx, n, key))
			if other := topic.Publish(ctx, n, key, ""); !errors.Is(err, want) || !errors.Is(other, want) {
				w.Errorf("got %v and %v, want %v", err, other, want)
			}
		}
		for _, name := range []string{"", "a\n", strings.Repeat("n", 201)} {
			refuses(cluster.Topic[string](name), w.a, "", cluster.ErrMisuse)
		}
		refuses(news, w.a, strings.Repeat("k", 4097), cluster.ErrMisuse)
		refuses(news, nil, "", cluster.ErrMisuse)
		w.b.Close()
		refuses(news, w.b, "", cluster.ErrClosed)
		full := w.Start(cluster.Config{MaxMessage: 1 << 16})
		if err := photos.Publish(ctx, full, "", make([]byte, 1<<16+1)); !errors.As(err, new(*cluster.TooLarge)) {
			w.Errorf("a large value: %v", err)
		}
		for i := range 1024 {
			cluster.Topic[int](fmt.Sprint("in", i)).Subscribe(ctx, full, "")
			if err := cluster.Topic[int](fmt.Sprint("out", i)).Publish(ctx, full, "", 0); err != nil {
				w.Fatal(err)
			}
		}
		refuses(news, full, "", cluster.ErrBusy)
		const say = cluster.Func[string, string]("say")
		p, err := full.Spawn(ctx, "room", say.Serve(func(ctx context.Context, text string) (string, error) { return "", news.Publish(ctx, full, "", text) }))
		if err != nil {
			w.Fatal(err)
		}
		if _, err := say.Call(ctx, p, ""); err == nil || p.Refused(err, cluster.ErrBusy) {
			w.Errorf("an endpoint that has run into the limit returns %v, which must not be a refusal", err)
		}
		texts := news.Subscribe(ctx, w.a, "")
		cancel(errDiskFull)
		for _, want := range []error{errDiskFull, cluster.ErrMisuse} {
			if _, err := firstItem(texts); !errors.Is(err, want) {
				w.Errorf("the loop got %v, want %v", err, want)
			}
		}
	})
}

func TestTopic_entryIsNeitherCalledNorCanceled(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		w.publish(w.a, "k", "1")
		p, err := w.b.Find(w.Context(), "topic-publisher:news")
		if err != nil {
			w.Fatal(err)
		}
		if _, err := cluster.Func[int, int]("run").Call(w.Context(), p, 0); !p.Refused(err, cluster.ErrNoEndpoint) {
			w.Errorf("the call: %v", err)
		}
		if err := p.Cancel(w.Context(), nil); !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("the cancel: %v", err)
		}
	})
}

func TestTopic_unusedOneLeavesTheRegistry(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		ctx, cancel := context.WithCancel(w.Context())
		news.Subscribe(ctx, w.b, "k") // Its loop never begins.
		w.publish(w.a, "k", "1")
		cancel()
		pass(11 * time.Minute)
		if left, err := w.a.Actors(w.Context(), cluster.ActorFilter{}); len(left) > 0 || err != nil {
			w.Errorf("the registry has %v: %v", left, err)
		}
		expect := w.read(w.b, "k")
		w.publish(w.a, "k", "2")
		expect(time.Second, "2")
	})
}
