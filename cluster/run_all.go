package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// A NewRun is one run for [Func.QueueAll].
type NewRun[Arg any] struct {
	Arg     Arg
	Options RunOptions

	_    [0]func()
	sent []sentRun // What failed calls have left for their repeats. Copies of the NewRun share it, so it is only replaced.
}

// QueueAll does what [Func.Queue] would do for each of runs in turn, and so keeps their order. A node sends hundreds in
// one message, which is much faster. A client sends one after the other. runs may have any length.
//
// The result has a handle for each of runs. If some are nil, the error is a [*QueueAllError], which says why. The other runs
// stay queued. A mistake in one run, such as [ErrMisuse], refuses only that run. After any other failure, such as a full
// queue or an outage, QueueAll sends no further runs.
//
// A call that fails notes in runs which of them exist or may exist. So to repeat it, pass the same slice again, which queues
// no run twice. A run that you have changed is a new one, and so is each run for another endpoint, name or owner. A call that
// succeeds removes its notes, so the slice then queues new runs. If another process may repeat the call, as the retry of a
// job does, give each run an ID or an IdempotencyKey.
func (f Func[Arg, Ret]) QueueAll(ctx context.Context, p *Portal, runs []NewRun[Arg]) ([]*Run[Ret], error) {
	b := bulk{common: requestFor[Arg](ctx, p, string(f), runapi.Queue), states: make([]bulkState, len(runs))}
	b.at = func(i int) (arg any, o *RunOptions) { return &runs[i].Arg, &runs[i].Options }
	for i := range runs {
		b.recall(i, runs[i].sent)
	}
	err := b.queueAll(ctx)
	handles := make([]*Run[Ret], len(runs))
	for i := range b.states {
		b.note(i, &runs[i].sent)
		if id := b.states[i].run; id != (identity.UUID{}) {
			handles[i] = handleOf[Ret](b.common, id)
		}
	}
	return handles, err
}

// A QueueAllError says that [Func.QueueAll] could not queue all runs.
type QueueAllError struct {
	// Errs has an element for each run: nil if it is queued, and else an error as from [Func.Queue]. The run may exist only
	// if that is an [*UnconfirmedError]. The error of a run that was not sent matches the failure that has ended the call.
	Errs []error
}

// Error counts the errors, and has the text of the first.
func (e *QueueAllError) Error() string {
	first := slices.IndexFunc(e.Errs, func(err error) bool { return err != nil })
	if first < 0 {
		return "all runs are queued"
	}
	return fmt.Sprintf("%d of %d runs are not known to be queued; at index %d: %v", len(e.Unwrap()), len(e.Errs), first, e.Errs[first])
}

// Unwrap returns those of Errs that are not nil.
func (e *QueueAllError) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(e.Errs), func(err error) bool { return err == nil })
}

// A bulk is one call of [Func.QueueAll]. It sends runs together for as long as that simply succeeds. The first run for which
// it does not goes the way of [Func.Queue], which repeats it, or tells what is wrong.
type bulk struct {
	common *runRequest                          // What the requests of all runs begin with.
	at     func(i int) (arg any, o *RunOptions) // arg is a pointer.
	states []bulkState
	errs   []error // Nil until a run has failed.
	// most is how many runs the next request may have. It shrinks while requests are cut short, since the rest of each is sent in vain.
	most int
	// wasLate says that the servers have not answered the last request with several runs in time.
	wasLate bool
}

// A bulkState is what is known of one run.
type bulkState struct {
	sentAs identity.UUID // The id under which it exists or may exist, or zero.
	run    identity.UUID // The run that stands for it, or zero if it is not known to be queued.
}

func (s *bulkState) isQueued() bool { return s.run != identity.UUID{} }

func (b *bulk) queueAll(ctx context.Context) error {
	b.most = runapi.MaxNewRuns
	// Any other backend would take only the first run of each request.
	if b.common.err != nil || b.common.portal.isOfClient() || runapi.RecorderOf(ctx, nil) != nil {
		b.most = 1
	}
	for next := 0; next < len(b.states); {
		if b.states[next].isQueued() {
			next++
			continue
		}
		queued, isWhole := b.queueTogether(ctx, next)
		next += queued
		if isWhole {
			continue
		}
		err := b.queueAlone(ctx, next)
		next++
		if err != nil && !isFaultOfRun(err) {
			b.giveUp(next, err)
			break
		}
	}
	if b.errs == nil {
		return nil
	}
	return &QueueAllError{b.errs}
}

// isFaultOfRun reports whether err refuses one run for good, and says nothing about the next.
func isFaultOfRun(err error) bool {
	isMistake := errors.Is(err, ErrMisuse) || errors.As(err, new(*BadMessage)) || errors.As(err, new(*TooLarge))
	return isMistake && !errors.As(err, new(*UnconfirmedError))
}

// requestAt returns the request for the run i. Its id gives it its position, so it gets a new one unless it may exist.
func (b *bulk) requestAt(i int) (r runRequest) {
	r = *b.common
	r.withNewRun(b.at(i))
	if id := b.states[i].sentAs; id != (identity.UUID{}) {
		r.Run = id
	}
	return r
}

// gather returns a request with the runs from first on that can share it.
func (b *bulk) gather(first int) runapi.Request {
	all := b.common.Request
	all.Op = runapi.QueueAll
	end := min(first+b.most, len(b.states))
	size, hasOldID := 0, false
	all.NewRuns = make([]runapi.NewRun, 0, end-first)
	for i := first; i < end && !b.states[i].isQueued(); i++ {
		r := b.requestAt(i)
		run := runapi.NewRun{ID: r.Run, Arg: r.Arg, Command: r.Command, Options: r.Options}
		size += run.Size()
		// The servers may place an older id by its arrival, which is behind the new ids of the same request.
		isNewID := r.options != nil && r.options.ID == "" && b.states[i].sentAs == identity.UUID{}
		wouldOvertake := hasOldID && isNewID
		if r.err != nil || wouldOvertake || size > runapi.MaxNewBytes {
			break
		}
		all.NewRuns = append(all.NewRuns, run)
		hasOldID = !isNewID
	}
	return all
}

// queueTogether makes one try to queue several runs from first on, and returns how many of them are queued. Unless isWhole is
// true, a further run is left, which must go alone.
func (b *bulk) queueTogether(ctx context.Context, first int) (queued int, isWhole bool) {
	b.wasLate = false
	if b.most == 1 || ctx.Err() != nil {
		return 0, false
	}
	r := b.gather(first)
	if len(r.NewRuns) < 2 {
		return 0, false
	}
	tried := time.Now()
	a := b.common.portal.backend().Try(ctx, r)
	b.wasLate = a.Failure != nil && ctx.Err() != nil && !runapi.IsCutShort(ctx, tried)
	isUnsure := a.IsUnsure || a.Failure != nil && a.Failure.MayHaveActed
	queued = min(len(a.Queued), len(r.NewRuns))
	for i := range r.NewRuns {
		s := &b.states[first+i]
		if i < queued {
			s.sentAs, s.run = r.NewRuns[i].ID, a.Queued[i]
		} else if isUnsure {
			s.sentAs = r.NewRuns[i].ID
		}
	}
	isWhole = queued == len(r.NewRuns)
	if isWhole {
		b.most = min(2*b.most, runapi.MaxNewRuns)
	} else {
		b.most = max(b.most/2, 2)
	}
	return queued, isWhole
}

// queueAlone queues the run i as [Func.Queue] does, and notes the outcome. It returns the error of this try.
func (b *bulk) queueAlone(ctx context.Context, i int) error {
	r, s := b.requestAt(i), &b.states[i]
	a, err := r.send(ctx)
	if err == nil {
		s.sentAs, s.run = r.Run, a.Run
		return nil
	}
	if b.wasLate { // ctx has ended, so this try was not sent.
		err = &bulkError{fmt.Sprintf("%v: no server has answered", err), errors.Join(err, ErrUnreachable)}
	}
	if b.errs == nil {
		b.errs = make([]error, len(b.states))
	}
	b.errs[i] = err
	switch mayExist := s.sentAs != (identity.UUID{}); {
	case errors.As(err, new(*UnconfirmedError)):
		s.sentAs = r.Run
	case mayExist && isFaultOfRun(err): // This refusal is no proof that the earlier request was refused, too.
		text := fmt.Sprintf("the run %v may exist, since the servers have not confirmed it, and its repeat is refused", s.sentAs)
		b.errs[i] = &UnconfirmedError{ID: s.sentAs.String(), Err: fmt.Errorf("%s: %w", text, err)}
	case mayExist:
		b.errs[i] = unconfirmedInBulk(s.sentAs, err)
	}
	return err
}

// giveUp gives errors to the runs from first on, because the one before has failed with cause.
func (b *bulk) giveUp(first int, cause error) {
	if unconfirmed, ok := errors.AsType[*UnconfirmedError](cause); ok {
		cause = unconfirmed.Err
	}
	notSent := &bulkError{fmt.Sprintf("the run was not queued, because the one at index %d has failed", first-1), cause}
	for i := first; i < len(b.states); i++ {
		switch s := &b.states[i]; {
		case s.sentAs == identity.UUID{}:
			b.errs[i] = notSent
		case !s.isQueued():
			b.errs[i] = unconfirmedInBulk(s.sentAs, cause)
		}
	}
}

// unconfirmedInBulk returns the error for a run whose request has got no answer, and whose repeat cause has prevented.
func unconfirmedInBulk(id identity.UUID, cause error) error {
	text := fmt.Sprintf("the run %v may exist, since the servers have not confirmed it: repeat QueueAll with the same slice", id)
	return &UnconfirmedError{ID: id.String(), Err: &bulkError{text, cause}}
}

// A bulkError matches its cause without showing its text, which may be about another run or try.
type bulkError struct {
	text  string
	cause error
}

func (e *bulkError) Error() string { return e.text }

// Unwrap returns the cause.
func (e *bulkError) Unwrap() error { return e.cause }
