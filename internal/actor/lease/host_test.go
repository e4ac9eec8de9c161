package lease

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A hostBench runs copies step by step, with only the faults that a test makes.
type hostBench struct {
	*testing.T
	now        time.Duration
	db         *database
	skew       time.Duration // Of the database's clock.
	dispatcher *benchCopy
}

type benchCopy struct {
	host
	wrong time.Duration // How far its clock is ahead.
	slept time.Duration // For how long it was suspended.
}

// A caller sends the requests of a node by hand.
type caller struct{ request }

// newHostBench returns a new cluster, and its host, which dispatches.
func newHostBench(t *testing.T) (*hostBench, *benchCopy) {
	b := &hostBench{T: t, db: newDatabase()}
	return b, b.next()
}

func (b *hostBench) newCopy() *benchCopy {
	return &benchCopy{host: host{maxLease: Default, random: rand.New(rand.NewPCG(rand.Uint64(), 1))}}
}

// next returns a new dispatcher as soon as it answers.
func (b *hostBench) next() *benchCopy {
	b.Helper()
	b.dispatcher = b.newCopy()
	b.await(b.dispatcher)
	return b.dispatcher
}

// await lets c poll until it answers, and returns how long that took.
func (b *hostBench) await(c *benchCopy) time.Duration {
	b.Helper()
	begun := b.now
	for b.poll(c); !b.answers(c); b.poll(c) {
		b.now += c.pause(b.instant(c))
		if b.now > begun+time.Minute {
			b.Fatal("the copy does not become the host")
		}
	}
	return b.now - begun
}

func (b *hostBench) instant(c *benchCopy) instant {
	return instant{moment{b.now, time.Unix(1e9, 0).Add(b.now + c.wrong)}, b.now + c.slept}
}

func (b *hostBench) read(c *benchCopy) *write {
	dispatcher := OtherCopy
	if b.dispatcher == c {
		dispatcher = ThisCopy
	}
	return c.read(b.instant(c), b.db.read(c.wantsState, time.Unix(1e9, 0).Add(b.now+b.skew), dispatcher))
}

func (b *hostBench) poll(c *benchCopy) {
	if w := b.read(c); w != nil && b.db.write(w.run, w.Row) {
		c.wrote(w)
	}
}

// pass lets those copies poll for d.
func (b *hostBench) pass(d time.Duration, copies ...*benchCopy) {
	for end := b.now + d; b.now < end; {
		b.now += min(watchPause, end-b.now)
		for _, c := range copies {
			b.poll(c)
		}
	}
}

func (b *hostBench) stop(c *benchCopy) {
	c.stop(b.instant(c).moment)
	b.poll(c)
}

func (b *hostBench) answers(c *benchCopy) bool { return len(c.handle(b.instant(c), &request{})) > 0 }

// wait returns how much longer the host c grants no new name.
func (b *hostBench) wait(c *benchCopy) time.Duration {
	return c.handle(b.instant(c), &request{})[0].Wait
}

func newCaller() *caller {
	return &caller{request{Node: identity.NodeID{Name: "n", UUID: identity.New()}, Voter: sharedName, Lease: Max, Margin: MaxMargin}}
}

func (b *hostBench) send(n *caller, c *benchCopy, claims ...claim) answer {
	n.Seq, n.Claims = n.Seq+1, claims
	a := c.handle(b.instant(c), &n.request)[0].answer
	n.Epoch = a.Epoch
	return a
}

// claim asks c for name with the lowest number that it allows. It returns that number, or zero after a refusal.
func (b *hostBench) claim(n *caller, c *benchCopy, name string) uint64 {
	fence := b.send(n, c).High + 1
	if len(b.send(n, c, claim{Name: name, Fence: fence}).Refused) > 0 {
		return 0
	}
	return fence
}

// fullWait is the wait of rule 6.
var fullWait = stretch(Default + MaxMargin)

func TestRule19_allHostsAreOneVoterThatIsAlone(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	before := b.send(newCaller(), first)
	b.stop(first)
	after := b.send(newCaller(), b.next())
	if before.Voter != after.Voter || after.Voters != 1 || after.Size != 1 {
		t.Errorf("the hosts answer %+v and %+v, want one name and a group of one", before, after)
	}
	if identity.CheckName(after.Voter) == nil {
		t.Errorf("a registrar can be called %q, too", after.Voter)
	}
}

func TestRule20_ofTwoThatTakeTheRowOneAnswers(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	b.stop(first)
	slow := b.newCopy()
	var w *write
	for ; w == nil; w = b.read(slow) {
		b.now += watchPause
	}
	b.next()
	if b.answers(slow) || b.db.write(w.run, w.Row) {
		t.Error("the slower copy has the row, too")
	}
	if b.read(slow) != nil {
		t.Error("the slower copy writes over the faster one")
	}
}

func TestRule20_aHostEndsWithTheRunOfItsDatabase(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	written := len(b.db.history)
	second := b.next()
	b.pass(fullWait, second)
	b.claim(newCaller(), second, "x")
	b.db.failOver(len(b.db.history) - written) // The row names the first host again.
	b.dispatcher = first
	b.await(first)
	if b.wait(first) < fullWait {
		t.Error("the first host goes on, and knows nothing of the second one's promises")
	}
}

func TestRule20_aLostAnswerCostsNoWait(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	b.stop(first)
	second := b.newCopy()
	b.dispatcher = second
	b.read(second)
	b.read(second) // This write never arrives.
	w := b.read(second)
	b.db.write(w.run, w.Row) // The answer is lost.
	if took := b.await(second); took+b.wait(second) > 0 {
		t.Errorf("it answers after %v, and waits for %v", took, b.wait(second))
	}
}

func TestRule21_aHostCountsFromWhenItSentTheWrite(t *testing.T) {
	t.Parallel()
	b, c := newHostBench(t)
	w := b.read(c)
	b.now += hostLease - 1
	b.db.write(w.run, w.Row)
	c.wrote(w)
	if !b.answers(c) {
		t.Error("it is silent too early")
	}
	b.now++
	if b.answers(c) {
		t.Error("it answers after its lease")
	}
}

func TestRule21_aSuspendedHostIsSilentAndKeepsItsPromises(t *testing.T) {
	t.Parallel()
	b, c := newHostBench(t)
	b.claim(newCaller(), c, "x")
	c.slept = time.Hour
	if b.answers(c) { // It may as well be a step of the clock.
		t.Error("it answers after its lease")
	}
	b.poll(c)
	if b.claim(newCaller(), c, "x") != 0 || b.claim(newCaller(), c, "y") == 0 {
		t.Error("after a renewal, it does not go on where it was")
	}
}

func TestRule22_aCopyWatchesTheRowForTheLeaseOfItsHost(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	second := b.newCopy()
	b.pass(time.Minute, first, second)
	if !b.answers(first) || b.answers(second) {
		t.Fatal("a copy takes the row from a host that renews it")
	}
	b.poll(first)
	b.dispatcher = second
	begun := b.now
	for b.poll(second); !b.answers(second); b.poll(second) {
		b.now += time.Millisecond
	}
	if took := b.now - begun; took < hostLease*102/100 {
		t.Errorf("it takes the row after %v, while a host with a slow clock still answers", took)
	}
}

func TestRule22_aFailoverBeginsTheWatchAgain(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	second := b.newCopy()
	b.pass(hostLease, second)
	b.poll(first)
	b.db.failOver(1) // The second copy has never seen that renewal.
	b.dispatcher = second
	b.await(second)
	if b.answers(first) {
		t.Error("both copies answer")
	}
}

func TestRule22_aStallOfTheDatabaseLeavesTheHostItsRow(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	second := b.newCopy()
	b.poll(second)
	b.now += time.Minute
	b.pass(time.Second, second, first)
	if !b.answers(first) {
		t.Error("the host has lost the row")
	}
}

func TestRule23_afterACrashOnlyHeldNamesAreGranted(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	n := newCaller()
	fence := b.claim(n, first, "x")
	second := b.next()
	b.send(n, second)
	if a := b.send(n, second, claim{Name: "x", Fence: fence, Held: true}); len(a.Refused) > 0 {
		t.Errorf("the holder is refused: %v", a.Refused)
	}
	b.pass(fullWait-1, second)
	if b.claim(newCaller(), second, "y") != 0 {
		t.Error("a new name is granted during the wait")
	}
	b.pass(1, second)
	if b.claim(newCaller(), second, "y") == 0 {
		t.Error("no name is granted after the wait")
	}
}

func TestRule23_afterTheWaitNoNodesWordCounts(t *testing.T) {
	t.Parallel()
	b, c := newHostBench(t)
	n := newCaller()
	b.send(n, c)
	if a := b.send(n, c, claim{Name: "x", Fence: 1, Held: true}); a.Refused[0].Reason != Stale {
		t.Error("a term that no host has granted is renewed")
	}
}

func TestRule23_theWaitCoversTheLongerLeasesOfEarlierHosts(t *testing.T) {
	t.Parallel()
	for name, between := range map[string]func(b *hostBench, long *benchCopy){
		"crash":            func(*hostBench, *benchCopy) {},
		"crash, and crash": func(b *hostBench, _ *benchCopy) { b.next() },
		"stop, and crash":  func(b *hostBench, long *benchCopy) { b.stop(long); b.next() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, first := newHostBench(t)
			b.stop(first)
			long := b.newCopy()
			long.maxLease, b.dispatcher = Max, long
			b.await(long)
			b.claim(newCaller(), long, "x")
			ends := b.now + stretch(Max+MaxMargin)
			between(b, long)
			if last := b.next(); b.now+b.wait(last) < ends {
				t.Errorf("it waits for %v, and the lease lasts until %v", b.wait(last), ends)
			}
		})
	}
}

func TestRule24_theNextHostGoesOnAtOnce(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	n, gone := newCaller(), newCaller()
	b.claim(gone, first, "y")
	b.send(n, first)
	late := n.request
	b.claim(n, first, "x")
	begun, epoch := b.now, n.Epoch
	b.stop(first)
	second := b.next()
	if b.now != begun || b.claim(newCaller(), second, "z") == 0 {
		t.Error("a new name has to wait")
	}
	late.Epoch = 0
	second.handle(b.instant(second), &late) // It would end the lessee.
	b.pass(fullWait-1, second)
	if b.send(n, second).Epoch != epoch {
		t.Error("the node has to claim its names again")
	}
	if b.claim(newCaller(), second, "x") != 0 || b.claim(newCaller(), second, "y") != 0 {
		t.Error("a name is granted twice")
	}
	b.pass(1, second)
	if b.claim(newCaller(), second, "y") == 0 {
		t.Error("the name of a node that is gone does not become free")
	}
}

func TestRule24_aHostThatLeavesAnswersNoMore(t *testing.T) {
	t.Parallel()
	b, c := newHostBench(t)
	c.stop(b.instant(c).moment)
	if b.answers(c) {
		t.Error("it answers after it has saved its state")
	}
	b.pass(time.Minute, c)
	if b.answers(c) {
		t.Error("it takes the row again")
	}
}

func TestRule24_theStateHasTheRestOfTheWait(t *testing.T) {
	t.Parallel()
	b, _ := newHostBench(t)
	second := b.next()
	b.pass(time.Second, second)
	b.stop(second)
	if got, want := b.wait(b.next()), fullWait-time.Second; got != want {
		t.Errorf("it waits for %v, want %v", got, want)
	}
}

func TestRule24_tooManyNamesLeaveAWait(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	n := newCaller()
	claims, fence := make([]claim, maxSaved), b.send(n, first).High+1
	for i := range claims {
		claims[i] = claim{Name: fmt.Sprint(i), Fence: fence}
	}
	b.send(n, first, claims...)
	b.stop(first)
	if size := len(b.db.read(true, time.Time{}, NoCopy).State); size > 100 {
		t.Errorf("the state has %d bytes", size)
	}
	if got := b.wait(b.next()); got != fullWait {
		t.Errorf("it waits for %v, want %v", got, fullWait)
	}
}

func TestRule24_theVoterFollowsTheDispatcher(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	second, third := b.newCopy(), b.newCopy()
	b.dispatcher = third
	b.pass(3*watchPause, first, second, third)
	if !b.answers(third) || b.wait(third) > 0 {
		t.Fatal("the dispatcher does not go on")
	}
	b.stop(third) // The row goes to another copy although that one still dispatches.
	b.await(second)
	b.pass(minStay-1, second)
	if !b.answers(second) {
		t.Error("a host gives way at once to a dispatcher that does not take the row")
	}
}

func TestHost_aCopyThatOthersCannotReachLeavesTheRow(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	b.stop(first)
	unfit := b.newCopy()
	unfit.isUnfit = true
	b.pass(time.Minute, unfit)
	if b.answers(unfit) || b.wait(b.next()) > 0 {
		t.Error("it has taken the row")
	}
}

func TestRule25_aStateServesOneHost(t *testing.T) {
	t.Parallel()
	for name, afterUse := range map[string]func(*database){
		"crash":    func(*database) {},
		"failover": func(d *database) { d.failOver(1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, first := newHostBench(t)
			b.stop(first)
			second := b.next()
			afterUse(b.db)
			if third := b.next(); b.answers(second) || b.wait(third) < fullWait {
				t.Error("a host goes on from a state that another has used")
			}
		})
	}
}

func TestRule25_anUnreadableStateCountsAsNone(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	b.stop(first)
	b.db.history[len(b.db.history)-1].State = []byte{0xff}
	begun := b.now
	if got := b.wait(b.next()); got != fullWait {
		t.Errorf("it waits for %v, want %v", got, fullWait)
	}
	if watched := b.now - begun; watched < hostLease {
		t.Errorf("it takes the row after %v, before the lease of its host is over", watched)
	}
}

func TestRule26_aHostGrantsNothingAboveTheStoredCeiling(t *testing.T) {
	t.Parallel()
	b, c := newHostBench(t)
	c.wrong = time.Hour
	n, ceiling := newCaller(), b.db.read(false, time.Time{}, NoCopy).Ceiling
	b.send(n, c)
	if len(b.send(n, c, claim{Name: "x", Fence: ceiling}).Refused) > 0 {
		t.Fatal("the ceiling is refused")
	}
	w := b.read(c)
	if b.claim(n, c, "y") != 0 {
		t.Error("a number above the ceiling is granted")
	}
	b.db.write(w.run, w.Row)
	c.wrote(w)
	if b.claim(n, c, "y") == 0 {
		t.Error("the ceiling does not rise")
	}
}

func TestRule26_numbersRiseWhateverTheClocksOfCopiesSay(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*hostBench, *benchCopy){
		"stop, and the database's clock goes back":  func(b *hostBench, c *benchCopy) { b.stop(c); b.skew -= time.Hour },
		"crash, and the database's clock goes back": func(b *hostBench, _ *benchCopy) { b.skew -= time.Hour },
		"a failover loses the ceiling":              func(b *hostBench, _ *benchCopy) { b.db.failOver(100); b.skew -= 2 * time.Second },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &hostBench{T: t, db: newDatabase()}
			var last uint64
			for _, wrong := range []time.Duration{time.Hour, -time.Hour} {
				c := b.newCopy()
				c.wrong, b.dispatcher = wrong, c
				b.await(c)
				b.pass(b.wait(c), c)
				fence := b.claim(newCaller(), c, fmt.Sprint(wrong))
				if fence <= last {
					t.Errorf("the numbers go from %d to %d", last, fence)
				}
				last = fence
				fault(b, c)
			}
		})
	}
}

func TestRule26_anAbsurdCeilingDoesNotOutlastItsHost(t *testing.T) {
	t.Parallel()
	b, _ := newHostBench(t)
	n, waiting := newCaller(), b.next()
	b.send(n, waiting)
	b.send(n, waiting, claim{Name: "x", Fence: maxFence, Held: true})
	b.pass(fullWait, waiting)
	b.stop(waiting)
	if fence := b.claim(newCaller(), b.next(), "y"); fence == 0 || fence >= maxFence/2 {
		t.Errorf("the next number is %d", fence)
	}
}

func TestRule27_noNewNameBesideAnotherVoter(t *testing.T) {
	t.Parallel()
	b, first := newHostBench(t)
	second := b.newCopy()
	first.hearStranger(b.now, "old")
	if a := b.send(newCaller(), first); b.claim(newCaller(), first, "x") != 0 || !strings.Contains(a.Problem, "registrar old") {
		t.Errorf("a name is granted, or the problem is %q", a.Problem)
	}
	b.pass(fullWait, first)
	if b.claim(newCaller(), first, "x") == 0 {
		t.Error("no name is granted after the wait")
	}
	second.hearStranger(b.now, "old")
	b.stop(first)
	b.dispatcher = second
	b.await(second)
	if b.claim(newCaller(), second, "y") != 0 {
		t.Error("a new host forgets what it has heard before")
	}
}
