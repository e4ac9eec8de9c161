package actorcontext

import (
	"errors"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

// R4: a child ends once, with Return or Error.
func TestMachine_R4_endsOnce(t *testing.T) {
	for _, script := range [][]string{{"p call"}, {"p open", "c started"}} {
		for _, first := range []Kind{Return, Error} {
			p, c := pair(t, script...)
			if do, err := p.Receive(send(t, c, first)); do&Finish == 0 || err != nil {
				t.Errorf("%v, %v: %v, %v, want the end", script, first, do, err)
			}
			if c.State() != Done || p.State() != Done {
				t.Errorf("%v, %v: parent %v, child %v, want both done", script, first, p.State(), c.State())
			}
			if over, failure := c.Ended(); over != (first == Return) || failure != nil { // Its own Error is no news to a child.
				t.Errorf("%v, %v: the child ended %v, %v", script, first, over, failure)
			}
			for _, second := range []Kind{Return, Error} {
				if _, err := c.MaySend(second); !errors.Is(err, fault.ErrClosed) {
					t.Errorf("%v: %v after %v: %v, want ErrClosed", script, second, first, err)
				}
				before := *p
				if do, err := p.Receive(&Message{Kind: second, Seq: p.got + 1, Err: errMine}); do != Late || err != nil || *p != before {
					t.Errorf("%v: %v arrives after %v: %v, %v, want it dropped", script, second, first, do, err)
				}
			}
		}
	}
}

// R5, E-11, E-12: an error overtakes data; what was sent before it may still
// be delivered, what was not is refused.
func TestMachine_R5_E11_E12_errorOvertakesData(t *testing.T) {
	p, _ := pair(t, "p open", "c started")
	do, err := p.Receive(&Message{Kind: Error, Seq: 3, Err: errMine})
	if ended, _ := p.AtEnd(); do != Interrupt|Finish || err != nil || ended || p.State() != Draining {
		t.Fatalf("error: %v, %v, at end %v", do, err, ended)
	}
	for seq, want := range []Do{2: Deliver, 3: Deliver | EndStream} {
		if want == 0 {
			continue
		}
		if do, err := p.Receive(&Message{Kind: Yield, Seq: uint64(seq)}); do != want || err != nil {
			t.Errorf("yield %d: %v, %v, want %v", seq, do, err, want)
		}
	}
	if ended, err := p.AtEnd(); !ended || err != errMine || p.State() != Done {
		t.Errorf("at end %v, %v, state %v after the last of it", ended, err, p.State())
	}
	if do, _ := p.Receive(&Message{Kind: Yield, Seq: 4}); do != Late {
		t.Errorf("a yield after that: %v, want it dropped", do)
	}
}

// R5: what remains may be anything ordered but an end, in its order.
func TestMachine_R5_draining(t *testing.T) {
	drain := func(script ...string) *Machine {
		p, _ := pair(t, script...)
		if _, err := p.Receive(&Message{Kind: Error, Seq: p.got + 2, Err: errMine}); err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := drain("p open")
	if do, err := p.Receive(&Message{Kind: Started, Seq: 1}); do != Enter || err != nil || p.State() != Draining || p.StartsLate() {
		t.Errorf("started behind an error: %v, %v, want it entered", do, err)
	}
	if do, err := p.Receive(&Message{Kind: Stop, Seq: 2}); do != EndStream || err != nil || p.State() != Done {
		t.Errorf("stop behind an error: %v, %v, state %v", do, err, p.State())
	}
	if ended, err := p.AtEnd(); !ended || err != errMine { // E-13.
		t.Errorf("at end: %v, %v, want the error", ended, err)
	}
	p = drain("p open", "c started", "p cancel")
	for _, msg := range []Message{{Kind: Ack}, {Kind: Grant, Seq: 9}, {Kind: Error, Seq: 9, Err: boom(childID)}} {
		want := map[Kind]Do{Ack: Acked, Grant: Late, Error: Late}[msg.Kind]
		if do, err := p.Receive(&msg); do != want || err != nil || p.State() != Draining {
			t.Errorf("%v while draining: %v, %v, state %v, want %v", msg.Kind, do, err, p.State(), want)
		}
	}
	for _, msg := range []Message{{Kind: Return, Seq: 2}, {Kind: Yield, Seq: 3}} {
		if _, err := p.Receive(&msg); err == nil || p.State() != Draining {
			t.Errorf("%v %d while draining: %v, want a refusal", msg.Kind, msg.Seq, err)
		}
	}
	p.got = 3 // As if all but what is beyond had come.
	if _, err := p.Receive(&Message{Kind: Yield, Seq: 4}); err == nil || !strings.Contains(err.Error(), "sent after the end") {
		t.Errorf("a yield from after the end: %v", err)
	}
	p = drain("p open")
	p.preceding = 3 // More than can follow a Stop: a peer that miscounts.
	p.Receive(&Message{Kind: Started, Seq: 1})
	if do, err := p.Receive(&Message{Kind: Stop, Seq: 2}); do != EndStream || err != nil || p.State() != Draining {
		t.Errorf("stop, and more was announced: %v, %v, state %v", do, err, p.State())
	}
	if ended, err := p.AtEnd(); !ended || err != errMine { // Its reader need not wait for more.
		t.Errorf("at end: %v, %v, want the error", ended, err)
	}
	if do := drain("p open", "c started").Interrupt(boom(otherID)); do != 0 {
		t.Errorf("interrupted while draining: %v, want nothing", do)
	}
}

// R5, H-02: a link lost while the rest of the data is under way ends the
// waiting for it; the failure that is known stays.
func TestMachine_R5_R11_H02_lostWhileDraining(t *testing.T) {
	p, _ := pair(t, "p open", "c started")
	p.Receive(&Message{Kind: Error, Seq: 3, Err: errMine})
	if do := p.Lose(&fault.LinkLost{}); do != EndStream || p.State() != Done {
		t.Errorf("lose: %v, state %v, want the end of the stream", do, p.State())
	}
	if ended, err := p.AtEnd(); !ended || err != errMine {
		t.Errorf("at end: %v, %v, want the failure that was known", ended, err)
	}
}

// R6, C-04, C-10: a cancel is acknowledged in every state, and does nothing to
// what has ended.
func TestMachine_R6_C04_C10_cancelIsAlwaysAcknowledged(t *testing.T) {
	for _, script := range scripts[1:] {
		_, c := pair(t, script...)
		done, cause := c.State() == Done, c.Cause()
		do, err := c.Receive(&Message{Kind: Cancel, Err: canceled(parentID, childID)})
		if err != nil || do&SendAck == 0 {
			t.Errorf("%v: %v, %v, want an ack", script, do, err)
		}
		if first := cause == nil && !done; first != (do&Interrupt != 0) {
			t.Errorf("%v: %v, want interrupt %v", script, do, first)
		}
		if want := map[bool]State{true: Done, false: Ending}[done]; c.State() != want {
			t.Errorf("%v: state %v, want %v", script, c.State(), want)
		}
		if _, err := c.MaySend(Ack); err != nil {
			t.Errorf("%v: the ack may not be sent: %v", script, err)
		}
		before := c.State()
		c.Sent(Ack)
		if c.State() != before {
			t.Errorf("%v: the ack made it %v", script, c.State())
		}
	}
}

// C-04: the result that crosses a cancel is the outcome. C-14: until its end a
// canceled child has a cause and no outcome. The ack changes nothing.
func TestMachine_R6_C04_C14_cancelCrossesTheResult(t *testing.T) {
	p, c := pair(t, "p open", "c started")
	result, cancel := send(t, c, Return), send(t, p, Cancel)
	if do, err := c.Receive(cancel); do != SendAck || err != nil || c.Cause() != nil {
		t.Errorf("the cancel of a child that has returned: %v, %v, cause %v", do, err, c.Cause())
	}
	ack := send(t, c, Ack)
	for _, msg := range []*Message{ack, ack} {
		if do, err := p.Receive(msg); do != Acked || err != nil || p.State() != Ending {
			t.Errorf("ack: %v, %v, state %v", do, err, p.State())
		}
	}
	if do, err := p.Receive(result); do != Finish || err != nil || p.Leave(nil) != nil {
		t.Errorf("result: %v, %v, raised %v", do, err, p.Leave(nil))
	}
	if do, err := p.Receive(ack); do != Acked || err != nil || p.State() != Done {
		t.Errorf("ack after the end: %v, %v, state %v", do, err, p.State())
	}
	_, c = pair(t, "p open", "c started", "p cancel")
	if s := c.Snapshot(); s.State != Ending || s.CancelCalled || s.CancelAcked || s.Cause == nil || s.Failure != nil || s.Returned {
		t.Errorf("a canceled child: %+v", s)
	}
}

// C-09: canceling again is harmless, whenever.
func TestMachine_R6_C09_cancelAgain(t *testing.T) {
	p, c := pair(t, "p open", "c started", "p cancel")
	again := send(t, p, Cancel)
	if do, err := c.Receive(again); do != SendAck || err != nil || p.State() != Ending || c.State() != Ending {
		t.Errorf("second cancel: %v, %v, parent %v, child %v", do, err, p.State(), c.State())
	}
	p.Receive(send(t, c, Error))
	if _, err := p.MaySend(Cancel); err == nil {
		t.Error("a context that has ended may be canceled")
	}
}

// R7, D-12: of two cancellers one is recorded, on every occasion.
func TestMachine_R7_D12_firstCauseWins(t *testing.T) {
	for _, script := range [][]string{{"p open"}, {"p call"}, {"p open", "c started"}} {
		_, c := pair(t, script...)
		before, first := c.State(), canceled(otherID, childID)
		if do := c.Interrupt(first); do != Interrupt || c.State() != before {
			t.Errorf("%v: first cancel: %v, state %v", script, do, c.State())
		}
		if do := c.Interrupt(errMine); do != 0 {
			t.Errorf("%v: another one: %v, want nothing", script, do)
		}
		if do, _ := c.Receive(&Message{Kind: Cancel, Err: canceled(parentID, childID)}); do != SendAck {
			t.Errorf("%v: the parent's cancel: %v, want only an ack", script, do)
		}
		if c.Cause() != error(first) || !c.Canceller().Equal(otherID) || !c.EndedBy().Equal(otherID) {
			t.Errorf("%v: cause %v, canceller %v, want the first", script, c.Cause(), c.Canceller())
		}
		if do := c.Interrupt(errMine); do != 0 || c.State() != Ending {
			t.Errorf("%v: interrupted after all that: %v, state %v", script, do, c.State())
		}
	}
	for _, script := range [][]string{nil, {"p call", "c return"}} {
		_, c := pair(t, script...)
		if do := c.Interrupt(errMine); do != 0 || c.Cause() != nil {
			t.Errorf("%v: interrupted: %v, cause %v, want nothing", script, do, c.Cause())
		}
	}
}

// R11, H-02: a lost link is an error, once, whatever the side waits for, and
// comes after what was known.
func TestMachine_R11_H02_linkLost(t *testing.T) {
	lost := &fault.LinkLost{Why: "gone"}
	for _, script := range [][]string{{"p open"}, {"p call"}, {"p open", "c started"}, {"p open", "p cancel"}} {
		p, c := pair(t, script...)
		for _, m := range []*Machine{p, c} {
			want := Interrupt | Finish
			if m.Cause() != nil {
				want = Finish // R7.
			}
			if do := m.Lose(lost); do != want || m.State() != Done {
				t.Errorf("%v: %v loses the link: %v, state %v, want %v", script, m.about.Side, do, m.State(), want)
			}
			if ended, failure := m.Ended(); !ended || failure != error(lost) {
				t.Errorf("%v: %v: ended %v, failure %v", script, m.about.Side, ended, failure)
			}
			if ended, err := m.AtEnd(); !ended || err != m.Cause() || want&Interrupt != 0 && err != error(lost) {
				t.Errorf("%v: %v's reader: %v, %v", script, m.about.Side, ended, err)
			}
			if do := m.Lose(errMine); do != 0 {
				t.Errorf("%v: %v loses it again: %v", script, m.about.Side, do)
			}
		}
		if !errors.Is(p.Leave(nil), lost) {
			t.Errorf("%v: raised %v", script, p.Leave(nil))
		}
	}
	p, _ := pair(t, "p call", "c return")
	if do := p.Lose(lost); do != 0 || p.Leave(nil) != nil {
		t.Errorf("a link lost after the result: %v, raised %v", do, p.Leave(nil))
	}
	p, _ = pair(t)
	if do := p.Lose(lost); do != 0 || p.State() != Idle {
		t.Errorf("a link lost before the beginning: %v, state %v", do, p.State())
	}
}

// H-21: what arrives after the end is dropped, on either side, whatever the end
// was; only cancels are still acknowledged, and acks taken.
func TestMachine_R6_H21_lateTraffic(t *testing.T) {
	for _, script := range [][]string{{"p open"}, {"p call"}, {"p open", "c started"}, {"p open", "p cancel"}} {
		p, c := pair(t, script...)
		for _, m := range []*Machine{p, c} {
			m.Lose(&fault.LinkLost{})
			before := *m
			for k := Open; k <= Grant; k++ {
				want := map[Kind]Do{Cancel: SendAck, Ack: Acked}[k]
				if want == 0 {
					want = Late
				}
				do, err := m.Receive(&Message{Kind: k, Seq: m.got + 1, Credit: 5, Err: errMine})
				if says[m.about.Side.Peer()][k] && (do != want || err != nil || *m != before) {
					t.Errorf("%v: %v gets %v after the end: %v, %v, want %v", script, m.about.Side, k, do, err, want)
				}
			}
		}
	}
}
