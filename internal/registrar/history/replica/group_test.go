package replica

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

func TestGroup_L2_servesOnOneSideOfASplit(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		w.change(func() { w.voters = 3 })
		w.isolate(w.start("r1", ""), w.start("r2", ""))
		w.pass(5 * time.Second)
		if w.tryLead(r[0], 5*time.Second) != nil {
			t.Error("one of three serves")
		}
		w.heal()
		w.settle()
	})
}

func TestGroup_L3_outlastsRollingRestarts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size int
		next func(*world, *registrar) *registrar
	}{
		"with volumes":    {3, (*world).restart},
		"without volumes": {3, (*world).replace},
		"two":             {2, (*world).replace},
		"five":            {5, (*world).replace},
		"after crashes": {3, func(w *world, r *registrar) *registrar {
			w.crash(r)
			return w.start("new "+r.cfg.Self.Name, "")
		}},
		"with a surge and no number": {3, func(w *world, r *registrar) *registrar {
			w.change(func() { w.voters = 0 })
			defer r.stop()
			defer w.settle()
			return w.start("host", "")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, c.size, func(w *world, all []*registrar) {
				run := waitingRun()
				w.commit(run)
				for _, r := range all {
					r = c.next(w, r)
					w.await("it is ready", func() bool { return r.Ready() == nil })
				}
				w.want(run, "waiting")
				r := w.all()[0]
				w.await("the old members are gone", func() bool { return len(r.nodeState().Members) == c.size && r.Status().Problem == nil })
			})
		})
	}
}

func TestGroup_L3_takesACopiedFileAsANewMember(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"beside its original", "gone back in time", "from when it was alone"} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 1, func(w *world, lone []*registrar) {
				run := waitingRun()
				w.commit(run)
				original, dir := lone[0], w.copyOf(lone[0])
				w.start("r1", w.TempDir())
				w.start("r2", w.TempDir())
				w.want(run, "waiting")
				if name != "from when it was alone" {
					original = w.commit()[1]
					dir = w.copyOf(original)
				}
				w.commit(moved(run, "a"))
				w.pass(time.Second)
				id := original.nodeState().Member
				if name == "beside its original" {
					dir = w.copyOf(original)
				} else {
					original.stop()
				}
				r := w.start("copy", dir)
				w.await("it is a new member", func() bool { return r.nodeState().Member != id })
				w.want(run, "a")
			})
		})
	}
}

// Such a file elects itself at once, while the others still wait for their timeout.
func TestGroup_L3_losesNoCommitToAFileFromWhenItWasAlone(t *testing.T) {
	inGroup(t, 1, func(w *world, lone []*registrar) {
		run := waitingRun()
		w.commit(run)
		id, dir := lone[0].nodeState().Member, w.copyOf(lone[0])
		w.commit(moved(run, "a"))
		w.start("r1", w.TempDir())
		w.start("r2", w.TempDir())
		w.want(run, "a")
		w.crash(lone[0])
		r := w.start("copy", dir)
		w.await("it is a new member", func() bool { return r.nodeState().Member != id })
		w.want(run, "a")
	})
}

func TestGroup_L4_revivesNoRunWhoseEndHasExpired(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		over, waits := waitingRun(), waitingRun()
		w.commit(over, waits)
		w.pass(time.Second)
		r[2].stop()
		w.commit(ended(over))
		w.pass(2 * time.Second)
		w.file.Age = time.Second
		w.restart(r[0])
		w.restart(r[1])
		w.want(over, "none")
		w.restart(r[2])
		w.want(over, "none")
		w.want(waits, "waiting")
	})
}

func TestGroup_L4_revivesNoRunWhoseEndExpiresDuringTheCopy(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run := waitingRun()
		w.commit(run)
		w.pass(time.Second)
		r[2].stop()
		w.commit(ended(run))
		w.pass(time.Second)
		w.file.Age = 30 * time.Second
		w.restart(r[0])
		w.restart(r[1])
		leader := w.commit()[0]
		w.pass(time.Second)
		w.memory.SetFaults(transport.Fault{Delay: 50 * time.Millisecond})
		stale := w.restart(r[2])
		w.await("it copies", func() bool { return stale.nodeState().snapshot != nil })
		release := w.holdDisk(stale) // It waits with the leader's versions.
		w.await("the end has expired", func() bool { return leader.file.Get(run.ID()) == nil })
		w.pass(time.Second)
		release()
		w.want(run, "none")
	})
}

func TestGroup_L4_dropsAMoveThatWasNeverCommitted(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		run := waitingRun()
		w.commit(run)
		leaderTerm, r := w.lead()
		w.isolate(r[0])
		if leaderTerm.Commit(w.Context(), entries(moved(run, "a"))) == nil {
			t.Error("one of three commits")
		}
		r[0].stop()
		w.commit(ended(run))
		w.check(store.HoldDir(w.Context(), r[0].cfg.File.Dir)) // It leaves its group, as after damage.
		w.restart(r[0])
		w.want(run, "ended")
	})
}

func TestGroup_L4_catchesUpWhileEntriesArrive(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		var runs []*store.Entry
		for range pageSize + 10 {
			runs = append(runs, waitingRun())
		}
		r := w.commit(runs...)
		r[2] = w.replace(r[2])
		w.memory.SetFault(r[0].bus, r[2].bus, transport.Fault{Delay: 200 * time.Millisecond})
		w.wantProblem(r[0], "is behind", true)
		n := 0
		for ; r[2].Ready() != nil && n < 100; n++ {
			runs[n] = ended(runs[n])
			w.commit(runs[n])
			w.pass(200 * time.Millisecond)
		}
		w.check(r[2].sync(w.Context()))
		if n == 0 || slices.ContainsFunc(runs, func(e *store.Entry) bool { return !r[2].file.Has(e.ID(), e.Version()) }) {
			t.Errorf("it is ready after %d commits, and lacks entries", n)
		}
	})
}

func TestGroup_L5_holdsRunsAfterTheLossOfMostFiles(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		run, over := waitingRun(), ended(waitingRun())
		r := w.commit(run, over)
		w.pass(time.Second)
		w.isolate(r[2])
		w.commit(moved(run, "a"))
		w.crash(r[0])
		w.crash(r[1])
		w.replace(r[0])
		w.want(run, "held")
		w.want(over, "ended")
		w.restart(r[1]) // It was only away.
		w.want(run, "held")
	})
}

func TestGroup_L5_goesOnIfALearnerLosesItsLeader(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		run := waitingRun()
		r := w.commit(run)
		w.memory.SetFaults(transport.Fault{Delay: 50 * time.Millisecond})
		learner := w.replace(r[2])
		w.await("it has a leader", func() bool { return learner.nodeState().leader != 0 })
		w.crash(r[0])
		w.want(run, "held")
	})
}

func TestGroup_L5_shrinksOnlyIfAnOperatorSaysSo(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run := waitingRun()
		w.change(func() { w.voters = 0 })
		r[2].stop()
		w.commit(run)
		w.wantProblem(r[0], "registrar r2 has a copy of the history, and does not answer", true)
		r[1].stop()
		if r[0] = w.restart(r[0]); w.tryLead(r[0], 2*foundAfter) != nil {
			t.Error("one of three leads alone")
		}
		w.wantProblem(r[0], "only 1 of 3 registrars answer; start the others, or if they are gone for good, restart with --voters 1", false)
		w.check(r[0].Ready())
		w.change(func() { w.voters = 1 })
		w.want(run, "held")
	})
}

func TestGroup_L5_holdsTheRunsOfADamagedFile(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		run := waitingRun()
		w.commit(run)
		r[0].stop()
		w.check(os.Rename(r[0].path(), r[0].path()+".damaged"))
		w.restart(r[0])
		w.want(run, "held")
	})
}

func TestGroup_L6_holdsOnlyWhatAnImportAdds(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		known, unknown := waitingRun(), waitingRun()
		over := ended(waitingRun())
		w.commit(known)
		leaderTerm, r := w.lead()
		dir := w.TempDir()
		other := store.Open(store.Config{Dir: dir})
		w.check(errors.Join(other.Write(w.Context(), entries(known.Held(), unknown, over)), other.Close()))
		r[2].stop()
		w.start("restored", dir)
		w.want(known, "waiting")
		w.want(unknown, "held")
		w.want(over, "ended")
		if err := leaderTerm.Commit(w.Context(), nil); !errors.Is(err, errImported) {
			t.Errorf("the tenure that lacks the run has the error %v", err)
		}
	})
}

func TestGroup_L6_importsALaterGroupBeforeItServes(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run := waitingRun()
		w.commit(run)
		w.pass(time.Second)
		r[1].stop()
		r[2].stop()
		w.change(func() { w.voters = 1 })
		w.want(run, "held")
		w.commit(ended(run))
		w.change(func() { w.voters = 3 })
		w.pass(2 * pollEvery)
		time.AfterFunc(10*time.Second, w.holdDisk(r[0]))
		w.restart(r[1])
		w.restart(r[2])
		if got := locationOf(w.commit()[0].file.Get(run.ID())); got != "ended" {
			t.Errorf("a dispatcher has the run as %q", got)
		}
		w.want(run, "ended")
	})
}

func TestGroup_L6_takesNoUnfinishedCopyForTheOnlyFile(t *testing.T) {
	inGroup(t, 1, func(w *world, _ []*registrar) {
		w.memory.SetFaults(transport.Fault{Delay: 50 * time.Millisecond})
		r := w.start("r1", "")
		w.await("it copies", func() bool { return r.nodeState().snapshot != nil })
		if r.file.Log().IsSolo {
			t.Error("an import would not put its runs on hold")
		}
	})
}

func TestGroup_L3_replacesASecondRegistrarThatDiesWhileItCopies(t *testing.T) {
	inGroup(t, 1, func(w *world, _ []*registrar) {
		run := waitingRun()
		w.commit(run)
		w.change(func() { w.voters = 2 })
		w.memory.SetFaults(transport.Fault{Delay: 50 * time.Millisecond})
		r := w.start("r1", w.TempDir())
		for _, next := range []func(*registrar) *registrar{w.replace, w.restart} {
			w.await("it copies", func() bool { return r.nodeState().snapshot != nil })
			w.crash(r)
			w.pass(2 * foundAfter)
			r = next(r)
		}
		w.want(run, "waiting")
	})
}

func TestGroup_L6_joinsTwoLoneRegistrars(t *testing.T) {
	inGroup(t, 1, func(w *world, r []*registrar) {
		first, second := waitingRun(), waitingRun()
		w.commit(first)
		w.change(func() { w.apart[r[0]] = true })
		w.check(w.tryLead(w.start("r0", ""), time.Second).Commit(w.Context(), entries(second)))
		w.change(func() { clear(w.apart) })
		w.want(first, "waiting")
		w.want(second, "waiting")
	})
}

func TestGroup_mendsDamageAndSpreadsNone(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func([]byte) []byte{
		"records": func(file []byte) []byte { return bytes.ReplaceAll(file, []byte("alice"), []byte("alike")) },
		"results": func(file []byte) []byte { return bytes.ReplaceAll(file, []byte("4242"), []byte("4343")) },
		"all":     func(file []byte) []byte { return make([]byte, len(file)) },
	} {
		t.Run(name, func(t *testing.T) {
			inGroup(t, 3, func(w *world, _ []*registrar) {
				run, waits := ended(waitingRun()), waitingRun()
				run.Record.Result, waits.Record.Args = []byte("4242"), []byte("4242")
				r := w.commit(run, waits)
				r[0].stop()
				data, err := os.ReadFile(r[0].path())
				w.check(err)
				w.start(r[0].cfg.Self.Name, w.dirWith(harm(data)))
				w.pass(5 * time.Second)
				w.want(waits, "waiting")
				for _, r := range w.all() {
					if got := r.file.Get(run.ID()); got == nil || string(got.Record.Result) != "4242" || r.Status().Problem != nil {
						t.Errorf("it has %+v, and the problem %v", got, r.Status().Problem)
					}
				}
			})
		})
	}
}

func TestGroup_spreadsNoWrongClock(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		const year = 365 * 24 * time.Hour
		run, begun := ended(waitingRun()), r[0].Status().Oldest
		w.commit(run)
		for _, skew := range []time.Duration{year, -year, 0} {
			w.file.Wall = func() time.Time { return time.Now().Add(skew) }
			r[0], r[1] = w.restart(r[0]), w.restart(r[1])
			w.file.Wall = nil
			w.pass(5 * time.Second)
			r[2] = w.replace(r[2])
			w.want(run, "ended")
			if oldest := r[2].Status().Oldest; oldest.Sub(begun).Abs() > 2*time.Second {
				t.Errorf("after clocks that were off by %v, a copy reaches back to %v, want %v", skew, oldest, begun)
			}
		}
	})
}
