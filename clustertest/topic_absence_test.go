package clustertest_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestTopic_pausedReaderLearnsOfABriefPublisher(t *testing.T) {
	for pause, want := range map[time.Duration]string{time.Second: "1", 5 * time.Second: "-0"} {
		t.Run(pause.String(), func(t *testing.T) {
			inNewsroom(t, func(w newsroom) {
				awake, paused := w.read(w.a, "k"), w.read(w.b, "k")
				brief := w.Node("brief")
				w.Stall(w.b)
				time.AfterFunc(pause, func() { w.Release(w.b) })
				w.publish(brief, "k", "1")
				brief.Close()
				awake(time.Minute, "1")
				paused(0, want)
			})
		})
	}
}

func TestTopic_newPublisherReachesASuspectReader(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		awake, suspect := w.read(w.a, "k"), w.read(w.b, "k")
		brief := w.Node("brief")
		w.Cut(w.b, nil)
		w.Cut(nil, w.b)
		for n, err := range w.a.WatchNodes(w.Context()) {
			if err != nil || n.State == "suspect" {
				break
			}
		}
		w.publish(brief, "k", "1")
		awake(time.Millisecond, "1")
		suspect(0, "1")
	})
}

func TestTopic_firstPublishFailsIfReadersCannotBeLookedUp(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		w.Fault(nil, w.a, clustertest.Fault{Delay: 100 * time.Millisecond})
		time.AfterFunc(250*time.Millisecond, func() { w.Cut(nil, w.a) }) // After the registration and the list.
		if err := news.Publish(w.Context(), w.a, "k", "1"); !errors.Is(err, cluster.ErrUnreachable) {
			w.Errorf("got %v", err)
		}
		w.Heal()
		w.publish(w.a, "k", "2")
	})
}

func TestTopic_endOfAnUnreachablePublisherIsAnotherDoubt(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		var log testkit.Log
		reader := w.Start(cluster.Config{Logger: log.Logger()})
		early := w.read(reader, "k")
		w.publish(w.a, "unread", "")
		w.Cut(w.a, reader)
		early(time.Minute, "-0")
		late := w.read(reader, "k")
		w.publish(w.a, "k", "1")
		w.a.Close()
		late(time.Minute, "-0")
		if !strings.Contains(log.String(), "topic publisher lost") {
			w.Errorf("the log has only %s", log.String())
		}
	})
}

func TestTopic_manyMovesShareTheirWait(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		const keys = 100
		for i := range keys {
			defer w.read(w.b, strconv.Itoa(i))(0, "a next")
		}
		w.Fault(w.a, w.b, clustertest.Fault{Delay: 100 * time.Millisecond})
		for _, n := range []*cluster.Node{w.a, w.Node("next")} {
			var holders sync.WaitGroup
			for i := range keys {
				key := strconv.Itoa(i)
				holders.Go(func() {
					if err := n.Singleton(w.Context(), key, func(ctx context.Context) error { return news.Publish(ctx, n, key, n.ID().Name) }); err != nil {
						w.Error(err)
					}
				})
				pass(time.Millisecond)
			}
			holders.Wait()
			pass(time.Second)
		}
	})
}

func TestTopic_onlyNodesOpenItsEndpoint(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		type none = cluster.None
		const feed = cluster.Task[[]byte, none, none, none, none]("actor:topic")
		w.publish(w.a, "k", "1")
		err := w.b.Singleton(w.Context(), "user", func(ctx context.Context) error {
			_, err := feed.Open(ctx, w.b.Portal(w.a.ID()), []byte(strings.Repeat("f", 40)), nil)
			return err
		})
		if !errors.Is(err, cluster.ErrMisuse) {
			w.Errorf("got %v", err)
		}
	})
}
