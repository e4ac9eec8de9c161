package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	// The pause between two tries doubles from minRetry to maxRetry. A random part of up to a half is taken off.
	minRetry = 200 * time.Millisecond
	maxRetry = 2 * time.Second
	// relearnTime is how long after an outage a server may deny a run that it has known. If it has lost its history, it
	// learns of the run only when the run's node has connected again.
	relearnTime = 20 * time.Second
	// remindEvery is how often the user is told that an outage goes on.
	remindEvery = 5 * time.Minute
)

// An outage paces the tries of a command while its cluster does not answer. It sets no limit of its own.
type outage struct {
	note    func(line string)
	action  string // What the command does meanwhile, like "trying again".
	isFound bool   // The cluster has known the run.

	pause        time.Duration // Zero while the cluster answers.
	begun        time.Time
	failed, told time.Time // The last time of each.
}

// backOff waits until the next try after err is due. It returns err if no try can succeed, and the cause of ctx if that
// is done.
func (o *outage) backOff(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case IsTemporary(err):
		o.failed = time.Now()
	case !o.isFound || !errors.As(err, new(*runs.UnknownError)) || time.Since(o.failed) > relearnTime:
		return err
	}
	o.begun = o.since()
	if o.pause == 0 || time.Since(o.told) >= remindEvery {
		o.told = time.Now()
		o.note(cli.Text(fmt.Sprintf("%v; %s", err, o.action)))
	}
	o.pause = min(max(minRetry, 2*o.pause), maxRetry)
	return sleep.For(ctx, o.pause-rand.N(o.pause/2))
}

// since returns when the outage has begun, or the present time if there is none.
func (o *outage) since() time.Time {
	if o.pause == 0 {
		return time.Now()
	}
	return o.begun
}

// end records that the cluster has answered, and reports whether that ends an outage.
func (o *outage) end() bool {
	wasAway := o.pause > 0
	o.pause = 0
	return wasAway
}

// IsTemporary reports whether a question that has failed with err may get an answer later, without the user's help.
func IsTemporary(err error) bool {
	if lost, ok := errors.AsType[*client.ConnectionError](err); ok {
		return !lost.IsLasting
	}
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return p.Status == 429 || p.Status >= 502 && p.Status <= 504
	}
	return isUnreachable(err) || errors.Is(err, cluster.ErrBusy)
}

// RetryDuringOutage calls ask until the cluster answers, or ctx is done. Meanwhile note gets lines for the user.
func RetryDuringOutage[T any](ctx context.Context, note func(line string), ask func() (T, error)) (T, error) {
	away := outage{note: note, action: "trying again"}
	for {
		answer, err := ask()
		if err == nil {
			return answer, nil
		}
		if err := away.backOff(ctx, err); err != nil {
			return answer, err
		}
	}
}

// NotesTo returns a function that writes lines for the user to w.
func NotesTo(w io.Writer) func(line string) {
	return func(line string) { fmt.Fprint(w, line) }
}

// FindFor returns the run with that id for a reader. If view follows the run, it waits for the end of an outage.
func FindFor(ctx context.Context, c Cluster, id string, view runs.View, stderr io.Writer) (journal.Run, error) {
	if view.NoFollow {
		return c.Find(ctx, id)
	}
	return RetryDuringOutage(ctx, NotesTo(stderr), func() (journal.Run, error) { return c.Find(ctx, id) })
}
