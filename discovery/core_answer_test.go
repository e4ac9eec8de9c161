package discovery

import (
	"testing"
	"time"
)

// query sends a query for bob.
func (b *bench) query() {
	b.step(input{message: &message{Kind: kindQuery, Name: "bob"}, reply: "answer"})
}

// publishLast delivers the last operation of a.
func (b *bench) publishLast(a *author) {
	b.step(input{message: &message{Kind: kindUpdate, Update: &a.deltas[len(a.deltas)-1]}, subject: b.subjects.Log(a.head.Node.UUID.String())})
}

// answered returns the answers to queries, and discards all other outputs.
func (b *bench) answered() []*message {
	var answers []*message
	for _, o := range b.take() {
		if o.action == actPublish && o.to == "answer" {
			answers = append(answers, o.messages...)
		}
	}
	return answers
}

func (b *bench) wantAnswer(when string, state uint8, actors int) {
	b.Helper()
	if got := b.answered(); len(got) != 1 || got[0].State != state || len(got[0].Found) != actors {
		b.Errorf("%s: %+v, want one answer in state %d with %d actors", when, got, state, actors)
	}
}

func (b *bench) wantNoAnswer(when string) {
	b.Helper()
	if got := b.answered(); len(got) > 0 {
		b.Errorf("%s: %+v, want no answer", when, got[0])
	}
}

// A registrar gives no negative answer while a suspect instance has the actor (rule 10).
func TestCore_noNegativeAnswerForASuspectNode(t *testing.T) {
	b := newBench(t, 0)
	b.pass(reconnectTime)
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	b.publishLast(a)
	b.query()
	b.wantAnswer("the node is up", 0, 1)
	b.reportFailure(a)
	b.failProbe(a, true, sourceBrokers)
	b.wantState("it does not answer", a, StateSuspect)
	b.take()
	b.query()
	b.wantAnswer("the node is suspect", answerDoubtful, 1)
	b.heartbeat(a)
	b.query()
	b.wantAnswer("it is heard again", 0, 1)
}

// A registrar gives no negative answer while a replica is behind (rule 10).
func TestCore_noNegativeAnswerWhileBehind(t *testing.T) {
	b := newBench(t, 0)
	b.pass(reconnectTime)
	b.query()
	b.wantAnswer("no actor exists", 0, 0)
	a := newAuthor(1)
	a.write(op{Actor: testUUID('a', 1), Name: "bob"})
	b.heartbeat(a)
	b.take()
	b.query()
	b.wantNoAnswer("something is missing")
	b.publishLast(a)
	b.wantAnswer("it has arrived", 0, 1)

	a.write(op{Actor: testUUID('a', 2), Name: "eve"})
	b.heartbeat(a) // The operation itself never arrives.
	b.step(input{message: &message{Kind: kindQuery, Name: "joe"}, reply: "answer"})
	b.take()
	for range 10 {
		b.pass(100 * time.Millisecond)
	}
	b.wantAnswer("still missing after a second", answerDoubtful, 0)
	for range 10 {
		b.pass(time.Second)
		b.heartbeat(a)
	}
	b.take()
	b.step(input{message: &message{Kind: kindQuery, Name: "joe"}, reply: "answer"})
	b.wantAnswer("one broken node does not leave all in doubt", 0, 0)
}

// A node that has just started learns from the first acknowledgment how many registrars to wait for.
func TestCore_A04_ackCountsTheRegistrars(t *testing.T) {
	b, a := newBench(t, 1), newAuthor(1)
	b.step(input{
		message: &message{Kind: kindUpdate, Update: &update{Head: a.head}},
		subject: b.subjects.Log(a.head.Node.UUID.String()), reply: "ack",
	})
	for _, o := range b.take() {
		if o.to == "ack" && o.messages[0].State != 2 {
			t.Errorf("one of two registrars says that there are %d", o.messages[0].State)
		}
	}
}

func TestCore_waitsBrieflyForANodeThatMayChangeItsBroker(t *testing.T) {
	t.Parallel()
	b, a := newBench(t, 0), authorWith(1, 1)
	b.pass(settleTime)
	inst := b.receiveLog(a)
	inst.suspectSince, inst.noResponders = b.now, true
	if !b.isUnsettled(b.now, "a0") || b.isUnsettled(b.now, "other") {
		t.Error("want queries to wait just for the names of that node")
	}
	if b.isUnsettled(b.now.Add(postponeTimeout), "a0") {
		t.Error("queries wait beyond their timeout")
	}
}
