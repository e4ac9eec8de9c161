package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Limits and intervals of copying.
const (
	copyEvery   = time.Second            // How often the other registrars are asked for their changes.
	catchUpWait = 100 * time.Millisecond // The same, until this one has caught up.
	copyTurn    = time.Second            // How long one registrar is copied from before it is the next one's turn.
	giveUpAfter = 3 * time.Second        // How long a registrar that does not answer keeps this one from being current.
	mendEvery   = 5 * time.Second        // How often the others are asked for entries that are damaged here.
	maxChanges  = 1024                   // In one answer.
	maxAnswer   = 1 << 20                // Bytes of one answer, unless its first entry has more.
)

// A peerQuestion is a question of another registrar. One of its fields is set.
type peerQuestion struct {
	Changes *store.Cursor     `cbor:"1,keyasint,omitempty"` // The changes after this place.
	Get     []identity.UUID   `cbor:"2,keyasint,omitempty"` // These entries, whole.
	Runs    *journal.RunQuery `cbor:"3,keyasint,omitempty"` // These runs, without the bodies of their records.
	Whole   string            `cbor:"4,keyasint,omitempty"` // The runs whose ids end like this, whole.
	Events  string            `cbor:"5,keyasint,omitempty"` // The events that explain this id.
	// Has asks for later versions of these runs, without the bodies of their records. It may come with Runs.
	Has []store.Change `cbor:"16,keyasint,omitempty"`
	// Lacks asks of which of these runs the store has no entry at all.
	Lacks []identity.UUID `cbor:"24,keyasint,omitempty"`
	// HasQueue says that the sender is of a release with a queue. Others would store an entry without its request.
	HasQueue bool `cbor:"25,keyasint,omitempty"`
}

// A found is what one store has for a question.
type found struct {
	Entries []*store.Entry `cbor:"1,keyasint,omitempty"`
	Changes []store.Change `cbor:"2,keyasint,omitempty"`
	Next    store.Cursor   `cbor:"3,keyasint,omitzero"`   // The place after Changes.
	More    bool           `cbor:"4,keyasint,omitempty"`  // Further entries or changes were left out.
	Oldest  time.Time      `cbor:"5,keyasint,omitzero"`   // How far back the store reaches.
	Doubt   string         `cbor:"6,keyasint,omitempty"`  // Why it may lack something.
	Reach   time.Duration  `cbor:"7,keyasint,omitempty"`  // How long ago Oldest was. Only releases whose entries have an Age set it.
	Trimmed bool           `cbor:"8,keyasint,omitempty"`  // A limit has set Oldest.
	Later   []*store.Entry `cbor:"16,keyasint,omitempty"` // The answer to Has.

	Lacks    []identity.UUID `cbor:"24,keyasint,omitempty"` // The answer to Lacks.
	HasQueue bool            `cbor:"25,keyasint,omitempty"` // The registrar is of a release with a queue.
	Leads    bool            `cbor:"26,keyasint,omitempty"` // It leads other registrars, and so has the whole queue.
	Promised store.Ballot    `cbor:"27,keyasint,omitzero"`  // The highest ballot that it has promised.

	from Registrar // Who has answered, if it is another registrar.
}

func (f found) isGood() bool { return f.Doubt == "" }

// describe returns what holds for every answer from the store.
func (h *History) describe() found {
	status := h.store.Status()
	f := found{Oldest: status.Oldest, Reach: max(status.Reach, 1), Trimmed: status.IsTrimmed}
	switch group := h.peers.state(); {
	case status.Failure != nil && (status.Dropped > 0 || group.isBehind):
		f.Doubt = "registrar " + h.cfg.Self.Name + " cannot save its history, and lacks a part of it"
	case status.ID == identity.UUID{}:
		f.Doubt = "registrar " + h.cfg.Self.Name + " has no history file that it can read"
	case status.IsSalvaging:
		f.Doubt = "registrar " + h.cfg.Self.Name + " is still reading its damaged history"
	case !group.isCurrent || group.file != status.ID:
		f.Doubt = "registrar " + h.cfg.Self.Name + " is still catching up with the history of the others"
	}
	return f
}

// describeFor returns what holds for the answer to q.
func (h *History) describeFor(q journal.RunQuery) found {
	f, isDamaged := h.describe(), false
	f.Oldest, f.Reach, isDamaged = h.store.Covers(q)
	f.Reach = max(f.Reach, 1)
	if isDamaged {
		f.Doubt = cmp.Or(f.Doubt, "registrar "+h.cfg.Self.Name+" has a damaged record that belongs in this answer")
	}
	return f
}

// A groupState is what the last round of copying has shown. The zero value is that before the first round.
type groupState struct {
	file       identity.UUID // Of the store to which the rest applies.
	isCaughtUp bool          // It has what the others had when it opened, except for those that do not answer.
	others     []Registrar   // Those that keep a history.
	voters     int           // How many registrars vote on keys, if they are alive.
	isCurrent  bool          // It has caught up, or cannot write what it lacks.
	isCopying  bool          // It has found that it lacks much.
	isBehind   bool          // It lacks something that it cannot write.

	hasOld     bool         // One of the others is of a release without a queue.
	hasNoQueue bool         // hasOld is set, and no run can be in the queue.
	hasLeaders bool         // It has copied all from a registrar while that was leading.
	heard      int          // How many of the others have said what they have promised.
	promised   store.Ballot // The highest of these promises.

	copied map[identity.UUID]store.Cursor // As in [election.Condition]. A map never changes.
}

// isCaughtUp reports whether the store has what the others had when its present file was opened. A store that
// could never make a file has lost nothing, so it may be caught up.
func (h *History) isCaughtUp(group groupState) bool { return group.covers(h.store.Status()) }

// covers is [History.isCaughtUp] for a store with that status.
func (s *groupState) covers(status store.Status) bool {
	return s.isCaughtUp && s.file == status.ID && !status.IsSalvaging && !status.IsUnreadable
}

// A peerTable holds the state of the group for readers.
type peerTable struct {
	mu   sync.Mutex // Guards last.
	last groupState
}

func (t *peerTable) state() groupState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

func (t *peerTable) set(s groupState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = s
}

// A peer is what the copying goroutine knows about another registrar.
type peer struct {
	cursor       store.Cursor // How far its changes have been copied. Zero until it has named its file.
	failingSince time.Time    // Zero if it has answered the last question.
	hasHistory   bool         // It has answered at least once.
	isUnserved   bool         // Nobody listened to the last question.
	ran          time.Time    // For an earlier release: a time at which it has surely run, by this clock and its own.
	mended       time.Time    // When it was last asked for the entries that are missing here.
	isCopied     bool         // All of its changes have been copied at least once.
	copied       store.Cursor // Where its changes ended when all were last copied.
	hasQueue     bool         // It has answered as a release with a queue.
	leads        bool         // As in its last answer.
	promised     store.Ballot // The same.
}

// isGivenUp reports whether p has not answered for a while.
func (p *peer) isGivenUp() bool {
	return !p.failingSince.IsZero() && time.Since(p.failingSince) >= giveUpAfter
}

// isAbsent reports whether p has never listened. It is dead, cut off, or of a release without a history.
func (p *peer) isAbsent() bool { return p.isGivenUp() && p.isUnserved && !p.hasHistory }

// subject returns where a registrar answers the others. Nodes can neither publish nor subscribe there.
func (h *History) subject(registrar identity.UUID) string {
	return namespace.Of(cmp.Or(h.cfg.Realm, identity.DefaultRealm)) + "reg.history." + registrar.String()
}

// copyFromPeers copies what the other registrars have and this one lacks, until the history closes.
func (h *History) copyFromPeers() {
	var peers map[Registrar]*peer
	var state groupState
	for pause := time.Duration(0); sleep.For(h.done, pause) == nil; {
		if id := h.store.Status().ID; id != state.file { // The store has begun anew.
			peers, state = nil, groupState{file: id}
		}
		group := h.cfg.Group()
		known := peers
		peers = make(map[Registrar]*peer)
		for _, r := range group.Others {
			peers[r] = cmp.Or(known[r], new(peer))
		}
		more := h.copyRound(group, peers, &state)
		h.peers.set(state)
		h.terms.Wake()
		if state.isCaughtUp {
			h.terms.Warn()
		}
		pause = copyEvery
		switch {
		case more:
			pause = 0
		case !state.isCurrent:
			pause = catchUpWait
		}
	}
}

// copyRound gives each peer a turn, and updates state. It reports whether one of them has more to copy.
func (h *History) copyRound(group Group, peers map[Registrar]*peer, state *groupState) (more bool) {
	isSettled := true
	hasSource := false
	isBehind := false
	var others []Registrar
	voters := max(group.Size, len(group.Others)+1)
	state.heard = 0
	hasOld, copied := false, make(map[identity.UUID]store.Cursor)
	for _, r := range group.Others {
		p := peers[r]
		t := h.copyFrom(r, p, func() {
			state.isCurrent = false
			state.isCaughtUp = false
			state.isCopying = true
			h.peers.set(*state)
		})
		more = more || t.more
		hasSource = hasSource || t.isSource
		isBehind = isBehind || t.isBehind
		isSettled = isSettled && (p.isCopied || p.isGivenUp())
		isOld := p.isAbsent() && slices.Contains(group.Unversioned, r.ID)
		hasOld = hasOld || isOld || p.hasHistory && !p.hasQueue
		state.notePromise(p, t)
		copied[r.ID] = p.copied
		if isOld && group.IsReady {
			voters--
		} else {
			others = append(others, r)
		}
	}
	state.others = others
	state.voters = voters
	state.isBehind = isBehind
	state.hasOld = hasOld
	state.copied, state.hasNoQueue = copied, hasOld && !h.mayHaveQueue(state)
	state.isCaughtUp = state.isCaughtUp || group.IsReady && (isSettled || hasSource)
	state.isCurrent = state.isCurrent || isBehind || state.isCaughtUp
	state.isCopying = state.isCopying && !state.isCurrent
	return more
}

// A turn is the result of copying from one registrar.
type turn struct {
	more     bool // Its time was up before all was copied.
	isSource bool // All was copied, and the registrar had no doubt itself.
	isBehind bool // The store could not write.
}

// copyFrom copies changes of r for one turn. It calls lacksMuch if r has much that this registrar has never had.
func (h *History) copyFrom(r Registrar, p *peer, lacksMuch func()) turn {
	for end := time.Now().Add(copyTurn); time.Now().Before(end); {
		page, err := h.askPeer(h.done, r, peerQuestion{Changes: &p.cursor}, longWait)
		p.isUnserved = errors.Is(err, fault.ErrUnreachable)
		if err != nil {
			p.failingSince = cmp.Or(p.failingSince, time.Now())
			return turn{}
		}
		p.failingSince, p.hasHistory = time.Time{}, true
		p.hasQueue = page.HasQueue
		p.leads = page.Leads
		p.promised = page.Promised
		if file := page.Next.File; file != p.cursor.File { // Go on where the copying of that file ended before.
			if p.cursor = h.store.CursorOf(r.Name, file); p.cursor.Change > 0 {
				continue
			}
		}
		if page.Reach == 0 && h.dateOld(r, p, &page) != nil {
			return turn{}
		}
		ids := h.store.Lacks(page.Changes)
		if page.More && !p.isCopied && len(ids) > len(page.Changes)/2 {
			lacksMuch()
		}
		hasFile := page.Next.File != identity.UUID{}
		if err = h.copyEntries(r, p, ids); err == nil && hasFile && (page.Next != p.cursor || !p.isCopied) {
			reach := page.Reach
			if page.More {
				reach = 0
			}
			err = h.store.Copied(h.done, r.Name, page.Next, reach)
		}
		if err != nil {
			return turn{isBehind: h.store.Status().Failure != nil}
		}
		p.cursor = page.Next
		if !page.More {
			p.isCopied, p.copied = true, page.Next
			h.mend(r, p, page.isGood())
			return turn{isSource: page.isGood()}
		}
	}
	return turn{more: true}
}

// dateOld sets the Reach of a page from a registrar of an earlier release, which knows only times of wall clocks. They
// are compared with the time of its start or of its newest run, unless that is in the future. So a wrong clock here does
// not make its entries older than they are.
func (h *History) dateOld(r Registrar, p *peer, page *found) error {
	if !p.isCopied {
		ran, err := h.lastRan(r, longWait)
		if err != nil {
			return err
		}
		p.ran = ran
	}
	if !page.Oldest.IsZero() {
		page.Reach = p.ran.Sub(page.Oldest)
	}
	return nil
}

// lastRan returns the time for [peer.ran]. With an error, that is the start of r.
func (h *History) lastRan(r Registrar, wait time.Duration) (time.Time, error) {
	newest, err := h.askPeer(h.done, r, peerQuestion{Runs: &journal.RunQuery{Limit: 1}}, wait)
	ran := identity.Born(r.ID)
	if len(newest.Entries) > 0 && isOlder(r.ID, newest.Entries[0].ID()) {
		ran = identity.Born(newest.Entries[0].ID())
	}
	if now := time.Now(); ran.After(now) {
		ran = now
	}
	return ran, err
}

// mend asks r for the entries that were damaged or dropped here. All of its changes have been copied, and isWhole says
// that it has no doubt about them. After a failure, a later round tries again.
func (h *History) mend(r Registrar, p *peer, isWhole bool) {
	if time.Since(p.mended) < mendEvery {
		return
	}
	before := h.store.Status().Lost
	if h.copyEntries(r, p, h.store.Missing(maxChanges)) != nil || h.store.Status().Lost >= before {
		p.mended = time.Now()
	}
	if isWhole {
		_ = h.store.Recopied(h.done)
	}
}

// copyEntries fetches entries from r, and writes them.
func (h *History) copyEntries(r Registrar, p *peer, ids []identity.UUID) error {
	for len(ids) > 0 {
		if err := h.store.Status().Failure; err != nil { // Old entries must not displace new ones in memory.
			return err
		}
		page, err := h.askPeer(h.done, r, peerQuestion{Get: ids}, longWait)
		for _, e := range page.Entries {
			if page.Reach == 0 {
				e.SetAge(p.ran)
			}
		}
		if err == nil {
			err = h.writeCopies(page)
		}
		if err != nil || !page.More || len(page.Entries) == 0 {
			return err
		}
		i := slices.Index(ids, page.Entries[len(page.Entries)-1].ID())
		if i < 0 {
			return errors.New("an answer to another question")
		}
		ids = ids[i+1:]
	}
	return nil
}

// facts removes the verdicts of another registrar from entries that it has sent.
func facts(entries []*store.Entry) []*store.Entry {
	for _, e := range entries {
		e.Verdict = 0
	}
	return entries
}

// askPeer asks one registrar.
func (h *History) askPeer(ctx context.Context, r Registrar, q peerQuestion, wait time.Duration) (f found, err error) {
	ctx, stop := context.WithTimeout(ctx, wait)
	defer stop()
	q.HasQueue = true
	answer, err := h.cfg.Bus.Request(ctx, h.subject(r.ID), store.Marshal(q))
	if err == nil {
		err = store.Unmarshal(answer, &f)
	}
	f.from = r
	if f.Reach > 0 { // The clock of r may be wrong.
		f.Oldest = time.Now().Add(-f.Reach).Truncate(time.Millisecond).Add(time.Millisecond)
	}
	// A later release may have further kinds of entries.
	f.Entries = slices.DeleteFunc(f.Entries, func(e *store.Entry) bool { return e == nil || !e.IsValid() || q.Runs != nil && e.Record == nil })
	return f, err
}

// askPeers asks all other registrars at once, and returns the first answer for which suffices is true, or an
// empty one.
func (h *History) askPeers(q peerQuestion, suffices func(found) bool) found {
	others := h.peers.state().others
	if others == nil { // The first round of copying may not be over yet.
		others = h.cfg.Group().Others
	}
	ctx, stop := context.WithCancel(h.done)
	defer stop()
	answers := make(chan found, len(others))
	var asking sync.WaitGroup
	for _, r := range others {
		asking.Go(func() {
			if f, err := h.askPeer(ctx, r, q, shortWait); err == nil && suffices(f) {
				answers <- f
				stop()
			}
		})
	}
	asking.Wait()
	close(answers)
	return <-answers
}

// fetchFromPeers copies the runs whose ids end with id, if another registrar knows more about them.
func (h *History) fetchFromPeers(id string) {
	f := h.askPeers(peerQuestion{Whole: id}, func(f found) bool {
		return slices.ContainsFunc(f.Entries, func(e *store.Entry) bool {
			own := h.store.Get(e.ID())
			return own == nil || own.Version() < e.Version()
		})
	})
	if len(f.Entries) == 0 {
		return
	}
	if f.Reach == 0 { // It is of an earlier release.
		ran, _ := h.lastRan(f.from, shortWait) // After a failure, the entries only seem younger.
		for _, e := range f.Entries {
			e.SetAge(ran)
		}
	}
	entries := h.holdRevived(f)
	h.store.Put(entries, nil)
	h.terms.Copied(entries)
}

// answerPeer answers another registrar from the store alone.
func (h *History) answerPeer(_, reply string, data []byte) {
	var q peerQuestion
	if store.Unmarshal(data, &q) != nil || reply == "" {
		return
	}
	leads, promised := h.terms.State() // First, so that the store has all that these imply.
	f := h.describe()
	switch {
	case q.Changes != nil:
		f.Changes, f.Next, f.More = h.store.Changes(*q.Changes, min(maxChanges, h.cfg.Bus.MaxPayload()/64))
	case q.Runs != nil:
		q.Runs.Limit = min(max(q.Runs.Limit, 0), journal.MaxPage)
		f = h.stored(*q.Runs, h.census())
	case q.Events != "":
		f.Entries = h.storedEvents(q.Events)
	case q.Whole != "":
		runs, _ := h.store.Runs(journal.RunQuery{ID: q.Whole, Limit: 2}, func(e *store.Entry) bool {
			return (&journal.RunQuery{ID: q.Whole}).Selects(&e.Record.Run)
		})
		for _, e := range runs {
			q.Get = append(q.Get, e.ID())
		}
	}
	f.Later, f.Lacks = h.laterThan(q.Has), h.lacking(q.Lacks)
	f.HasQueue = true
	f.Leads = leads
	f.Promised = promised
	for _, list := range [...][]*store.Entry{f.Entries, f.Later} {
		for i, e := range list {
			list[i] = e.WithoutRequest()
		}
	}
	size := 0
	for _, id := range q.Get {
		if f.More = size > maxAnswer; f.More {
			break
		}
		if e := copyOf(h.store.Get(id), q.HasQueue); e != nil {
			f.Entries, size = append(f.Entries, e), size+e.Size()
		}
	}
	_ = h.cfg.Bus.Publish(reply, "", f.encode(h.cfg.Bus.MaxPayload())) // If it is lost, the registrar asks again.
}

// encode encodes f, with as many of its first entries as fit into size bytes.
func (f found) encode(size int) []byte {
	for {
		data := store.Marshal(f)
		switch {
		case len(data) <= size:
			return data
		case len(f.Entries) > 1:
			f.Entries, f.More = f.Entries[:len(f.Entries)/2], true
			continue
		case len(f.Entries) == 1 && f.Entries[0].Record != nil: // The broker has taken larger messages before.
			e, r := *f.Entries[0], *f.Entries[0].Record
			r.Fit(size)
			e.Record, f.Entries = &r, []*store.Entry{&e}
		}
		return store.Marshal(f)
	}
}
