package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Intervals of standing.
const (
	askWait    = time.Second           // For an answer. A slow promise is given when the candidate asks again.
	minPause   = 20 * time.Millisecond // Between two attempts. It grows, and up to as much again is added at random.
	maxPause   = 200 * time.Millisecond
	afterFault = 3 * time.Second // How long the others have the first turn after a term could not write.
)

// An attempt is what a candidate remembers from one time that it stands to the next.
type attempt struct {
	ballot  store.Ballot // It is used again until somebody has promised a higher one, or it has had a term.
	highest store.Ballot
	since   time.Time // Since when it has had a majority, or zero.
}

// Lead implements [dispatch.Store].
func (m *Member) Lead(ctx context.Context) (dispatch.Term, error) {
	var a attempt
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		wait, hasLeader := m.wait()
		if wait <= 0 {
			if t := m.stand(ctx, &a); t != nil {
				return t, nil
			}
		} else if hasLeader {
			a.since, pause = time.Time{}, minPause/2
		}
		timer := time.NewTimer(max(wait, pause) + rand.N(pause))
		select {
		case <-timer.C:
		case <-m.wake:
			timer.Stop()
			if wait > 0 { // A leader may have resigned, which wakes all others at once.
				_ = sleep.For(ctx, rand.N(minPause))
			}
		case <-ctx.Done():
			timer.Stop()
			return nil, context.Cause(ctx)
		}
	}
}

// wait returns how long m must wait before it stands. It may be negative.
func (m *Member) wait() (wait time.Duration, hasLeader bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	wait = m.standsIn(now)
	if t := m.term; t != nil && t.voters > 1 && errors.Is(context.Cause(t.ctx), store.ErrNotSaved) {
		wait = max(wait, afterFault-time.Since(t.endedAt()))
	}
	return wait, now.Before(m.silentAt(now))
}

// stand tries once to begin a term. It returns nil if that fails.
func (m *Member) stand(ctx context.Context, a *attempt) *term {
	cond := m.lock()
	own := m.answer(granted, cond)
	m.mu.Unlock()
	if !cond.IsAble || ctx.Err() != nil {
		a.since = time.Time{}
		return nil
	}
	group := m.group()
	if len(group.Others)+1 < majority(group.Size) {
		a.since = time.Time{}
		return nil
	}
	if a.highest = higher(a.highest, own.Promised); a.ballot == (store.Ballot{}) || a.ballot.Compare(a.highest) < 0 {
		a.ballot = store.Ballot{Number: a.highest.Number + 1, Registrar: m.cfg.ID}
	}
	c := &candidacy{group: group, promises: []answer{own}}
	m.canvass(ctx, a.ballot, group.Others, c)
	a.highest = higher(a.highest, c.highest)
	if !c.hasMajority() {
		if a.highest.Compare(a.ballot) <= 0 { // Candidates that outbid each other must not wait for ever.
			a.since = time.Time{}
		}
		return nil
	}
	c.hasRuns = c.latest().Register.Voters == 0 && m.cfg.Store.HasUnbegun()
	if a.since.IsZero() {
		a.since = time.Now()
	}
	if !c.mayWin(time.Since(a.since)) {
		return nil
	}
	ballot := a.ballot
	a.ballot, a.highest = store.Ballot{}, higher(a.highest, ballot)
	t := m.win(ctx, ballot, c)
	if t == nil {
		return nil
	}
	stop := context.AfterFunc(ctx, func() { t.cancel(context.Cause(ctx)) })
	defer stop()
	if err := t.begin(c); err != nil {
		t.cancel(err)
		t.Close()
		return nil
	}
	return t
}

// canvass asks the other registrars for promises, until further answers could not matter.
func (m *Member) canvass(ctx context.Context, b store.Ballot, others []identity.UUID, c *candidacy) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex // Guards c.
	var asking sync.WaitGroup
	for _, id := range others {
		asking.Go(func() {
			a, err := m.ask(ctx, id, message{Kind: kindPrepare, Ballot: b})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			c.add(a)
			if c.isVetoed || a.Verdict == outbid || c.hasMajority() && c.isSure() {
				stop()
			}
		})
	}
	asking.Wait()
}

// ask sends a request to another registrar.
func (m *Member) ask(ctx context.Context, id identity.UUID, msg message) (a answer, err error) {
	m.mu.Lock()
	wait := askWait * m.patience(time.Now())
	m.mu.Unlock()
	ctx, stop := context.WithTimeout(ctx, wait)
	defer stop()
	data, err := m.cfg.Bus.Request(ctx, m.subject(id), store.Marshal(msg))
	if err == nil {
		err = store.Unmarshal(data, &a)
	}
	return a, err
}

// win adds the candidate's own promise to those of the others, and starts the term. It returns nil if that fails.
func (m *Member) win(ctx context.Context, b store.Ballot, c *candidacy) *term {
	promised := make(chan answer, 1)
	m.prepare(b, true, func(a answer, _ error) { promised <- a })
	select {
	case c.promises[0] = <-promised:
	case <-ctx.Done():
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.promises[0].Verdict != granted || !c.hasMajority() || m.promised != b || m.isClosed {
		return nil
	}
	m.term = startTerm(m, b, c)
	return m.term
}

// begin makes sure that the term has all that earlier ones have committed (E7), and puts runs on hold (E8, E13).
func (t *term) begin(c *candidacy) error {
	latest := c.latest()
	decisions, err := t.fetch(latest)
	if err != nil {
		return err
	}
	var revived []identity.UUID // At most all queued runs.
	for _, p := range c.promises[1:] {
		err := t.m.cfg.CatchUp(t.ctx, p.From, func(ids []identity.UUID) error {
			revived = append(revived, ids...)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if last := latest.Register.Voters; last > 0 && last < t.voters {
		if err := t.awaitCopies(); err != nil {
			return err
		}
	}
	previous, err := t.Get(t.ctx, latest.Register.Previous, true)
	if err != nil {
		return err
	}
	t.mustHold = !c.isSure() || latest.Register.MustHold
	t.setPending(slices.DeleteFunc(previous, func(e *store.Entry) bool { return e == nil }), nil)
	if err := t.write(t.ctx, nil, decisions, true); err != nil {
		return err
	}
	if err := t.hold(revived); err != nil {
		return err
	}
	wasHolding := t.mustHold
	if wasHolding {
		if err := t.m.cfg.Store.Queued(t.file, identity.UUID{}, t.hold); err != nil {
			return err
		}
	}
	t.mustHold = false
	if wasHolding || len(decisions) > 0 {
		if err := t.write(t.ctx, nil, nil, true); err != nil {
			return err
		}
	}
	if t.held > 0 {
		// Log: They may have run already: too many registrars lost their history at once (`all`), or one returned after
		// the records of their ends had expired. Cancel those that have run, and then run `tandem queue release`.
		t.m.cfg.Logger.Warn("queued runs are put on hold", slog.Int("runs", t.held), slog.Bool("all", wasHolding))
	}
	t.hasBegun.Store(true)
	return nil
}

var errNotCopied = errors.New("the other registrars have not copied the history within a minute")

// awaitCopies waits until a majority has all that the leader has now (E15).
func (t *term) awaitCopies() error {
	ctx, stop := context.WithTimeoutCause(t.ctx, roundWait, errNotCopied)
	defer stop()
	end := t.m.cfg.Store.LastChange()
	return t.await(ctx, func(p *follower) bool {
		return p.copied.File == t.file && p.copied.Change >= min(end, t.m.cfg.Store.LastChange()) // The last entry may expire.
	})
}

// fetch returns the decisions in the register of a promise.
func (t *term) fetch(p answer) ([]*store.Entry, error) {
	var data []byte
	for len(data) < p.Size {
		var a answer
		var err error
		if p.From.ID == t.m.cfg.ID {
			a = t.m.piece(len(data))
		} else if a, err = t.m.ask(t.ctx, p.From.ID, message{Kind: kindFetch, Offset: len(data)}); err != nil {
			return nil, err
		}
		if a.Register.Round != p.Register.Round || len(a.Register.Decisions) == 0 {
			return nil, errOutbid
		}
		data = append(data, a.Register.Decisions...)
	}
	decisions, ok := decode(data)
	if !ok {
		return nil, fmt.Errorf("the last decisions of registrar %s are of a later release", p.From.Name)
	}
	return decisions, nil
}

// holdBytes is roughly how large a round is that puts runs on hold.
const holdBytes = 2 << 20

// hold puts those of the runs on hold that are not known to have begun.
func (t *term) hold(ids []identity.UUID) error {
	var held []*store.Entry
	size := 0
	for some := range slices.Chunk(ids, 16) { // Their arguments may be large.
		entries, err := t.Get(t.ctx, some, true)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e != nil && e.IsUnbegun() && !e.Restored {
				held, size = append(held, e.Held()), size+e.Size()
				t.held++
			}
		}
		if size >= holdBytes {
			if err := t.write(t.ctx, held, nil, false); err != nil {
				return err
			}
			held, size = nil, 0
		}
	}
	if len(held) == 0 {
		return nil
	}
	return t.write(t.ctx, held, nil, false)
}
