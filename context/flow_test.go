package actorcontext

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

// F-01, F-14: an overrun ends the receiver's task once, however many values follow, and the reader gets none
// of the values after the gap.
func TestFlow_F01_F14_failsOnceAndLeavesNoGap(t *testing.T) {
	p, c := buffered(t, Buffer{}, "p open", "c started")
	var delivered, interrupts int
	for range 64 + 1000 {
		do, err := c.Receive(send(t, p, Yield))
		if err != nil {
			t.Fatal(err)
		}
		delivered += int(do & Deliver / Deliver)
		interrupts += int(do & Interrupt / Interrupt)
	}
	if delivered != 64 || interrupts != 1 {
		t.Errorf("delivered %d, interrupted %d times, want 64 and once", delivered, interrupts)
	}
	if o, ok := errors.AsType[*fault.Overrun](c.Cause()); !ok || !o.Sender.Equal(parentID) || !o.Receiver.Equal(childID) || o.Capacity != 64 {
		t.Errorf("cause %v, want an overrun", c.Cause())
	}
	if s := c.Snapshot(); s.Unread != 64 || s.Missed != 1000 {
		t.Errorf("%d unread and %d missed, want 64 and 1000", s.Unread, s.Missed)
	}
	c.Took(64)
	if do, err := c.Receive(send(t, p, Yield)); do != 0 || err != nil {
		t.Errorf("a value behind those that are missing: %v, %v, want nothing", do, err)
	}
	if ended, err := c.AtEnd(); !ended || err != c.Cause() {
		t.Errorf("the reader is told %v, %v, want the overrun", ended, err)
	}
	if kind, err := c.End(nil); kind != Error || err != c.Cause() {
		t.Errorf("the child ends with %v, %v, want the overrun", kind, err)
	}
}

// F-03, F-04, F-09: Stop and the end take no room, and come behind the data.
func TestFlow_F03_F04_F09_endsTakeNoRoom(t *testing.T) {
	for _, policy := range []OverrunPolicy{OverrunFails, OverrunDrops, OverrunBlocks} {
		p, c := buffered(t, Buffer{Size: 2, Overrun: policy}, "p open", "c started", "c yield", "c yield")
		if do, err := p.Receive(send(t, c, Stop)); do != EndStream || err != nil {
			t.Errorf("%v: stop: %v, %v", policy, do, err)
		}
		if do, err := p.Receive(send(t, c, Return)); do != Finish || err != nil || p.Leave(nil) != nil {
			t.Errorf("%v: return: %v, %v", policy, do, err)
		}
	}
	p, c := buffered(t, Buffer{Size: 2}, "p open", "c started", "c yield", "c yield", "c yield") // F-04.
	p.Receive(send(t, c, Return))
	if !isOverrun(p.Leave(nil)) {
		t.Errorf("raised %v, want the overrun, and no waiting", p.Leave(nil))
	}
}

func isOverrun(err error) bool {
	_, ok := errors.AsType[*fault.Overrun](err)
	return ok
}

// F-07: a reader that is behind misses the oldest, and it is counted.
func TestFlow_F05_F07_dropsTheOldest(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 2, Overrun: OverrunDrops}, "p open", "c started")
	for i, want := range []Do{Deliver, Deliver, Drop | Deliver, Drop | Deliver} {
		if do, err := p.Receive(send(t, c, Yield)); do != want || err != nil {
			t.Errorf("value %d: %v, %v, want %v", i+1, do, err, want)
		}
	}
	p.Took(1)
	if do, err := p.Receive(send(t, c, Yield)); do != Deliver || err != nil {
		t.Errorf("after a read: %v, %v", do, err)
	}
	if s := p.Snapshot(); s.Unread != 2 || s.Missed != 2 || s.Cause != nil {
		t.Errorf("got %+v, want 2 unread, 2 missed and no cause", s)
	}
}

// R12, F-05, F-06, F-08, F-19: a sender with credit waits, and loses nothing,
// however small the buffer and however late the reader.
func TestFlow_R12_F05_F06_F08_F19_creditLosesNothing(t *testing.T) {
	for _, size := range []int{1, 2, 3, 5, 64} {
		p, c := buffered(t, Buffer{Size: size, Overrun: OverrunBlocks}, "p open", "c started")
		const all = 300
		var sent, unread, taken uint64
		for taken < all {
			if _, err := c.MaySend(Yield); err == nil && sent < all {
				if do, err := p.Receive(send(t, c, Yield)); do != Deliver || err != nil {
					t.Fatalf("size %d: value %d: %v, %v", size, sent+1, do, err)
				}
				sent++
				if unread++; unread > uint64(size) {
					t.Fatalf("size %d: %d wait", size, unread)
				}
				continue
			} else if sent < all && err != ErrNoCredit {
				t.Fatalf("size %d: value %d: %v", size, sent+1, err)
			}
			if unread == 0 {
				t.Fatalf("size %d: both wait after %d", size, taken)
			}
			unread--
			if taken++; taken%p.GrantEvery() == 0 && p.Took(taken) == SendGrant {
				if do, err := c.Receive(send(t, p, Grant)); do != Resume || err != nil {
					t.Fatalf("size %d: grant: %v, %v", size, do, err)
				}
			}
		}
	}
}

// R12, F-03, F-19: only values cost credit.
func TestFlow_R12_F03_F19_onlyValuesCostCredit(t *testing.T) {
	for _, end := range []Kind{Return, Error} {
		p, c := buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open", "c started", "c yield")
		if _, err := c.MaySend(Yield); err != ErrNoCredit {
			t.Fatalf("a second value: %v, want no credit", err)
		}
		for _, kind := range []Kind{Stop, end} {
			if _, err := p.Receive(send(t, c, kind)); err != nil {
				t.Errorf("%v without credit: %v", kind, err)
			}
		}
	}
	p, c := buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open", "c started", "p yield")
	if _, err := p.MaySend(Yield); err != ErrNoCredit {
		t.Fatalf("the parent's second value: %v, want no credit", err)
	}
	if do, err := c.Receive(send(t, p, Cancel)); do != SendAck|Interrupt || err != nil {
		t.Errorf("cancel without credit: %v, %v", do, err)
	}
}

// R12: a value beyond its credit breaks the protocol; grants may come twice, in
// any order, and before Started.
func TestFlow_R12_F19_grantsOnlyGrow(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open", "c started", "c yield")
	if _, err := p.Receive(&Message{Kind: Yield, Seq: 3}); err == nil || !strings.Contains(err.Error(), "sent beyond its credit") {
		t.Errorf("a value beyond its credit: %v", err)
	}
	for _, limit := range []uint64{3, 2, 3} {
		if do, err := c.Receive(&Message{Kind: Grant, Seq: limit}); do != Resume || err != nil || c.flow.limit != 3 {
			t.Errorf("grant of %d: %v, %v, may send %d, want 3", limit, do, err, c.flow.limit)
		}
	}
	p, c = buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open")
	started := send(t, c, Started)
	if do, err := p.Receive(&Message{Kind: Grant, Seq: 4}); do != Resume || err != nil || p.State() != Opening {
		t.Errorf("a grant that overtakes Started: %v, %v, state %v", do, err, p.State())
	}
	p.Receive(started)
	if p.flow.limit != 4 {
		t.Errorf("may send %d, want the 4 that were granted", p.flow.limit)
	}
}

// E-15: a parent that has asked its child to end may keep granting, so that a child that waits for credit is
// not stuck. Once no more values can come, the parent stops granting.
func TestFlow_R12_F10_grantsWhileEnding(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open", "c started", "c yield", "p cancel")
	if do := p.Took(1); do != SendGrant {
		t.Errorf("a read after the cancel: %v, want a grant", do)
	}
	if do, err := c.Receive(send(t, p, Grant)); do != Resume || err != nil || p.State() != Ending || c.State() != Ending {
		t.Errorf("the grant: %v, %v, parent %v, child %v", do, err, p.State(), c.State())
	}
	if _, err := p.Receive(&Message{Kind: Grant, Seq: 2}); err != nil || p.State() != Ending {
		t.Errorf("a grant that crosses a cancel: %v, state %v", err, p.State())
	}
	p.Receive(send(t, c, Error))
	if do, err := p.Receive(&Message{Kind: Grant, Seq: 3}); do != Late || err != nil {
		t.Errorf("a grant after the end: %v, %v, want it dropped", do, err)
	}
	p, _ = buffered(t, Buffer{Size: 1, Overrun: OverrunBlocks}, "p open", "c started", "c yield", "c stop")
	if do := p.Took(1); do != 0 {
		t.Errorf("a read after the peer's stop: %v, want no grant", do)
	}
}

// F-10: after a cancel, values are dropped under every policy. They are counted, and no overrun is raised.
func TestFlow_F10_F18_valuesBehindACancelAreCounted(t *testing.T) {
	for _, policy := range []OverrunPolicy{OverrunFails, OverrunDrops, OverrunBlocks} {
		p, c := buffered(t, Buffer{Size: 3, Overrun: policy}, "p open", "c started", "c yield")
		late := []*Message{send(t, c, Yield), send(t, c, Yield)}
		c.Receive(send(t, p, Cancel))
		send(t, c, Error)
		if do, err := p.Receive(late[0]); do != 0 || err != nil {
			t.Errorf("%v: a value behind the cancel: %v, %v", policy, do, err)
		}
		p.Receive(&Message{Kind: Error, Seq: 4, Err: canceled(parentID, childID)})
		if do, err := p.Receive(late[1]); do != EndStream || err != nil {
			t.Errorf("%v: a value behind the end: %v, %v", policy, do, err)
		}
		if s := p.Snapshot(); s.Missed != 2 || s.Unread != 1 || p.Leave(nil) != nil {
			t.Errorf("%v: %+v, raised %v, want 2 missed", policy, s, p.Leave(nil))
		}
	}
	for _, size := range []int{1, 2} {
		p, c := buffered(t, Buffer{Size: size}, "p open", "c started", "p yield")
		more := send(t, p, Yield)
		c.Receive(send(t, p, Cancel)) // Overtakes the value that would have been too many.
		if do, err := c.Receive(more); do != 0 || err != nil || isOverrun(c.Cause()) {
			t.Errorf("size %d: a value behind the cancel at the child: %v, %v, cause %v", size, do, err, c.Cause())
		}
	}
}

// R12: a grant is due when half of the buffer is free, and while the context
// can use it.
func TestFlow_R12_F19_grantsWhenHalfIsFree(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 4, Overrun: OverrunBlocks}, "p open", "c started", "c yield", "c yield", "c yield", "c yield")
	if p.Credit() != 4 || p.GrantEvery() != 2 || p.Buffer().Size != 4 {
		t.Errorf("credit %d, grants every %d, buffer %+v", p.Credit(), p.GrantEvery(), p.Buffer())
	}
	for total, want := range []Do{0, 0, SendGrant, 0} {
		if do := p.Took(uint64(total)); do != want {
			t.Errorf("%d read: %v, want %v", total, do, want)
		}
	}
	if limit, err := p.MaySend(Grant); limit != 6 || err != nil || p.Credit() != 6 {
		t.Errorf("grants %d, %v, credit %d, want 6", limit, err, p.Credit())
	}
	if do := p.Took(1); do != 0 || p.Snapshot().Unread != 1 { // Late, and of no account.
		t.Errorf("1 read, after 3: %v, %d unread", do, p.Snapshot().Unread)
	}
	p.Receive(send(t, c, Return))
	if do := p.Took(4); do != 0 {
		t.Errorf("read after the end: %v, want no grant", do)
	}
	for _, policy := range []OverrunPolicy{OverrunFails, OverrunDrops} {
		p, _ := buffered(t, Buffer{Size: 1, Overrun: policy}, "p open", "c started", "c yield")
		if do := p.Took(1); do != 0 || p.Credit() != 0 || p.GrantEvery() != 0 {
			t.Errorf("%v: %v, credit %d, grants every %d, want none", policy, do, p.Credit(), p.GrantEvery())
		}
	}
}
