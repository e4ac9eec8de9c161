package actorcontext

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// R8: what a child ends with.
func TestMachine_R8_B09_C16_C19_C20_C21_whatAChildEndsWith(t *testing.T) {
	own := canceled(parentID, childID)
	foreign := canceled(otherID, otherID)
	for _, tt := range []struct {
		name    string
		started bool
		cause   error
		err     error
		kind    Kind
		want    error
	}{
		{"result", true, nil, nil, Return, nil},
		{"failure", true, nil, errMine, Error, errMine},
		{"fails before it starts B-08", false, nil, errMine, Error, errMine},
		{"not started B-09", false, nil, nil, Error, fault.ErrNotStarted},
		{"cancels itself C-16", true, nil, context.Canceled, Error, context.Canceled},
		{"canceled, returns a value C-19", true, own, nil, Error, own},
		{"canceled, returns the cause", true, own, own, Error, own},
		{"canceled, returns ctx.Err", true, own, context.Canceled, Error, own},
		{"canceled, wraps the cause", true, own, fmt.Errorf("reading: %w", own), Error, own},
		{"canceled, fails in its cleanup C-20", true, own, errMine, Error, errMine},
		{"canceled, failure masked by the cancel C-21", true, own, errors.Join(errMine, own), Error, errMine},
		{"canceled, the cancel and the failure C-21", true, own, errors.Join(own, errMine), Error, errMine},
		{"canceled, both wrapped together C-21", true, own, fmt.Errorf("cleanup: %w, after %w", own, errMine), Error, errMine},
		{"canceled, joined with another cancel", true, own, errors.Join(own, context.Canceled), Error, own},
		{"not canceled, relays a foreign cancel D-06", true, nil, foreign, Error, foreign},
		{"canceled by a foreign cancel first D-02", true, own, foreign, Error, foreign},
		{"canceled before it starts B-11", false, own, nil, Error, own},
	} {
		m := newSide(Child, Buffer{})
		m.Receive(&Message{Kind: Open})
		if tt.started {
			m.Sent(Started)
		}
		if tt.cause != nil {
			m.Interrupt(tt.cause)
		}
		kind, out := m.End(tt.err)
		if kind != tt.kind || !errors.Is(out, tt.want) {
			t.Errorf("%s: %v %v, want %v %v", tt.name, kind, out, tt.kind, tt.want)
		}
		if errors.Is(tt.want, context.Canceled) && !errors.Is(tt.want, errMine) && out != tt.want {
			t.Errorf("%s: %v, want the cancel itself, as it came", tt.name, out)
		}
	}
}

// ended returns a parent after its child's end, which is a Return if failure
// is nil.
func ended(asked bool, cause, failure error) *Machine {
	m := newSide(Parent, Buffer{})
	m.Sent(Open)
	m.Receive(&Message{Kind: Started, Seq: 1})
	if cause != nil {
		m.Interrupt(cause)
	}
	if asked {
		m.Sent(Cancel)
	}
	if failure == nil {
		m.Receive(&Message{Kind: Return, Seq: 2})
	} else {
		m.Receive(&Message{Kind: Error, Seq: 1, Err: failure})
	}
	return m
}

// R9, R10: what a parent raises.
func TestMachine_R9_R10_C22_C23_C24_D02_D13_whatAParentRaises(t *testing.T) {
	mine := canceled(parentID, childID)
	byOther := canceled(otherID, childID)
	relayed := canceled(parentID, otherID)
	remote := boom(childID)
	relayed.Path = []identity.ActorID{otherID, childID}
	other, round := canceled(parentID, otherID), canceled(parentID, childID)
	round.Path = []identity.ActorID{childID, otherID}
	for _, tt := range []struct {
		name           string
		asked          bool
		cause, failure error
		err            error
		want           []error
	}{
		{"result", false, nil, nil, nil, nil},
		{"result, block fails", false, nil, nil, errMine, []error{errMine}},
		{"result that crossed an own cancel C-04", true, nil, nil, nil, nil},
		{"own cancel C-01", true, nil, mine, nil, nil},
		{"own cancel, block passes it on", true, nil, mine, fmt.Errorf("reading: %w", mine), nil},
		{"own cancel, block returns ctx.Err", true, nil, mine, context.Canceled, nil},
		{"own actor's cancel, not asked here C-05", false, nil, mine, nil, []error{mine}},
		{"own cancel, but not the child's own word", true, nil, relayed, nil, []error{relayed}},
		{"own cancel, in another's word", true, nil, other, nil, []error{other}},
		{"own cancel, come round by another", true, nil, round, nil, []error{round}},
		{"another's cancel", false, nil, byOther, nil, []error{byOther}},
		{"another's cancel came first D-13", true, nil, byOther, nil, []error{byOther}},
		{"block fails C-22", true, nil, mine, errMine, []error{errMine}},
		{"block fails first C-24", true, errMine, mine, nil, []error{errMine}},
		{"interrupted, and the child returned", false, errMine, nil, nil, []error{errMine}},
		{"block fails, another's cancel D-02", true, nil, byOther, errMine, []error{errMine}},
		{"both fail C-23", true, nil, remote, errMine, []error{errMine, remote}},
		{"interrupted, and the child fails", true, errMine, remote, nil, []error{errMine, remote}},
		{"child fails", false, nil, remote, nil, []error{remote}},
		{"child fails instead of acking C-20", true, nil, remote, nil, []error{remote}},
		{"block passes the failure on", false, nil, remote, fmt.Errorf("reading: %w", remote), []error{remote}},
	} {
		got := ended(tt.asked, tt.cause, tt.failure).Leave(tt.err)
		if (got == nil) != (tt.want == nil) {
			t.Errorf("%s: raised %v, want %v", tt.name, got, tt.want)
		}
		for _, want := range tt.want {
			if !errors.Is(got, want) {
				t.Errorf("%s: raised %v, want %v in it", tt.name, got, want)
			}
		}
		if len(tt.want) == 1 && got != tt.want[0] && got != tt.err {
			t.Errorf("%s: raised %v, want %v unchanged", tt.name, got, tt.want[0])
		}
	}
}

// R9, R10: what looks like the echo of an own cancel, and is none.
func TestMachine_R9_R10_whatIsNoEcho(t *testing.T) {
	mine := canceled(parentID, childID)
	remote := boom(childID)
	plain := context.Canceled
	late := context.DeadlineExceeded
	expired, byOther := canceled(parentID, childID), canceled(otherID, childID)
	expired.Cause, byOther.Cause = late, late
	for _, tt := range []struct {
		name    string
		asked   bool // In the end.
		failure error
		leaving Leaving
		want    error
	}{
		{"own cancel", true, mine, Leaving{}, nil},
		{"own cancel, block returns ctx.Err", true, mine, Leaving{Err: plain}, nil},
		{"block fails with a plain cancel, which cancels the child", true, mine, Leaving{Err: plain, Asked: true}, plain},
		{"block fails, which cancels the child", true, mine, Leaving{Err: errMine, Asked: true}, errMine},
		{"opener's ctx ends", true, mine, Leaving{Err: errMine, Outer: errMine}, errMine},
		{"opener's ctx ends with a plain cancel", true, mine, Leaving{Err: plain, Outer: plain}, plain},
		{"opener's ctx ends after an own cancel", true, mine, Leaving{Outer: plain}, nil},
		{"opener's ctx ends after the result", false, nil, Leaving{Outer: plain}, nil},
		{"deadline, told by the child first", false, expired, Leaving{Expired: late}, late},
		{"deadline with a cause of its own", false, expired, Leaving{Expired: late, Outer: errMine}, errMine},
		{"deadline, block passes the child's word on", false, expired, Leaving{Err: expired, Expired: late}, late},
		{"deadline, block fails", false, expired, Leaving{Err: errMine, Expired: late}, errMine},
		{"deadline of another who canceled", false, byOther, Leaving{Expired: late}, byOther},
		{"deadline, and the child has failed", false, remote, Leaving{Expired: late}, remote},
		{"deadline after the result", false, nil, Leaving{Expired: late}, nil},
	} {
		if got := ended(tt.asked, nil, tt.failure).Outcome(tt.leaving); got != tt.want {
			t.Errorf("%s: raised %v, want %v", tt.name, got, tt.want)
		}
	}
}

// overran is how a child's buffer that ran over arrives at the parent.
func overran(t *testing.T, sender, receiver, source identity.ActorID) error {
	t.Helper()
	err, broken := fault.Unmarshal(fault.Marshal(&fault.Overrun{Sender: sender, Receiver: receiver, Capacity: 1}, source))
	if broken != nil || !isOverrun(err) {
		t.Fatalf("an overrun arrived as %v, %v", err, broken)
	}
	return err
}

// F-18: an overrun that the parent's own earlier values caused is swallowed
// once the parent has canceled. F-01, F-13: otherwise it is what ended the context.
func TestMachine_R9_F01_F13_F18_overrunWhileCanceling(t *testing.T) {
	self := overran(t, parentID, childID, childID)
	for _, tt := range []struct {
		name    string
		asked   bool
		failure error
		err     error
		raised  bool
	}{
		{"mine, while I cancel F-18", true, self, nil, false},
		{"mine F-01", false, self, nil, true},
		{"mine, while my block fails", true, self, errMine, true},
		{"another's", true, overran(t, otherID, childID, childID), nil, true},
		{"of another receiver", true, overran(t, parentID, otherID, childID), nil, true},
	} {
		m := ended(tt.asked, nil, tt.failure)
		if got := m.Leave(tt.err); (got != nil) != tt.raised {
			t.Errorf("%s: raised %v, want raised %v", tt.name, got, tt.raised)
		} else if got != nil && !errors.Is(got, tt.failure) {
			t.Errorf("%s: raised %v, want the overrun in it", tt.name, got)
		}
		if s := m.Snapshot(); s.Failure != tt.failure || s.CancelAcked || !s.EndedBy.Equal(childID) || !s.Canceller.IsZero() {
			t.Errorf("%s: %+v, want it to have ended with the overrun", tt.name, s)
		}
	}
}

// F-02: a parent's own buffer that ran over outlives the ack of the cancel that
// follows.
func TestMachine_R10_F02_F13_ownOverrunIsRaised(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 1}, "p open", "c started", "c yield")
	if do, err := p.Receive(send(t, c, Yield)); do != Interrupt || err != nil {
		t.Fatalf("second yield: %v, %v", do, err)
	}
	cause := p.Cause()
	c.Receive(send(t, p, Cancel))
	send(t, c, Error)
	p.Receive(&Message{Kind: Error, Seq: c.sent, Err: canceled(parentID, childID)})
	if got := p.Leave(nil); got != cause {
		t.Errorf("raised %v, want %v", got, cause)
	}
	if ended, err := p.AtEnd(); !ended || err != cause {
		t.Errorf("the reader is told %v, %v, want %v", ended, err, cause)
	}
	if o, ok := errors.AsType[*fault.Overrun](cause); !ok || !o.Sender.Equal(childID) || !o.Receiver.Equal(parentID) || o.Capacity != 1 || o.Endpoint != "work" {
		t.Errorf("cause %+v, want an overrun by the child", cause)
	}
}

// K-10: who asked, and whose ending it was, are two facts. K-09: no cancel
// without a canceller.
func TestMachine_K09_K10_whoAskedAndWhoEnded(t *testing.T) {
	nobody := identity.ActorID{}
	byChild := canceled(childID, childID)
	for _, tt := range []struct {
		name                 string
		m                    *Machine
		canceller, endedBy   identity.ActorID
		called, acked, ended bool
	}{
		{"nothing yet", newSide(Parent, Buffer{}), nobody, nobody, false, false, false},
		{"result", ended(false, nil, nil), nobody, nobody, false, false, true},
		{"own cancel", ended(true, nil, canceled(parentID, childID)), parentID, parentID, true, true, true},
		{"own cancel, result", ended(true, nil, nil), nobody, nobody, true, false, true},
		{"own actor's cancel C-05", ended(false, nil, canceled(parentID, childID)), parentID, parentID, false, false, true},
		{"child cancels itself C-16", ended(false, nil, byChild), childID, childID, false, false, true},
		{"another's cancel D-06", ended(false, nil, canceled(otherID, childID)), otherID, childID, false, false, true},
		{"another's, and mine D-13", ended(true, nil, canceled(otherID, childID)), otherID, childID, true, false, true},
		{"failure C-20", ended(true, nil, boom(childID)), nobody, childID, true, false, true},
	} {
		s := tt.m.Snapshot()
		if !s.Canceller.Equal(tt.canceller) || !s.EndedBy.Equal(tt.endedBy) {
			t.Errorf("%s: canceller %v, ended by %v, want %v, %v", tt.name, s.Canceller, s.EndedBy, tt.canceller, tt.endedBy)
		}
		if ended := s.Returned || s.Failure != nil; s.CancelCalled != tt.called || s.CancelAcked != tt.acked || ended != tt.ended {
			t.Errorf("%s: called %v, acked %v, ended %v", tt.name, s.CancelCalled, s.CancelAcked, ended)
		}
	}
	for _, by := range []identity.ActorID{parentID, otherID} {
		_, c := pair(t, "p open", "c started")
		c.Interrupt(canceled(by, childID))
		if s := c.Snapshot(); !s.Canceller.Equal(by) || !s.EndedBy.Equal(by) {
			t.Errorf("a child canceled by %v: canceller %v, ended by %v", by, s.Canceller, s.EndedBy)
		}
	}
	p, _ := pair(t, "p open", "c started")
	p.Lose(&fault.LinkLost{})
	if s := p.Snapshot(); !s.Canceller.IsZero() || !s.EndedBy.Equal(childID) {
		t.Errorf("link lost: canceller %v, ended by %v", s.Canceller, s.EndedBy)
	}
}

// E-02, E-10, E-13, E-14: what stands at the end of the stream.
func TestMachine_E02_E10_E13_E14_whatStandsAtTheEnd(t *testing.T) {
	for _, tt := range []struct {
		name   string
		script []string
		ended  bool
		err    bool
	}{
		{"nothing yet", []string{"p open", "c started", "c yield"}, false, false},
		{"stopped E-02", []string{"p open", "c started", "c stop"}, true, false},
		{"result without a stop E-14", []string{"p open", "c started", "c yield", "c return"}, true, false},
		{"stopped, result E-10", []string{"p open", "c started", "c yield", "c stop", "c return"}, true, false},
		{"stopped, error E-13", []string{"p open", "c started", "c stop", "c error"}, true, true},
		{"error", []string{"p open", "c started", "c error"}, true, true},
		{"canceled, not yet ended", []string{"p open", "c started", "p cancel"}, false, false},
		{"canceled, ended", []string{"p open", "c started", "p cancel", "c error"}, true, true},
	} {
		p, _ := pair(t, tt.script...)
		_, failure := p.Ended()
		for range 2 { // E-02: again and again.
			ended, err := p.AtEnd()
			if ended != tt.ended || (err != nil) != tt.err || err != failure && err != nil {
				t.Errorf("%s: ended %v, %v", tt.name, ended, err)
			}
		}
	}
	p, c := pair(t, "p open", "c started", "p cancel")
	if ended, err := c.AtEnd(); !ended || err != c.Cause() { // E-17.
		t.Errorf("a canceled child: ended %v, %v, want the cancel", ended, err)
	}
	p.Interrupt(errMine)
	for _, msg := range []*Message{{Kind: Grant}, {Kind: Error, Seq: 3, Err: boom(childID)}, {Kind: Yield, Seq: 2}, {Kind: Yield, Seq: 3}} { // R7, in every state from here on.
		if ended, err := p.AtEnd(); !ended || err != errMine {
			t.Errorf("an interrupted parent, %v: ended %v, %v, want the cause", p.State(), ended, err)
		}
		if _, err := p.Receive(msg); err != nil {
			t.Fatal(err)
		}
	}
	if ended, err := p.AtEnd(); !ended || err != errMine || p.State() != Done {
		t.Errorf("an interrupted parent, %v: ended %v, %v, want the cause", p.State(), ended, err)
	}
}

// K-07: a snapshot is a value that says what the machine knows, also of the
// buffer.
func TestMachine_K07_snapshotCounts(t *testing.T) {
	p, c := buffered(t, Buffer{Size: 2, Overrun: OverrunDrops}, "p open", "c started", "c yield", "c yield", "c yield")
	p.Took(1)
	s := p.Snapshot()
	if s.Unread != 1 || s.Missed != 1 || s.Side != Parent || s.State != Running || s.Endpoint != "work" || !s.Me.Equal(parentID) {
		t.Errorf("got %+v, want 1 unread and 1 missed", s)
	}
	p.Receive(send(t, c, Return))
	if now := p.Snapshot(); s.Returned || !now.Returned || now.Failure != nil {
		t.Errorf("got %+v, then %+v", s, now)
	}
}
