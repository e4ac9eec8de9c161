package replica

import (
	"cmp"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// fromLeader returns m, encoded as a message that the leader of n has sent.
func (w *world) fromLeader(n *node, m *raftpb.Message) []byte {
	state := n.state()
	m.From, m.To = &state.leader, &state.Member
	m.Term = cmp.Or(m.Term, &state.Term)
	data, err := proto.Marshal(m)
	w.check(err)
	return data
}

// laterSnapshot returns a snapshot that is ahead of the log of n.
func laterSnapshot(n *node) *raftpb.Message {
	later := n.state().LogState
	later.Applied = later.Last + 10
	return &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Snapshot: snapshotOf(later)}
}

// An entry that is applied after the copy could bring back a run whose end has expired at the leader.
func TestNode_L4_beginsNoCopyWhileCommittedEntriesAreUnapplied(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		slow := w.commit()[2]
		n, release := slow.runningNode(), w.holdDisk(slow)
		w.commit(waitingRun())
		w.await("an entry waits for the disk", func() bool { return n.state().Applied < n.state().Commit })
		n.receive(w.fromLeader(n, laterSnapshot(n)))
		if slow.hello().IsCopying {
			w.Fatal("it copies before it has applied its log")
		}
		release()
		w.pass(time.Second)
		w.holdDisk(slow) // So the copy does not end.
		n.receive(w.fromLeader(n, laterSnapshot(n)))
		if !slow.hello().IsCopying {
			w.Error("it does not copy after it has applied its log")
		}
	})
}

func TestNode_L3_joinsAnewIfTheOthersHaveGoneFurtherBack(t *testing.T) {
	inGroup(t, 3, func(w *world, all []*registrar) {
		run := waitingRun()
		w.commit(run)
		w.pass(time.Second)
		first, second := w.copyOf(all[0]), w.copyOf(all[1])
		w.commit(moved(run, "a"))
		w.pass(time.Second)
		later := w.copyOf(all[2])
		for _, r := range all {
			r.stop()
		}
		w.start("r0", first)
		w.start("r1", second)
		next := waitingRun()
		w.commit(next)
		w.start("r2", later)
		w.want(next, "waiting")
		w.want(run, "held") // The others have lost its assignment, so it must not begin again unasked (L6).
	})
}

func TestNode_ignoresDamagedMessagesAndAllAfterItsStop(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		n := w.commit()[2].runningNode()
		takes := func(suffix ...byte) bool {
			next := n.state().Term + 100
			n.receive(append(w.fromLeader(n, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Term: &next}), suffix...))
			return n.state().Term == next
		}
		if takes(0xff) {
			w.Error("it takes a damaged heartbeat")
		}
		if !takes() {
			w.Error("it ignores a whole heartbeat")
		}
		n.close()
		if takes() {
			w.Error("it takes a heartbeat after its stop")
		}
	})
}
