package dispatch

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// A version is an actor whose code has a hash.
type version struct {
	identity.ActorID
	hash    string
	reloads int
}

func (v version) wants() *queue.Exchange {
	x := wants(v.ActorID, 1)
	x.Wants[0].CodeHash, x.Wants[0].Reloads = v.hash, v.reloads
	return x
}

// joinWith adds a pool whose code has that hash. It is busy, and only describes its code.
func (w *world) joinWith(node, hash string) version {
	v := version{ActorID: w.join(node, "job"), hash: hash}
	x := v.wants()
	x.Wants[0].Workers = 0
	w.ask(x)
	w.pass(maintainEvery)
	return v
}

func (w *world) rejects(v version, wait time.Duration) {
	w.Helper()
	m := queue.Mismatch{Code: queue.Code{Hash: v.hash, Reloads: v.reloads}, Wait: wait}
	w.ask(mismatches(w.tries(v.wants(), true).Run, m))
}

// spares lets v ask for runs for that long. It must get none.
func (w *world) spares(v version, d time.Duration) {
	w.Helper()
	for passed := time.Duration(0); passed < d; passed += time.Second {
		if got := w.ask(v.wants()).Assigned; len(got) > 0 {
			w.Fatalf("after %v, the code that has rejected the run gets it again", passed)
		}
		w.pass(time.Second)
	}
}

// lastTries checks that v gets the last try within some seconds.
func (w *world) lastTries(v version) {
	w.Helper()
	w.pass(time.Second)
	w.pass(3 * time.Second)
	w.tries(v.wants(), false)
}

const nearlyKeepCode = keepCode - 3*time.Second

func TestDeploy_Q28WaitsForCodeThatIsAway(t *testing.T) {
	t.Parallel()
	for name, goes := range map[string]func(w *world, old *version, other version){
		"it leaves": func(w *world, _ *version, other version) { w.leave(other.ActorID) },
		"it leaves again": func(w *world, old *version, other version) {
			w.leave(other.ActorID)
			w.spares(*old, time.Minute)
			w.actors = append(w.actors, other.ActorID)
			w.spares(*old, time.Minute)
			w.leave(other.ActorID)
		},
		"a term begins without it": func(w *world, _ *version, other version) {
			w.actors = w.actors[:1]
			w.newTerm()
		},
		"the previous release has stored the name": func(w *world, _ *version, other version) {
			name := w.queueState.pools.names["farm"]
			name.Codes = nil
			w.entries[name.note.ID].Note.Data = queue.Marshal(name.nameData)
			w.actors = w.actors[:1]
			w.newTerm()
		},
		"all machines are down for a day": func(w *world, old *version, _ version) {
			w.actors = nil
			w.pass(time.Second)
			w.pass(24 * time.Hour)
			w.actors = []identity.ActorID{old.ActorID}
		},
		"its successor loads for long": func(w *world, old *version, other version) {
			w.leave(other.ActorID)
			w.cfg.Takers = func() map[identity.NodeID]bool { return map[identity.NodeID]bool{old.Node: true, other.Node: true} }
			w.declare(queue.Pool{Node: other.Node.Name})
			w.spares(*old, 2*keepCode)
			w.cfg.Takers = w.takers
		},
	} {
		for _, hashes := range [][2]string{{"old", "new"}, {"old", ""}, {"", ""}} {
			for _, wait := range []time.Duration{0, time.Second} {
				t.Run(name+"/"+hashes[0]+","+hashes[1]+"/"+wait.String(), func(t *testing.T) {
					inWorld(t, func(w *world) {
						old, other := w.joinWith("old", hashes[0]), w.joinWith("new", hashes[1])
						id := w.add()
						w.rejects(old, wait)
						w.spares(old, 5*time.Second)
						goes(w, &old, other)
						w.spares(old, nearlyKeepCode)
						w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "it waits for a deploy until"})
						w.pass(2 * time.Second)
						w.lastTries(old)
					})
				})
			}
		}
	}
}

func TestDeploy_Q28GivesTheRunToCodeThatReturns(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.joinWith("old", "old")
		w.leave(w.joinWith("new", "new").ActorID)
		w.pass(time.Second)
		until := time.Now().Add(keepCode).UTC().Format(time.RFC3339)
		id := w.add()
		w.rejects(old, 0)
		w.spares(old, time.Minute)
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "until " + until})
		w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "other code is starting, or may return"})
		w.tries(w.joinWith("replacement", "new").wants(), true)
	})
}

func TestDeploy_Q28WaitsForCodeThatAReloadHasReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.joinWith("a", "new")
		w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}})
		a.hash, a.reloads = "old", 1
		w.add()
		w.rejects(a, 0)
		w.spares(a, nearlyKeepCode)
		w.lastTries(a)
	})
}

func TestDeploy_Q28WaitsForACordonedMachine(t *testing.T) {
	inWorld(t, func(w *world) {
		old, closed := w.joinWith("old", "old"), w.joinWith("new", "new")
		x := wants(closed.ActorID, 0)
		x.Wants[0].IsFull, x.Wants[0].IsCordoned = true, true
		w.add()
		w.rejects(old, 0)
		for range keepCode / time.Second {
			w.ask(x)
			w.spares(old, time.Second)
		}
		w.ask(x)
		w.tries(old.wants(), false)
	})
}

func TestDeploy_Q28FailsAtOnceWhatAllRecentCodeRejects(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*world){
		"a machine with the same code has left": func(w *world) { w.leave(w.joinWith("b", "same").ActorID) },
		"a term has begun without that machine": func(w *world) {
			w.leave(w.joinWith("b", "same").ActorID)
			w.newTerm()
		},
		"a large pool has shrunk": func(w *world) {
			for i := range 2 * maxStoredCodes {
				w.joinWith(strconv.Itoa(i), "same")
			}
			w.actors = w.actors[:1]
			w.newTerm()
		},
		"the pool has been declared again": func(w *world) { w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}}) },
		"a machine has loaded": func(w *world) {
			w.declare(queue.Pool{Node: "b"})
			w.leave(w.joinWith("b", "same").ActorID)
		},
		"the deploy is long over": func(w *world) {
			w.leave(w.joinWith("b", "other").ActorID)
			w.pass(time.Second)
			w.pass(keepCode)
			w.newTerm()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.joinWith("a", "same")
				before(w)
				w.add()
				w.rejects(a, 0)
				w.tries(a.wants(), false)
			})
		})
	}
}

func TestDeploy_Q28DoesNotWaitForCodeThatHasRejectedTheRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.joinWith("a", ""), w.joinWith("b", "")
		w.add()
		w.rejects(b, 0)
		w.leave(b.ActorID)
		w.rejects(a, 0)
		w.tries(a.wants(), false)
	})
}

func TestDeploy_Q29OutlastsAnOutageOfTheServers(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.joinWith("a", "old")
		w.add()
		w.rejects(a, time.Minute)
		time.Sleep(time.Hour)
		w.newTerm()
		w.spares(a, nearlyKeepCode)
		w.lastTries(a)
	})
}

// lacks lets a refuse the endpoint "new" for that long.
func (w *world) lacks(a identity.ActorID, d time.Duration) {
	x := wants(a, 0)
	x.Wants[0].Lacks, x.Wants[0].Why = []string{"new"}, "it lacks new"
	for range d / time.Second {
		w.ask(x)
		w.pass(time.Second)
	}
}

var shortDeployWait = withPlan(queue.Plan{Extras: queue.Extras{DeployWait: time.Second}})

func TestDeploy_Q29NeverHastensAFailure(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.join("old", "job")
		w.leave(w.join("new", "job", "new"))
		without, with := w.add(at("new")), w.add(at("new"), shortDeployWait)
		w.lacks(old, 2*keepCode)
		w.is(journal.RunQueued, without, with)
	})
}

func TestName_Q10AnUncheckedEndpointWaitsForAGoActorThatIsAway(t *testing.T) {
	inWorld(t, func(w *world) {
		w.leave(w.join("new"))
		without, with := w.add(at("new")), w.add(at("new"), shortDeployWait)
		old := w.join("old")
		w.lacks(old, nearlyKeepCode)
		w.is(journal.RunQueued, without, with)
		w.waits(without, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "it waits for a deploy until"})
		w.lacks(old, 10*time.Second)
		w.is(journal.RunFailed, without, with)
	})
}

func TestName_Q10AFirstTickWaitsDuringARollback(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job", "new")
		w.expect(0, putsSchedule("s", cron.Skip, at("new")))
		w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}})
		w.pass(time.Hour)
		w.lacks(a, time.Minute)
		w.is(journal.RunQueued, w.schedule().LastRun)
	})
}

func TestDeploy_Q28LooksAtAllActorsOnceForEachRefresh(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.joinWith("old", "old")
		w.leave(w.joinWith("new", "new").ActorID)
		w.add()
		w.rejects(old, 0)
		w.spares(old, time.Second)
		w.ask(old.wants())
		for _, c := range w.queueState.offers.codes.goneOf("farm") {
			c.until = time.Now() // Only a new look can notice that.
		}
		if len(w.ask(old.wants()).Assigned) > 0 {
			w.Fatal("a further request has looked at all code again")
		}
		w.lastTries(old)
	})
}

func TestDeploy_Q28WaitsOneHourForAMachineThatRestartsForEver(t *testing.T) {
	inWorld(t, func(w *world) {
		a, looping := w.joinWith("a", "old"), identity.NodeID{Name: "b", UUID: identity.New()}
		w.cfg.Takers = func() map[identity.NodeID]bool { return map[identity.NodeID]bool{a.Node: true, looping: true} }
		until := time.Now().Add(maxLoad).UTC().Format(time.RFC3339)
		w.declare(queue.Pool{Node: "b"})
		id := w.add()
		w.rejects(a, 0)
		for range 6 {
			w.waits(id, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "until " + until})
			w.spares(a, maxLoad/6)
			w.declare(queue.Pool{Node: "b"})
		}
		w.lastTries(a)

		// Once an actor has loaded, the next load has its own hour.
		w.leave(w.joinWith("c", "old").ActorID)
		w.declare(queue.Pool{Node: "b"})
		w.add()
		w.rejects(a, 0)
		w.spares(a, 2*keepCode)
	})
}

func TestWhy_Q21SaysWhenTheWaitForAMissingEndpointEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.join("old", "job")
		w.leave(w.join("new", "job", "new"))
		now := time.Now().UTC()
		expiring := w.add(at("new"), withPlan(queue.Plan{ExpiresAt: now.Add(time.Hour)}))
		w.actors = slices.DeleteFunc(w.actors, func(a identity.ActorID) bool { return a == old })
		w.pass(time.Second)
		until := "it waits until " + now.Add(time.Hour).Format(time.RFC3339)
		w.waits(expiring, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: until})
		w.actors = append(w.actors, old)
		w.lacks(old, 5*time.Second)
		w.waits(expiring, journal.Wait{Cause: journal.WaitNoPool, Pool: "farm", Text: "it lacks new; " + until})
	})
}

func TestDeploy_Q28TakesARefusalForNoChangeOfCode(t *testing.T) {
	inWorld(t, func(w *world) {
		a := version{ActorID: w.join("a", "job"), reloads: 1}
		w.ask(a.wants())
		w.lacks(a.ActorID, time.Second)
		w.add()
		w.rejects(a, 0)
		w.tries(a.wants(), false)
	})
}

func TestWhy_Q21AnEntityAwaitsNoCodeInANewTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(forCart("a"), checked)
		x := wantsCarts(w.joinHost())
		x.Wants[0].Workers, x.Wants[0].Lacks = 0, []string{"new"}
		id := w.add(forCart("a"), at("new"))
		w.newTerm()
		w.ask(x)
		w.pass(time.Second)
		if got := w.why(id); got.Cause != journal.WaitNoPool || strings.Contains(got.Text, "deploy") {
			w.Errorf("the wait is %+v, want one for a host, and none for a deploy", got)
		}
	})
}
