package history

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

func newClaim(key byte) journal.Claim {
	return journal.Claim{Key: journal.Hash{key}, Run: identity.New(), Attempt: identity.New()}
}

// askVote gives r a claim. The channel gets the answer.
func askVote(r *registrar, c journal.Claim) <-chan journal.Vote {
	votes := make(chan journal.Vote, 1)
	r.Vote(c, func(v journal.Vote) { votes <- v })
	return votes
}

// isInFavor reports whether votes has one that a node of any release would count for c.
func (w *world) isInFavor(c journal.Claim, votes <-chan journal.Vote) bool {
	w.pass(0)
	select {
	case v := <-votes:
		return v.Attempt == c.Attempt && v.Holder == nil
	default:
		return false
	}
}

// holdWriter keeps all that r gets in memory, until release is called.
func (w *world) holdWriter(r *registrar) (release func()) {
	released := make(chan struct{})
	r.store.Put(nil, func(error) { <-released })
	w.pass(0)
	release = sync.OnceFunc(func() { close(released) })
	w.Cleanup(release)
	return release
}

// ruin overwrites the history in dir, but for its first pages.
func (w *world) ruin(dir string) {
	f, err := os.OpenFile(filepath.Join(dir, store.FileName), os.O_WRONLY, 0)
	w.check(err)
	_, err = f.WriteAt(make([]byte, 1<<20), 2*int64(os.Getpagesize()))
	w.check(errors.Join(err, f.Close()))
}

func TestVote_K3_countsOnlyWhatIsOnDisk(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		r := w.registrar("r0", dir)
		w.pass(2 * time.Second)
		for _, fails := range []bool{false, true} {
			release, c := w.holdWriter(r), newClaim(1)
			if fails {
				c = newClaim(2)
			}
			votes := askVote(r, c)
			if w.isInFavor(c, votes) {
				w.Error("it votes for a claim that is only in memory")
			}
			if fails {
				w.ruin(dir)
				w.check(os.RemoveAll(dir)) // It cannot make a new file either.
			}
			release()
			if w.isInFavor(c, votes) == fails {
				w.Errorf("the write has failed: %v; the vote is in favor: %v", fails, fails)
			}
		}
	})
}

func TestAddReport_K9_confirmsOnlyWhatIsOnDisk(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		r := w.registrar("r0", dir)
		w.pass(2 * time.Second)
		for _, fails := range []bool{false, true} {
			release, confirmed := w.holdWriter(r), make(chan struct{}, 1)
			report := &journal.Report{Records: []journal.RunRecord{{Run: journal.Run{ID: identity.New(), State: journal.RunOK}}}}
			r.AddReport(identity.NodeID{Name: "work", UUID: identity.New()}, report, func() { confirmed <- struct{}{} })
			w.pass(0)
			if len(confirmed) > 0 {
				w.Error("it confirms a report that is only in memory")
			}
			if fails {
				w.ruin(dir)
				w.check(os.RemoveAll(dir)) // It cannot make a new file either.
			}
			release()
			w.pass(0)
			if (len(confirmed) > 0) == fails {
				w.Errorf("the write has failed: %v; the report is confirmed: %v", fails, fails)
			}
		}
	})
}

func TestVote_K4_waitsUntilItHasCaughtUp(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		r := w.registrar("r0", dir)
		w.pass(2 * time.Second)
		wantNoVote := func(when string) {
			w.Helper()
			if c := newClaim(1); w.isInFavor(c, askVote(r, c)) {
				w.Errorf("%s, it gives the key away again", when)
			}
		}
		if _, won, err := w.claim(w.node("gateway"), 1); !won {
			w.Fatal(err)
		}
		w.pass(2*time.Second + copyEvery/2)
		w.ruin(dir)
		r.store.Put([]*store.Entry{partial(journal.Run{ID: identity.New(), State: journal.RunOK}, store.FromList)}, nil)
		for _, name := range names[1:] {
			w.named(name).bus.Stall()
		}
		for range 30 {
			w.pass(100 * time.Millisecond)
			wantNoVote("with a new file")
		}
		r = w.registrar("r0", "")
		for range 50 {
			w.pass(100 * time.Millisecond)
			wantNoVote("after a start without a file")
		}
		for _, name := range names[1:] {
			w.named(name).bus.Release()
		}
		w.pass(3 * time.Second)
		wantNoVote("when it has caught up")
		if c := newClaim(2); !w.isInFavor(c, askVote(r, c)) {
			w.Error("it never votes again")
		}
	})
}

func TestVote_K5_refusesAKeyThatItCannotKeep(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	inWorld(t, func(w *world) {
		gateway := w.node("gateway")
		w.stores = map[string]store.Config{"r0": {Size: 64 << 10}}
		full := w.registrar("r0", "")
		w.registrar("r1", missing)
		w.pass(5 * time.Second)
		var first journal.Claim
		for key := byte(1); ; key++ {
			holder, won, err := w.claim(gateway, key)
			if key == 1 {
				first = holder
			}
			if errors.Is(err, journal.ErrKeyRefused) && key > 1 && strings.Contains(err.Error(), "registrar r") {
				break
			} else if !won || key == 255 {
				w.Fatalf("claim %d: %v", key, err)
			}
		}
		for _, r := range []*registrar{full, w.named("r1")} {
			if c := newClaim(0); w.isInFavor(c, askVote(r, c)) {
				w.Error("a node of an earlier release would take the refusal for a vote in favor")
			}
		}
		if holder, _, err := w.claim(gateway, 1); err != nil || holder.Run != first.Run {
			w.Errorf("a repeated start gets %+v, %v", holder, err)
		}
	})
}

func TestVote_K6_holdsAKeyForItsTime(t *testing.T) {
	inWorld(t, func(w *world) {
		gateway, almost := w.node("gateway"), store.KeyAge-20*time.Second
		run := partial(journal.Run{ID: identity.New(), State: journal.RunOK}, store.FromReport)
		open := partial(journal.Run{ID: identity.New(), Node: gateway.id, State: journal.RunQueued}, store.FromList)
		ofOpen := newClaim(3)
		run.Record.Key = journal.Hash{2}
		run.Age = almost
		ofOpen.Run = open.ID()
		// The others copy them, with their age.
		w.check(w.named("r0").store.Write(w.Context(), []*store.Entry{{Claim: new(newClaim(1)), Age: almost}, run, {Claim: &ofOpen, Age: almost}, open}))
		for _, want := range [][3]bool{{true, true, true}, {false, false, true}} {
			w.pass(15 * time.Second)
			for _, name := range names {
				for i, isHeld := range want {
					if holder := w.named(name).Holder(journal.Hash{byte(i + 1)}); (holder != nil) != isHeld {
						w.Errorf("at %s, key %d is held by %v; want it held: %v", name, i+1, holder, isHeld)
					}
				}
			}
		}
	})
}

func TestVote_K8_isNotCastAgainAfterARestart(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		c := newClaim(1)
		for i, want := range []bool{true, false} {
			r := w.registrar("r0", dir)
			w.pass(time.Second)
			for range 2 { // A node repeats its claim if a vote is lost.
				if got := w.isInFavor(c, askVote(r, c)); got != want {
					w.Errorf("after start %d, it votes: %v", i+1, got)
				}
			}
		}
	})
}
