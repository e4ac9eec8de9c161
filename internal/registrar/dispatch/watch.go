package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (runs): Runs for whose ends the dispatcher takes waits: {}. Further waits ask the history and the nodes.
	maxWatches = 1 << 20
	// keepSession is how long a session lasts without a request.
	keepSession = 15 * queue.WatchEvery
)

// A watchTable has the nodes that wait for the ends of runs, and tells them when these are committed (Q38).
type watchTable struct {
	cfg   *Config
	round *round

	sessions map[identity.UUID]*watchSession // By node.
	byRun    map[identity.UUID][]*watchSession
	count    int
	due      []*watchSession // Those with unsent news.
}

// A watchSession is the state of one node's waits.
type watchSession struct {
	node    identity.UUID
	runs    map[identity.UUID]bool
	heardAt time.Time
	news    queue.News // It is unsent, except for its Session.
	size    int        // Roughly that of news.
	sent    int
}

func newWatchTable(cfg *Config, rd *round) *watchTable {
	return &watchTable{cfg: cfg, round: rd, sessions: make(map[identity.UUID]*watchSession), byRun: make(map[identity.UUID][]*watchSession)}
}

// appendWatched appends the ids of the runs that w adds, and spares the round the reads of those that are cached.
func (rd *round) appendWatched(ids []identity.UUID, w *queue.Watch) []identity.UUID {
	for _, added := range w.Add {
		rd.useCached(added.Run)
		ids = append(ids, added.Run)
	}
	return ids
}

// serve handles the requests among calls. It follows the commit of the round, which has read the runs that they add.
func (wt *watchTable) serve(calls []*call) {
	if len(wt.byRun) > 0 {
		for id, e := range wt.round.writes {
			for _, s := range slices.Clone(wt.byRun[id]) {
				wt.tell(s, id, e)
			}
		}
	}
	for c, w := range callsOf[*queue.Watch](calls) {
		c.answer = wt.change(c.sender, w)
	}
	for _, s := range wt.due {
		wt.send(s)
	}
	wt.due = nil
}

// change carries out the request w of node.
func (wt *watchTable) change(node identity.UUID, w *queue.Watch) queue.Answer {
	s := wt.sessions[node]
	if w.IsFirst && (s == nil || s.news.Session < w.Session) {
		wt.remove(s)
		s = &watchSession{node: node, runs: make(map[identity.UUID]bool), news: queue.News{Session: w.Session}}
		wt.sessions[node] = s
	}
	if s == nil || s.news.Session != w.Session {
		return refusal(queue.Unknown, "the dispatcher does not have that session")
	}
	s.heardAt = wt.round.now
	for _, id := range w.Drop {
		wt.drop(s, id)
	}
	for _, added := range w.Add {
		e := wt.round.runAt(added.Run)
		if e != nil && added.Owner != "" && !journal.IsOwnedBy(e.Record.Run.By, added.Owner) {
			e = nil
		}
		if e != nil && e.IsOpen() && !wt.add(s, added.Run) {
			e = nil
		}
		wt.tell(s, added.Run, e)
	}
	return queue.Answer{Count: s.sent}
}

// add lets s watch run, and reports whether there is room for that.
func (wt *watchTable) add(s *watchSession, run identity.UUID) bool {
	if !s.runs[run] && wt.count < maxWatches {
		s.runs[run] = true
		wt.byRun[run] = append(wt.byRun[run], s)
		wt.count++
	}
	return s.runs[run]
}

func (wt *watchTable) drop(s *watchSession, run identity.UUID) {
	if !s.runs[run] {
		return
	}
	delete(s.runs, run)
	wt.count--
	if wt.byRun[run] = slices.DeleteFunc(wt.byRun[run], func(other *watchSession) bool { return other == s }); len(wt.byRun[run]) == 0 {
		delete(wt.byRun, run)
	}
}

// tell adds to the news of s what they need of e, the committed entry with that id. e may be nil.
func (wt *watchTable) tell(s *watchSession, id identity.UUID, e *store.Entry) {
	const idSize = 32
	if e != nil && e.IsOpen() {
		if !e.IsWaiting() && !e.Record.Run.MayRetry() {
			wt.makeRoom(s, idSize)
			s.news.Final = append(s.news.Final, id)
		}
		return
	}
	wt.drop(s, id)
	end := wholeEnd(e)
	if end == nil || end.Size() > wt.maxNews() {
		wt.makeRoom(s, idSize)
		s.news.Elsewhere = append(s.news.Elsewhere, id)
		return
	}
	wt.makeRoom(s, end.Size())
	s.news.Ends = append(s.news.Ends, *end)
}

// wholeEnd returns the end of the run e for its clients, or nil unless the store has all of it. e may be nil.
func wholeEnd(e *store.Entry) *journal.RunRecord {
	if e == nil || e.Record == nil || e.Verdict != 0 {
		return nil
	}
	if e.Source != store.FromReport || e.Record.Run.Begun.IsZero() {
		return nil
	}
	return queue.WholeEnd(e.Record)
}

// maxNews returns the size of the largest message. The other half is a margin, because sizes are estimates.
func (wt *watchTable) maxNews() int { return wt.cfg.Bus.MaxPayload() / 2 }

// makeRoom counts size more bytes for the news of s. It first sends the earlier ones if both do not fit into a message.
func (wt *watchTable) makeRoom(s *watchSession, size int) {
	if s.size == 0 {
		wt.due = append(wt.due, s)
	} else if s.size+size > wt.maxNews() {
		wt.send(s)
	}
	s.size += size
}

func (wt *watchTable) send(s *watchSession) {
	_ = wt.cfg.Bus.Publish(queue.NewsSubject(wt.cfg.Realm, s.node), "", queue.Marshal(&s.news)) // The node counts them.
	s.news, s.size = queue.News{Session: s.news.Session}, 0
	s.sent++
}

// remove ends the session s, which may be nil.
func (wt *watchTable) remove(s *watchSession) {
	if s == nil {
		return
	}
	for run := range s.runs {
		wt.drop(s, run)
	}
	delete(wt.sessions, s.node)
}

// expire ends the sessions of the nodes that no longer wait.
func (wt *watchTable) expire() {
	for _, s := range wt.sessions {
		if wt.round.now.Sub(s.heardAt) > keepSession {
			wt.remove(s)
		}
	}
}
