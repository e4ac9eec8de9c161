package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// An awayBackend refuses all requests. If it is true, it first loses one answer.
type awayBackend bool

func (b *awayBackend) Try(context.Context, runapi.Request) runapi.Answer {
	a := runapi.Outage(bool(*b), "away")
	*b = false
	return a
}

func TestQueue_saysAtItsDeadlineWhetherTheRunMayExist(t *testing.T) {
	t.Parallel()
	const send, id = cluster.Func[int, int]("send"), "3f2a91c4-0000-4000-8000-00000000000a"
	synctest.Test(t, func(t *testing.T) {
		for _, mayExist := range []bool{false, true} {
			p := cluster.Internal(door.Key{}).Named(new(awayBackend(mayExist)), "mailer")
			if _, err := send.Queue(t.Context(), p, 1, cluster.RunOptions{ID: id[1:]}); !errors.Is(err, cluster.ErrMisuse) {
				t.Errorf("with a part of an id: got %v, want ErrMisuse", err)
			}
			begun := time.Now()
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			_, err := send.Queue(ctx, p, 1, cluster.RunOptions{ID: strings.ToUpper(strings.ReplaceAll(id, "-", ""))})
			stop()
			if !errors.Is(err, cluster.ErrUnreachable) || time.Since(begun) != time.Second {
				t.Fatalf("got %v after %v, want ErrUnreachable after a second", err, time.Since(begun))
			}
			unconfirmed, ok := errors.AsType[*cluster.UnconfirmedError](err)
			if ok != mayExist || ok && unconfirmed.ID != id {
				t.Errorf("got %#v; the run may exist: %v", err, mayExist)
			}
		}
	})
}

// A silentMachine answers the first cancel with the name of a silent node, and holds later ones.
type silentMachine struct{ hasAnswered bool }

func (b *silentMachine) Try(ctx context.Context, r runapi.Request) runapi.Answer {
	if r.Op != runapi.Cancel {
		return runapi.Answer{Run: r.Run}
	}
	if !b.hasAnswered {
		b.hasAnswered = true
		return runapi.Outage(true, "node w does not answer")
	}
	<-ctx.Done()
	return runapi.Outage(true, "no gateway answers")
}

func TestCancel_namesTheSilentPartyAtItsDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := cluster.Internal(door.Key{}).Named(new(silentMachine), "mailer")
		run, err := cluster.Func[int, int]("send").Queue(t.Context(), p, 1, cluster.RunOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"node w does not answer", "the job still cleans up"} {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			err := run.Cancel(ctx, nil)
			stop()
			if !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}
