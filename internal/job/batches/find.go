package batches

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Ref is how a user names a batch.
type Ref struct {
	Text string // The id, at least its last six digits, or a label.
	Kind string // KindID or KindLabel. If empty, Text is a label unless a batch has it as its id.
	By   string // If not empty, only the runs of this owner count.
	Me   string // If By is empty, a label means the runs of this owner, and so does an id that this owner uses.
	// ReachesAll lets an id mean the runs of all owners even then. Who may stop all of them must not leave some going.
	ReachesAll bool
}

// The kinds of a [Ref].
const (
	KindID    = "id"
	KindLabel = "label"
)

// A Finder finds and counts batches.
type Finder struct {
	// List also answers all questions about batches if Queue and Local are nil.
	List  runs.Lister
	Queue *queue.Client
	// Local, unless it is nil, answers in place of the registrars.
	Local *Source
	// Owns reports whether owner has work with that id. It may be nil.
	Owns func(ctx context.Context, id, owner string) (bool, error)

	checkReach func(context.Context, journal.RunQuery) error // Only the finder of a [Client] serves jobs, and has it.
}

// ask answers q from f.Local if that is set, and otherwise asks a registrar. A finder that has neither computes the
// answer from lists of runs, which cannot be searched by the last digits of a batch's id.
func (f Finder) ask(ctx context.Context, q question) (a answer, err error) {
	switch {
	case f.Local != nil:
		return f.Local.answer(ctx, q)
	case f.Queue == nil && q.Digits != "":
		return a, ErrNoDigits
	case f.Queue == nil:
		return (&Source{List: f.List, Store: newListed(ctx, f.List)}).answer(ctx, q)
	}
	// The question is resent while the answer is pending. The id lets all copies share one computation.
	q.ID = identity.New()
	err = topic.Ask(ctx, f.Queue, q, &a)
	return a, err
}

// An incomplete answer often becomes complete within settleTimeout, as after the start of a registrar.
const (
	settleTimeout = 3 * time.Second
	settlePause   = 200 * time.Millisecond
)

// askUntilComplete asks q until the answer is complete, which an empty Doubt indicates. That often takes only a moment,
// as after a registrar's start. After settleTimeout, it returns the incomplete answer with an error that quotes what,
// the user's name for the batch.
func (f Finder) askUntilComplete(ctx context.Context, q question, what string) (answer, error) {
	for begun := time.Now(); ; {
		a, err := f.ask(ctx, q)
		if err != nil || a.Doubt == "" {
			return a, err
		}
		if time.Since(begun) > settleTimeout || sleep.For(ctx, settlePause) != nil {
			return a, uncertain.Errorf("it is not known which runs %q stands for: %s", what, a.Doubt)
		}
	}
}

// Find returns the runs that ref names. Unless ref.Kind says which is meant, text that looks like an id is tried as an
// id first, and then as a label. Labels are looked up per owner, so they need ref.By or ref.Me.
func (f Finder) Find(ctx context.Context, ref Ref) (Selection, error) {
	if ref.Kind != KindLabel && journal.IsID(ref.Text) {
		s, err := f.findID(ctx, ref)
		if errors.Is(err, ErrUnknown) {
			s, err = f.findSharer(ctx, ref, err)
		}
		if ref.Kind == KindID || !errors.Is(err, ErrUnknown) {
			return s, err
		}
	}
	switch err := runopt.CheckLine("label", ref.Text); {
	case ref.Kind == KindID:
		return Selection{}, errorf(ErrInvalid, "%.64q is not an id", ref.Text)
	case err != nil:
		return Selection{}, errorf(ErrInvalid, "%v", err)
	case ref.Text == "", cmp.Or(ref.By, ref.Me) == "":
		return Selection{}, errorf(ErrInvalid, "a label and its owner cannot be empty")
	}
	s, err := f.findLabel(ctx, ref.Text, cmp.Or(ref.By, ref.Me))
	if errors.Is(err, ErrUnknown) && ref.Kind == "" && journal.IsID(ref.Text) {
		err = errorf(ErrUnknown, "no batch has the id %s, and %v", ref.Text, err)
	}
	return s, err
}

// findID returns the runs of the batch with the id in ref.
//
// Clients choose batch ids, so several owners may use the same one. If the caller, ref.Me, is among them, the id means
// only the caller's runs, unless ref names an owner or asks for all. Checking that costs a request, which is sent only
// if the id is ambiguous or the newest run belongs to somebody else. If the check is inconclusive, the other owner's
// batch is returned only if the user will be warned that runs may be missing.
func (f Finder) findID(ctx context.Context, ref Ref) (Selection, error) {
	newest, err := f.findNewest(ctx, ref)
	var found Selection
	if err == nil {
		// OnlyBy limits the selection to one owner's runs. If it is empty, all owners are included.
		found = Selection{ID: newest.Batch, OnlyBy: ref.By}
	}
	prefersOwn := ref.By == "" && ref.Me != "" && !ref.ReachesAll
	switch {
	case err != nil && !errors.Is(err, ErrAmbiguous):
		return found, err
	// Owns is optional. Without it, there is no way to check whether the caller also uses the id.
	case !prefersOwn || f.Owns == nil:
		return found, err
	case err == nil && journal.IsOwnedBy(newest.By, ref.Me):
		return Selection{ID: newest.Batch, OnlyBy: ref.Me}, nil
	}
	if isOwn, ownErr := f.Owns(ctx, ref.Text, ref.Me); !isOwn {
		if err == nil && errors.As(ownErr, new(*uncertain.Error)) && f.warnsAbout(ctx, found) {
			return found, nil // Operators must be able to watch a batch during an outage.
		}
		// If the check failed, it is unknown whose runs are meant. Otherwise the first result stands.
		return found, cmp.Or(ownErr, err)
	}
	// The caller does use this id, so the search is repeated among the caller's runs.
	ref.By = ref.Me
	return f.findID(ctx, ref)
}

// findSharer returns the batch with the whole id in ref if it only shares runs, and otherwise the error unknown.
func (f Finder) findSharer(ctx context.Context, ref Ref, unknown error) (Selection, error) {
	s := Selection{OnlyBy: job.Owner(cmp.Or(ref.By, ref.Me))}
	if s.OnlyBy == "" || s.ID.UnmarshalText([]byte(strings.ReplaceAll(ref.Text, "-", ""))) != nil {
		return Selection{}, unknown
	}
	shared, err := runs.SharedByBatch(ctx, f.List, s.ID, s.OnlyBy)
	if len(shared.Runs) == 0 {
		return Selection{}, cmp.Or(err, unknown)
	}
	return s, nil
}

// warnsAbout reports whether answers about s tell the user that runs may be missing.
func (f Finder) warnsAbout(ctx context.Context, s Selection) bool {
	list, err := f.List(ctx, journal.RunQuery{Batch: s.ID, Limit: 1})
	return err == nil && list.Doubt != ""
}

// findNewest returns the newest run of the batch with the id in ref. If ref has only the last digits, it looks up the
// whole id first, and retries briefly while an empty answer may be incomplete. The zero id means "no batch", and never
// matches.
func (f Finder) findNewest(ctx context.Context, ref Ref) (none journal.Run, _ error) {
	ids := make([]identity.UUID, 1)
	if ids[0].UnmarshalText([]byte(strings.ReplaceAll(ref.Text, "-", ""))) != nil {
		q := question{Digits: ref.Text, By: ref.By}
		a, err := f.ask(ctx, q)
		if err == nil && len(a.IDs) == 0 && a.Doubt != "" {
			a, err = f.askUntilComplete(ctx, q, ref.Text)
		}
		if err != nil {
			return none, err
		}
		ids = a.IDs
	}
	if len(ids) > 1 { // They may be those of other owners, so the text does not name them.
		return none, errorf(ErrAmbiguous, "%q fits the ids of several batches", ref.Text)
	}
	if len(ids) == 1 && ids[0] != (identity.UUID{}) {
		if newest, ok, err := runs.FindBatch(ctx, f.List, ids[0], ref.By); ok || err != nil {
			return newest, err
		}
	}
	return none, errorf(ErrUnknown, "no batch has the id %s", ref.Text)
}

// maxNamed is how many batches an error names.
const maxNamed = 5

// findLabel returns the runs that a label of owner names. Labels can be reused, so it picks the one batch in which such
// runs are unfinished, or else the batch of the newest such run. Runs outside any batch count as one batch. If all runs
// of owner in the batch have the label, the result is the whole batch, which can be paused and limited.
func (f Finder) findLabel(ctx context.Context, label, owner string) (Selection, error) {
	// Active selects unfinished runs, and maxNamed is how many batches an error lists.
	a, err := f.askUntilComplete(ctx, question{Search: &search{Label: label, By: owner, Active: true, Limit: maxNamed}}, label)
	switch {
	// An unfinished batch was found. That is enough, even if a silent node makes the answer incomplete.
	case len(a.IDs) > 0:
		err = nil
	case err == nil:
		a, err = f.askUntilComplete(ctx, question{Search: &search{Label: label, By: owner, Limit: 1}}, label)
	}
	switch {
	case err != nil:
		return Selection{}, err
	case len(a.IDs) == 0:
		return Selection{}, errorf(ErrUnknown, "no run of %s has the label %q", owner, label)
	case len(a.IDs) > 1:
		return Selection{}, errorf(ErrAmbiguous, "the label %q fits several batches that have not ended: %s", label, names(a))
	}
	s := Selection{ID: a.IDs[0], OnlyLabel: label, OnlyBy: owner}
	// The zero id stands for runs outside any batch, which only the label can select.
	if s.ID == (identity.UUID{}) {
		return s, nil
	}
	isWhole, err := f.isWholeBatch(ctx, s)
	if isWhole {
		s.OnlyLabel = ""
	}
	return s, err
}

// isWholeBatch reports whether all runs that the owner of s has in its batch are known to have the label of s. While
// the counts of an unfinished batch may lack runs, it asks again for a moment, and then reports false.
func (f Finder) isWholeBatch(ctx context.Context, s Selection) (bool, error) {
	all := countQuery{Selection{ID: s.ID, OnlyBy: s.OnlyBy}}
	whole, err := f.count(ctx, all)
	// whole.Label is set only if all counted runs share it.
	for begun := time.Now(); err == nil && whole.Label == s.OnlyLabel; whole, err = f.count(ctx, all) {
		// Doubt says why runs may be missing. For a finished batch, asking again would not find them, so the counted
		// runs decide.
		if whole.Doubt == "" || whole.Over {
			return true, nil
		}
		if time.Since(begun) >= settleTimeout || sleep.For(ctx, settlePause) != nil {
			break
		}
	}
	return false, err
}

// names lists the batches of a for an error message. The zero id stands for runs outside any batch.
func names(a answer) string {
	var all []string
	for _, id := range a.IDs {
		if id == (identity.UUID{}) {
			all = append(all, "runs without a batch")
		} else {
			all = append(all, id.String())
		}
	}
	if a.More {
		all = append(all, "and more")
	}
	return strings.Join(all, ", ")
}

// count asks for the counts of a selection, and converts their times, which are decoded in the local zone, to UTC.
// Without an answer, the batch is zero.
func (f Finder) count(ctx context.Context, c countQuery) (Batch, error) {
	a, err := f.ask(ctx, question{Count: &c})
	if a.Batch == nil && a.Doubt != "" { // That is a [Refusal], which must not look like a batch without runs.
		return Batch{}, &queue.RefusedError{Refusal: queue.NotAllowed, Why: a.Doubt}
	}
	b := *cmp.Or(a.Batch, new(Batch))
	b.Since, b.Ended = b.Since.UTC(), b.Ended.UTC()
	return b, err
}

// queueTimeout keeps a queue without a dispatcher from delaying the counts for long.
const queueTimeout = 4 * time.Second

// Describe returns the counts of s, together with the pause and the limit that the queue keeps for its batch. If only
// the queue fails to answer, the counts are returned with a warning in Doubt. Finding no run is an error, which says
// whether the search was complete. So is a run beyond the reach of ctx.
func (f Finder) Describe(ctx context.Context, s Selection) (Batch, error) {
	queued, failure := f.askQueue(ctx, s)
	b, err := f.count(ctx, countQuery{s})
	// The counts name an actor only if all runs have the same one.
	if err == nil && !grant.ReachOf(ctx).Has(b.Actor) {
		if b.Actor != "" {
			return Batch{}, queue.ErrOutOfReach
		}
		err = f.checkReach(ctx, s.Query())
	}
	switch {
	case err != nil:
		return b, err
	case b.Total == 0 && b.Doubt != "":
		return b, uncertain.Errorf("the runs of %s were not found: %s", s.Name(), b.Doubt)
	case b.Total == 0:
		return b, errorf(ErrUnknown, "the runs of %s are no longer known", s.Name())
	// A finished batch has no pause or limit, so a failure of the queue does not matter.
	case b.Over:
		return b, nil
	case failure != nil:
		b.Doubt = cmp.Or(b.Doubt, failure.Error())
	default:
		b.Paused = queued.Paused
		b.AtOnce = queued.Limit
		// Held counts queued runs that were restored from a backup, and wait for an operator to release them. It was
		// read earlier, so it may exceed the count.
		b.Held = min(queued.Held, b.Counts.Queued)
	}
	return b, nil
}

// askQueue returns the queue's state of the batch of s, by sending a change that changes nothing. The result is zero if
// there is no queue, s has no batch, or the queue has no run of the batch.
func (f Finder) askQueue(ctx context.Context, s Selection) (queue.Batch, error) {
	if f.Queue == nil || s.ID == (identity.UUID{}) {
		return queue.Batch{}, nil
	}
	ctx, stop := context.WithTimeoutCause(ctx, queueTimeout, queue.ErrNoDispatcher)
	defer stop()
	b, err := f.Queue.ChangeBatch(ctx, queue.BatchChange{ID: s.ID, Owner: s.OnlyBy})
	if errors.Is(err, cluster.ErrNotFound) {
		return queue.Batch{}, nil
	}
	return b, err
}

// MaxList is how many batches a list has at most.
const MaxList = 100

// A BatchList has the latest batches.
type BatchList struct {
	Batches []Batch `json:"batches" doc:"The one with the newest run comes first."`
	More    bool    `json:"more,omitempty" doc:"Whether there may be older batches."`
	Doubt   string  `json:"doubt,omitempty" doc:"Why batches may be missing."`
}

// Recent returns up to limit batches, the one with the newest run first. If label or by is set, a batch must have a run
// with that label or owner. If the caller, me, shares a batch with other owners, only the caller's runs are counted.
// The zero id stands for runs outside any batch, and is skipped. In the result, Doubt says why the list may be
// incomplete.
func (f Finder) Recent(ctx context.Context, label, by, me string, limit int) (BatchList, error) {
	// The extra id makes up for a zero id, or shows that there are more batches.
	wanted := search{Label: label, By: by, Limit: limit + 1}
	if grant.ReachOf(ctx) != "" { // Any number of them may be skipped.
		wanted.Limit = MaxList + 1
	}
	a, err := f.ask(ctx, question{Search: &wanted})
	if err != nil {
		return BatchList{}, err
	}
	list := BatchList{Batches: []Batch{}, More: a.More, Doubt: a.Doubt}
	for _, id := range a.IDs {
		if id == (identity.UUID{}) {
			continue
		}
		if len(list.Batches) == limit {
			list.More = true
			break
		}
		switch b, err := f.describeFor(ctx, Selection{ID: id, OnlyBy: by}, me); {
		case err == nil:
			list.Batches = append(list.Batches, b)
		// A batch that the history dropped since the search is skipped, and so is one that the client may not use.
		case !errors.Is(err, ErrUnknown) && !errors.Is(err, queue.ErrOutOfReach):
			return BatchList{}, err
		}
	}
	return list, nil
}

// describeFor counts the runs of s. If they have several owners, of whom me is one, it counts only those of me.
func (f Finder) describeFor(ctx context.Context, s Selection, me string) (Batch, error) {
	all, err := f.Describe(ctx, s)
	// all.By is set only if all runs have the same owner.
	if err != nil || all.By != "" || me == "" {
		return all, err
	}
	s.OnlyBy = me
	if own, err := f.Describe(ctx, s); own.Total > 0 {
		return own, err
	}
	return all, nil
}
