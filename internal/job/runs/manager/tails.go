package manager

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

const (
	// Limit (history): Time until new output of a running run is saved: about {}, and up to {maxTailPause} if the run has
	// much output. Newer output is lost if the node crashes, unless it has `--run-log-dir` and comes back.
	minTailPause = 2 * time.Second
	maxTailPause = 10 * time.Second
	tailRate     = 4 << 10 // Bytes a second for one run, which set its pause within these bounds.
	// Limit (history): Output of running runs that a node saves: about {bytes} a second. The runs take turns, so their
	// saved output is older.
	tailRoundBytes = 128 << 10
	tailRound      = time.Second

	tailTimeout    = 5 * time.Second  // For the registrars to store a round.
	maxTailBackoff = 30 * time.Second // The longest pause between rounds.
	// tailRefresh is when a tail is saved again without new output, because the history removes what does not change.
	tailRefresh = time.Hour
	// tailLinger is how long after the end of a run the node tries to remove its tail. After that, the tail expires.
	tailLinger = 10 * time.Minute
)

// A tailSaver saves the latest output of open runs in the history, so that it outlasts a crash of this node (R17). It
// polls, so that short runs cost nothing. The manager's lock guards its fields.
type tailSaver struct {
	m         *Manager
	wake      chan struct{}
	isPolling bool
	revision  uint32
	byRun     map[*run]*savedTail // The open runs with output, and the ended ones whose tails may be stored.
}

// A savedTail is what the history has of a run.
type savedTail struct {
	run         *run
	head        runs.Tail // Without output.
	sent, saved uint64    // The number of the last frame that was sent, and that was confirmed.
	due         time.Time // Nothing is sent before then.
	ended       time.Time // When the saver has noticed the end of the run.
}

// noteOutput makes sure that s polls. The manager's lock is held.
func (s *tailSaver) noteOutput() {
	if !s.isPolling {
		s.isPolling = true
		chans.Signal(s.wake)
	}
}

// saveAll saves tails until ctx is done.
func (s *tailSaver) saveAll(ctx context.Context) {
	for pause := tailRound; awaitSignal(ctx, s.wake) && sleep.For(ctx, pause) == nil; {
		begun := time.Now()
		if s.saveRound(ctx) != nil {
			pause *= 2
		} else {
			pause = 2 * time.Since(begun) // A slow link or store keeps most of its time for other work.
		}
		pause = min(max(pause, tailRound), maxTailBackoff)
	}
}

// saveRound sends the tails that are due, and waits until they are stored.
func (s *tailSaver) saveRound(ctx context.Context) error {
	report, sent := s.nextReport(time.Now(), max(oversize.Page, s.m.dispatcher.Bus.MaxPayload()))
	if len(sent) == 0 {
		return nil
	}
	ctx, stop := lag.WithTimeout(ctx, tailTimeout)
	defer stop()
	if err := s.m.node.Internal(door.Key{}).Journal().SaveTails(ctx, queue.Marshal(report)); err != nil {
		return err
	}
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	for _, t := range sent {
		t.saved = t.sent
		if !t.ended.IsZero() {
			delete(s.byRun, t.run)
		}
	}
	return nil
}

// nextReport returns the tails for one round, and their states. Those that have been due the longest come first.
func (s *tailSaver) nextReport(now time.Time, limit int) (report runs.TailReport, sent []*savedTail) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	s.revision++
	report.Revision = s.revision
	room := min(tailRoundBytes, limit/4)
	for _, t := range s.findDue(now) {
		tail := t.current()
		pause := time.Duration(tail.Size()/tailRate) * time.Second
		t.due = now.Add(min(max(pause, minTailPause), maxTailPause))
		// The cache has dropped all frames, or the newest is too large. An earlier tail is better than none.
		isEmpty := !tail.IsOver && tail.Size() == t.head.Size()
		if isEmpty || tail.Size() > limit/2 {
			continue
		}
		t.sent = t.run.output.newest(withText)
		report.Tails, sent = append(report.Tails, tail), append(sent, t)
		if room -= tail.Size(); room <= 0 {
			break
		}
	}
	s.isPolling = len(s.byRun) > 0
	if s.isPolling {
		chans.Signal(s.wake)
	}
	return report, sent
}

// findDue updates s.byRun, and returns the tails to send or to remove, in the order of their turns. The manager's lock
// is held.
func (s *tailSaver) findDue(now time.Time) (due []*savedTail) {
	for _, r := range s.m.all {
		needsTail := !r.state.isFinal() && !r.private && r.output.length > 0
		if needsTail && s.byRun[r] == nil {
			s.byRun[r] = &savedTail{run: r, head: runs.TailOf(&r.Run), due: now.Add(minTailPause - tailRound)}
		}
	}
	for r, t := range s.byRun {
		if r.state.isFinal() && t.ended.IsZero() {
			t.ended = now
		}
		if r.state.isFinal() && (t.sent == 0 || now.Sub(t.ended) > tailLinger) {
			delete(s.byRun, r)
		} else if s.isDue(t, now) {
			due = append(due, t)
		}
	}
	slices.SortFunc(due, func(a, b *savedTail) int { return a.due.Compare(b.due) })
	return due
}

// isDue reports whether the history needs news of t. The manager's lock is held.
func (s *tailSaver) isDue(t *savedTail, now time.Time) bool {
	switch r := t.run; {
	case r.state.isFinal(): // The tail is needed until the final record is stored.
		return !s.m.consumer.awaitsStore(r.id)
	case r.output.newest(withText) == t.saved:
		return now.Sub(t.due) >= tailRefresh
	}
	return !now.Before(t.due)
}

// current returns the tail that the run of t has now. The manager's lock is held.
func (t *savedTail) current() runs.Tail {
	tail, o := t.head, t.run.output
	tail.IsOver = !t.ended.IsZero()
	if !tail.IsOver {
		tail.Output, tail.Log = *runs.LogOf(o.last, o.lastFrames(withoutText)), t.run.recordedLog()
	}
	return tail
}
