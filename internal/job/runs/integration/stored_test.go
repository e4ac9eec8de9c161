package integration_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	storage "github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// A storedFarm is a farm whose registrar has a disk, and whose nodes declare their pools.
type storedFarm struct {
	*farm
	files storage.Config
}

func inStoredFarm(t *testing.T, test func(f *storedFarm)) {
	t.Parallel()
	files := storage.Config{Dir: t.TempDir(), Size: storage.MinSize}
	inFarm(t, manager.Limits{}, func(f *farm) {
		s := &storedFarm{f, files}
		s.restart()
		test(s)
	})
}

// restart restarts the history with its disk.
func (f *storedFarm) restart() { f.cluster.startHistory(f.files) }

// add is that of a farm, and waits until the registrar knows the node.
func (f *storedFarm) add(name string) *machine {
	m := f.farm.add(name)
	m.Declare(queue.Pool{Name: "farm", Endpoints: []string{"job"}})
	time.Sleep(1500 * time.Millisecond)
	return m
}

// withoutNodes lets the cluster have had the actor.
func (f *storedFarm) withoutNodes() { f.cluster.check(f.replace(f.add("gone"), time.Minute)) }

func (f *storedFarm) status() (q queue.Queue) {
	status, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Status(f.Context())
	f.cluster.check(err)
	return status.Queues[slices.IndexFunc(status.Queues, func(q queue.Queue) bool { return q.Actor == "farm" })]
}

// verdicts counts the states in which runs end.
func (f *storedFarm) verdicts(all []journal.Run) map[string]int {
	counts := make(map[string]int)
	for _, run := range all {
		state, _, _ := strings.Cut(f.verdict(run), ":")
		counts[state]++
	}
	return counts
}

func (f *storedFarm) submitWith(n int, change func(*job.Spec)) journal.Run {
	spec := jobSpec(n)
	change(&spec)
	return f.submit(spec)
}

func TestStored_Q1_outlivesAllNodesAndTheRegistrar(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.withoutNodes()
		all := f.submitAll(20)
		f.restart()
		if q := f.status(); q.Waiting != 20 || q.Actors != 0 || q.Oldest.Sub(identity.Born(all[0].ID)).Abs() > time.Millisecond {
			f.Errorf("without a node, the queue is %+v", q)
		}
		f.farm.add("new")
		time.Sleep(time.Second)
		if len(f.started()) == 0 {
			f.Error("a second after its start, the first node has begun nothing")
		}
		time.Sleep(3 * time.Second)
		f.restart()
		if got := f.verdicts(all); got["ok"] != 20 {
			f.Errorf("the runs have ended as %v", got)
		}
		f.hasRun(20, true)
	})
}

func TestStored_Q1_refusesRunsWhenItIsFull(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.withoutNodes()
		large := job.Spec{Endpoint: "job", Arg: bytes.Repeat([]byte("1"), 2<<20), Unattended: runs.Forever}
		accepted := 0
		_, err := f.Starter().Queue(f.as("alice"), "farm", large)
		for ; err == nil && accepted < 10; _, err = f.Starter().Queue(f.as("alice"), "farm", large) {
			accepted++
		}
		f.restart()
		if !errors.Is(err, cluster.ErrBusy) || f.status().Waiting != accepted {
			f.Errorf("after %d runs, the error is %v, and the queue is %+v", accepted, err, f.status())
		}
		if _, err := f.Starter().Queue(f.as("bob"), "farm", jobSpec(0)); err != nil {
			f.Errorf("another owner has no room: %v", err)
		}
	})
}

func TestStored_Q3_Q4_aCrashLosesOnlyWhatRuns(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.isAtMostOnce = true
		a, b := f.add("a"), f.add("b")
		all := f.submitAll(30)
		time.Sleep(2500 * time.Millisecond)
		f.cluster.Kill(a.node)
		f.cluster.ReportGone(a.node)
		time.Sleep(3 * time.Second)
		f.cluster.check(f.replace(b, time.Minute))
		f.add("c")
		if got := f.verdicts(all); got["ok"] != 29 || got["lost"] != 1 {
			f.Errorf("the runs have ended as %v", got)
		}
		f.hasRun(30, false)
	})
}

func TestStored_Q2_Q3_runsEachOnceIfMessagesAreLost(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		nodes := []*machine{f.add("a"), f.add("b")}
		all := f.submitAll(20)
		for i := range 8 { // A request arrives, and its answer does not.
			f.cluster.Cut(nil, nodes[i%2].node)
			time.Sleep(1100 * time.Millisecond)
			f.cluster.Heal()
			time.Sleep(1700 * time.Millisecond)
		}
		if got := f.verdicts(all); got["ok"] != 20 {
			f.Errorf("the runs have ended as %v", got)
		}
		f.hasRun(20, false)
	})
}

// assign has the dispatcher give a run to the node of m, which never learns of that.
func (f *storedFarm) assign(m *machine) journal.Run {
	node := m.node.ID().Node
	want := queue.Want{Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Actor: identity.ActorID{Name: "farm", UUID: identity.New(), Node: node}, Workers: 1, Endpoints: []string{"job"}}
	a, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Ask(f.Context(), &queue.Exchange{Node: node, Wants: []queue.Want{want}})
	f.cluster.check(err)
	return a.Assigned[0].Run
}

func TestStored_aReaderWaitsForARunWhoseAssignmentWasLost(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		a := f.add("a")
		long := f.submit(jobSpec(longJob))
		time.Sleep(time.Second)
		f.submit(jobSpec(0))
		f.cluster.Cut(nil, a.node) // The dispatcher cannot ask the node to return the run.
		run := f.assign(a)
		end, err := runs.Attacher{Node: f.Node}.Await(f.as("alice"), run, 5*time.Second)
		if err != nil || end.Run.ID != run.ID || end.Run.IsOver() {
			f.Errorf("the wait returns %+v, %v; want the open run", end.Run, err)
		}
		time.AfterFunc(5*time.Second, f.cluster.Heal)
		_, err = f.Cancel(f.as("alice"), long, "")
		f.cluster.check(err)
		end, err = runs.Attacher{Node: f.Node}.Attach(f.as("alice"), run, runs.View{}, runs.Reader{})
		if err != nil || end.Run.State != journal.RunOK {
			f.Errorf("the reader gets %+v, %v; want a success", end.Run, err)
		}
	})
}

func TestStored_Q3_aDrainReturnsTheRunsOfAFailedExchange(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		a := f.add("a")
		// This run is not queued, so its end causes no exchange before the one that asks for the other run.
		p, err := f.Node.Find(f.Context(), "farm")
		f.cluster.check(err)
		first, err := f.Starter().Start(f.as("alice"), p, jobSpec(0))
		f.cluster.check(err)
		all := []journal.Run{first, f.submit(jobSpec(1))}
		time.Sleep(500 * time.Millisecond)
		f.cluster.Cut(nil, a.node) // The node gets the second run, but never learns of that.
		time.Sleep(time.Second)
		if q := f.status(); q.Waiting != 0 {
			f.Fatalf("the node has not asked for the second run: %+v", q)
		}
		time.AfterFunc(4*time.Second, f.cluster.Heal)
		f.cluster.check(f.replace(a, time.Hour))
		f.cluster.Kill(a.node)
		f.cluster.ReportGone(a.node)
		f.add("b")
		if got := f.verdicts(all); got["ok"] != 2 {
			f.Errorf("the runs have ended as %v", got)
		}
	})
}

func TestStored_Q5_aCancelHoldsForARunThatItsNodeReturns(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		a := f.add("a")
		long := f.submit(jobSpec(longJob))
		time.Sleep(time.Second)
		f.submit(jobSpec(0))
		f.cluster.Isolate(a.node)
		run := f.assign(a)
		if _, err := f.Cancel(f.as("carol"), run, "too late"); !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("the cancel of a run of a silent node returns %v", err)
		}
		f.restart()
		f.cluster.Heal()
		time.Sleep(10 * time.Second)
		_, err := f.Cancel(f.as("carol"), long, "")
		time.Sleep(5 * time.Second)
		if err != nil || f.verdict(run) != "canceled by carol@client: too late" || len(f.started()) != 1 {
			f.Errorf("the run is %q, and these have begun: %v; %v", f.verdict(run), f.started(), err)
		}
	})
}

func TestStored_Q2_aCanceledRunNeverBegins(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		a := f.add("a")
		f.cluster.Fault(nil, a.node, transport.Fault{Delay: 20 * time.Millisecond})
		for i := range 30 { // The cancels meet each step of a start.
			run := f.submit(jobSpec(i))
			time.Sleep(time.Duration(i) * 3 * time.Millisecond)
			end, err := f.Cancel(f.as("carol"), run, "no")
			begun := len(f.started())
			time.Sleep(1100 * time.Millisecond)
			if err != nil || end.Verdict() != "canceled by carol@client: no" || len(f.started()) != begun {
				f.Fatalf("run %d is %q, %v; %d had begun at its cancel, and now these: %v", i, end.Verdict(), err, begun, f.started())
			}
		}
		if n := len(f.started()); n == 0 || n == 30 {
			f.Errorf("%d of 30 runs have begun, so no cancel has crossed a start", n)
		}
	})
}

func TestStored_Q6_theCancelOfABatchEndsAllOfIt(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		batch := identity.New()
		var all []journal.Run
		for i := range 300 {
			all = append(all, f.submitWith(i, func(s *job.Spec) { s.Batch = batch }))
		}
		other := f.submit(jobSpec(-2))
		time.Sleep(750 * time.Millisecond) // The first run works. It takes a place in the round, and so does the late one.
		cancel := queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Batch: batch, By: f.Node.ID()}}
		late := &runs.Addition{ID: identity.New(), By: "alice", Actor: "farm", Spec: job.Spec{Endpoint: "job", Batch: batch}}
		if a, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Ask(f.Context(), cancel); !a.More || err != nil { // One round cannot end 300 runs.
			f.Fatalf("the first answer is %+v, %v", a, err)
		}
		_, err := f.Starter().Add(f.Context(), late)
		f.cluster.check(err)
		if a, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Cancel(f.Context(), *cancel.Cancel); a.Count != 301-256 || err != nil {
			f.Errorf("the rest of the cancel has ended %d runs, %v", a.Count, err)
		}
		if now, err := f.Find(f.Context(), late.ID.String()); err != nil || now.State != journal.RunCanceled {
			f.Errorf("a run that was added during the cancel is %q, %v", now.State, err)
		}
		if n, err := f.CancelBatch(f.as("carol"), batch, "", ""); n != 1 || err != nil {
			f.Errorf("the cancel of the run that works returns %d, %v", n, err)
		}
		if got := f.verdict(other); got != "ok" || len(f.started()) != 2 || f.verdict(all[299]) != "canceled by client" {
			f.Errorf("a run of no batch is %q, and these have begun: %v", got, f.started())
		}
	})
}

func TestStored_Q7_holdsTheRunsOfABackup(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		a := f.add("a")
		long := f.submit(jobSpec(longJob))
		time.Sleep(time.Second)
		all := f.submitAll(3)
		f.assign(a)
		var backup bytes.Buffer
		f.cluster.check(f.cluster.history.Backup(f.Context(), &backup, nil, nil))
		_, err := f.Cancel(f.as("carol"), long, "")
		f.cluster.check(err)
		f.verdicts(all)
		time.Sleep(time.Hour + time.Minute) // The node forgets them.
		f.files.Dir = f.TempDir()
		_, err = storage.Restore(f.Context(), &backup, f.files.Dir)
		f.cluster.check(err)
		f.restart()
		time.Sleep(time.Minute)
		run, err := f.Find(f.Context(), all[0].ID.String())
		if len(f.started()) != 4 || f.status().Held != 3 || err != nil || !strings.HasPrefix(run.Reason, "on hold") {
			f.Fatalf("after the restore, these have begun: %v; the queue is %+v, and a run is %+v, %v", f.started(), f.status(), run, err)
		}
		n, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Release(f.Context(), queue.Selection{Actor: "farm"})
		if got := f.verdicts(all); n != 3 || err != nil || got["ok"] != 3 || len(f.started()) != 7 {
			f.Errorf("%d runs were released, %v, and have ended as %v", n, err, got)
		}
	})
}

func TestStored_Q7_freesTheRoomOfHeldRunsThatHaveRun(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.withoutNodes()
		_, err := f.Starter().Queue(f.as("alice"), "declared", jobSpec(0))
		f.cluster.check(err)
		before, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Status(f.Context())
		f.cluster.check(err)
		all := f.submitAll(3)
		var backup bytes.Buffer
		f.cluster.check(f.cluster.history.Backup(f.Context(), &backup, nil, nil))
		f.add("a")
		f.verdicts(all)
		f.files.Dir = f.TempDir()
		_, err = storage.Restore(f.Context(), &backup, f.files.Dir)
		f.cluster.check(err)
		f.restart()
		time.Sleep(2 * time.Minute)
		if after, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).Status(f.Context()); err != nil || after.Total().Waiting != 1 || after.Bytes != before.Bytes {
			f.Errorf("the queue is %+v, %v; want one run with %d bytes", after, err, before.Bytes)
		}
	})
}

func TestStored_Q8_aRunBeginsWhenThoseThatItReplacesHaveEnded(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		var working, overlaps atomic.Int32
		deploy := cluster.Func[int, int]("job").Serve(func(ctx context.Context, n int) (int, error) {
			if working.Add(1) > 1 {
				overlaps.Add(1)
			}
			defer working.Add(-1)
			err := pause(ctx, time.Duration(n)*time.Second)
			time.Sleep(900 * time.Millisecond) // It cleans up.
			return n, err
		})
		var nodes []*machine
		for _, name := range []string{"a", "b"} {
			nodes = append(nodes, f.add(name))
			_, err := nodes[len(nodes)-1].node.Spawn(f.Context(), "deploy", deploy)
			f.cluster.check(err)
		}
		submit := func(seconds int, replace bool) journal.Run {
			spec := jobSpec(seconds)
			spec.Group, spec.Replace = "main", replace
			run, err := f.Starter().Queue(f.as("alice"), "deploy", spec)
			f.cluster.check(err)
			time.Sleep(time.Second)
			return run
		}
		first, second := submit(100, false), submit(100, false)
		f.restart()
		third, fourth := submit(3, true), submit(100, false)
		want := "canceled by alice: replaced by run " + journal.Short(third.ID)
		if f.verdict(first) != want || f.verdict(second) != want || f.verdict(third) != "ok" {
			f.Errorf("the runs are %q, %q and %q", f.verdict(first), f.verdict(second), f.verdict(third))
		}
		last := submit(1, false)
		fourth, _ = f.Attacher().Begun(f.Context(), fourth)
		nodes[slices.IndexFunc(nodes, func(m *machine) bool { return m.node.ID().Node == fourth.Node })].Stop(errors.New("its node stops"))
		if got := f.verdict(last); got != "ok" || overlaps.Load() > 0 {
			f.Errorf("the last run is %q, and %d have overlapped", got, overlaps.Load())
		}
	})
}

func TestStored_Q9_carriesALargeRequestAndRemovesIt(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		_, err := f.add("a").node.Spawn(f.Context(), "declared", cluster.Func[string, int]("job").Serve(func(_ context.Context, s string) (int, error) { return len(s), nil }))
		f.cluster.check(err)
		run, err := f.Starter().Queue(f.as("alice"), "declared", job.Spec{Endpoint: "job", Arg: []byte(`"` + strings.Repeat("secret", 500_000) + `"`), Unattended: runs.Forever})
		f.cluster.check(err)
		if end, err := f.Attacher().Await(f.Context(), run, time.Minute); err != nil || string(end.Result) != "3000000" {
			f.Errorf("the run is %+v, %v", end, err)
		}
		var backup bytes.Buffer
		time.Sleep(time.Second)
		f.cluster.check(f.cluster.history.Backup(f.Context(), &backup, nil, nil))
		if bytes.Count(backup.Bytes(), []byte("secret")) > 100 {
			f.Error("the history has more than the summary of the request")
		}
	})
}

func TestStored_Q10AcceptsOnlyWhatAnActorMayDo(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		try := func(name, endpoint string, want error) journal.Run {
			f.Helper()
			spec := job.Spec{Endpoint: endpoint, Arg: []byte("1"), Unattended: runs.Forever}
			spec.DeployWait = -1
			run, err := f.Starter().Queue(f.as("alice"), name, spec)
			if !errors.Is(err, want) {
				f.Errorf("%s/%s: %v, want %v", name, endpoint, err, want)
			}
			return run
		}
		a := f.add("a")
		try("farm", "jbo", cluster.ErrNoEndpoint)
		f.cluster.check(f.replace(a, time.Minute))
		time.Sleep(time.Second)
		try("fram", "job", cluster.ErrNotFound)
		try("farm", "jbo", cluster.ErrNoEndpoint)
		right, wrong := try("declared", "job", nil), try("declared", "jbo", nil)
		_, err := f.add("b").node.Spawn(f.Context(), "declared", cluster.Func[int, int]("job").Serve(func(context.Context, int) (int, error) { return 0, nil }))
		f.cluster.check(err)
		if f.verdict(right) != "ok" || !strings.Contains(f.verdict(wrong), `but not "jbo"`) {
			f.Errorf("the runs of a declared name are %q and %q", f.verdict(right), f.verdict(wrong))
		}
	})
}

func TestStored_ordersByPriorityAndKeepsThePauseOfABatch(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.withoutNodes()
		batch := identity.New()
		var all []journal.Run
		for _, n := range []int{2, 0, 3, 1} {
			all = append(all, f.submitWith(n, func(s *job.Spec) {
				s.Priority = -n
				s.Batch = batch
				s.AtOnce = 1
			}))
		}
		_, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).ChangeBatch(f.Context(), queue.BatchChange{ID: batch, Paused: new(true)})
		f.cluster.check(err)
		f.restart()
		f.add("a")
		f.add("b")
		state, err := queue.ClientOf(f.Node.Internal(door.Key{}).Journal()).ChangeBatch(f.Context(), queue.BatchChange{ID: batch, Paused: new(false)})
		if want := (queue.Batch{Limit: 1, Waiting: 4}); err != nil || state != want {
			f.Errorf("the batch is %+v, %v; want %+v", state, err, want)
		}
		time.Sleep(1500 * time.Millisecond)
		if len(f.started()) != 2 {
			f.Errorf("with one at a time, these have begun after 1.5 s: %v", f.started())
		}
		f.verdicts(all)
		f.hasRun(4, true)
	})
}

func TestStored_cancelsAnUnattendedRun(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.withoutNodes()
		run := f.submitWith(0, func(s *job.Spec) { s.Unattended = 5 * time.Second })
		reading, stop := context.WithTimeout(f.Context(), time.Minute)
		defer stop()
		idle := 0
		_, err := f.Attacher().Attach(reading, run, runs.View{}, runs.Reader{Idle: func() error { idle++; return nil }, Pause: 7 * time.Second})
		if reading.Err() == nil || idle != 8 {
			f.Errorf("a reader has left early with %v, or was idle %d times", err, idle)
		}
		if got := f.verdict(run); got != "canceled by r: nobody was attached for 5s" {
			f.Errorf("the run is %q", got)
		}
	})
}

func TestStored_servesAnActorOnANodeWithoutAManager(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		oldest := f.add("draining")
		f.add("a")
		f.cluster.check(oldest.Drain(f.Context()))
		_, err := f.cluster.Node("program").Spawn(f.Context(), "math", endpoints...)
		f.cluster.check(err)
		run, err := f.Starter().Queue(f.as("alice"), "math", job.Spec{Endpoint: "sum", Arg: []byte("2"), NoInput: true, Unattended: runs.Forever})
		f.cluster.check(err)
		if f.verdict(run) != "ok" {
			f.Errorf("the run is %q", f.verdict(run))
		}
	})
}

func TestStored_isReachedByWayOfANode(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		node := f.add("a").node.ID().Node
		f.submit(jobSpec(longJob))
		all := f.submitAll(3)
		old := all[0] // As a client sees it whose node has returned it.
		old.Node, old.Stored = node, false
		if end, err := f.Attacher().Await(f.Context(), old, 0); err != nil || end.Run.State != journal.RunQueued {
			f.Errorf("the node says %q, %v", end.Run.State, err)
		}
		if end, err := f.Cancel(f.as("carol"), old, "old"); err != nil || end.Verdict() != "canceled by carol@client: old" {
			f.Errorf("after a cancel at the node, the run is %q, %v", end.Verdict(), err)
		}
		_, err := f.StopOwner(f.as("carol"), "alice", "by owner")
		f.cluster.check(err)
		for _, run := range all[1:] {
			if got := f.verdict(run); got != "canceled by carol@client: by owner" {
				f.Errorf("after the cancel by owner, a run is %q", got)
			}
		}
	})
}

// answerOnlyTheQueue replaces the history with a dispatcher whose answers are empty.
func (f *farm) answerOnlyTheQueue() (stop func()) {
	f.cluster.stopHistory()
	bus := f.cluster.bus(nil)
	stop, err := bus.Subscribe(queue.AllSubjects(""), "", func(_, reply string, _ []byte) {
		_ = bus.Publish(reply, "", queue.Marshal(queue.Answer{}))
	})
	f.cluster.check(err)
	return stop
}

func TestClient_failsIfAnAnswerLacksItsRun(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		defer f.answerOnlyTheQueue()()
		_, err := f.Starter().Queue(f.as("alice"), "farm", jobSpec(0))
		if !errors.As(err, new(*runs.UnconfirmedError)) || !strings.Contains(err.Error(), "lacks the run") {
			f.Errorf("a start gets %v, want to learn that the run may exist", err)
		}
		_, err = f.Cancel(f.as("alice"), journal.Run{ID: identity.New(), State: journal.RunQueued, Stored: true}, "")
		if !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "lacks the run") {
			f.Errorf("a cancel gets %v, want to learn that the run may go on", err)
		}
	})
}

func TestStopOwner_failsWithoutAList(t *testing.T) {
	t.Parallel()
	inFarm(t, manager.Limits{}, func(f *farm) {
		defer f.answerOnlyTheQueue()()
		if _, err := f.StopOwner(f.as("bob"), "alice", ""); !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("got %v, want to learn that runs may go on", err)
		}
	})
}
