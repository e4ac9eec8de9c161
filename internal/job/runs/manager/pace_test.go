package manager

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestPace_announcesWhatExceedsLarge(t *testing.T) {
	t.Parallel()
	var p pace
	for i, step := range []struct {
		grant, size int
		want        bool
	}{
		{0, runs.Large / 2, true},
		{0, runs.Large / 2, true},
		{0, blockSize, true},
		{0, blockSize + 1, false},
		{blockSize + 1, blockSize + 1, true},
		{0, runs.Large, false},
		{2 * runs.Large, 3 * runs.Large, false}, // The announced frame was dropped meanwhile.
		{3 * runs.Large, 3 * runs.Large, true},
		{0, 3 * runs.Large, false},
	} {
		if step.grant > 0 {
			p.grant(step.grant)
		}
		if got := p.allows(step.size); got != step.want {
			t.Errorf("step %d: allows(%d) = %v, want %v", i, step.size, got, step.want)
		}
	}
}

// A slowRoom has room after a minute.
type slowRoom struct{ sizes []int }

func (r *slowRoom) Reserve(ctx context.Context, size int) error {
	r.sizes = append(r.sizes, size)
	return pause(ctx, time.Minute)
}

func (*slowRoom) Passed() {}

// spawnLarge makes the actor of w one whose task "large" sends n values of 1 MiB, one a second, and returns one more.
func (w *world) spawnLarge() {
	value := strings.Repeat("x", 1<<20)
	p, err := w.far.Spawn(w.Context(), "large", cluster.Task[int, cluster.None, int, string, string]("large").Serve(
		func(ctx context.Context, c *cluster.Child[cluster.None, int, string], n int) (string, error) {
			err := c.Started(ctx, cluster.None{})
			for i := 0; i < n && err == nil; i++ {
				err = errors.Join(c.Send(ctx, value), pause(ctx, time.Second))
			}
			return value, err
		}))
	if err != nil {
		w.Fatal(err)
	}
	w.actor = w.Node.Portal(p.ID())
}

func TestAttach_sendsLargeMessagesOnlyIntoRoom(t *testing.T) {
	t.Parallel()
	read := func(w *world, want string, announcements int) {
		w.spawnLarge()
		room := new(slowRoom)
		w.room = room
		got, end := w.transcript(w.Context(), w.start("large", 6, runs.Forever), runs.View{})
		if got = strings.ReplaceAll(got, strings.Repeat("x", 1<<20)+"\n", "x"); got != want || len(end.Result) != 1<<20+2 || len(room.sizes) != announcements {
			w.Errorf("got %.40q and a result of %d bytes after announcements of %v; want %q after %d", got, len(end.Result), room.sizes, want, announcements)
		}
	}
	// The first frames are dropped while the reader waits, because neither node holds them for it.
	inWorld(t, Limits{Output: 2 << 20}, func(w *world) { read(w, "[1-4]xx", 3) })
	dir := t.TempDir()
	inEmptyWorld(t, func(w *world) {
		defer w.withLogs(dir, Limits{Memory: 64 << 10})()
		read(w, "xxxxxx", 7)
	})
}

func TestReserveCopy_holdsUpOnlyLargeMessages(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Memory: 4 * runs.Large}, func(w *world) {
		release, err := w.manager.reserveCopy(w.Context(), 2*runs.Large)
		w.must(err)
		defer release()
		for size, want := range map[int]error{runs.Large: nil, runs.Large + 1: context.DeadlineExceeded} {
			ctx, stop := context.WithTimeout(w.Context(), time.Second)
			if _, err := w.manager.reserveCopy(ctx, size); !errors.Is(err, want) {
				w.Errorf("a message of %d bytes gets %v, want %v", size, err, want)
			}
			stop()
		}
	})
}
