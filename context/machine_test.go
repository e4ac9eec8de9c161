package actorcontext

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

// scripts lead to every state of either side.
var scripts = [][]string{
	{},
	{"p open"},
	{"p call"},
	{"p open", "c started"},
	{"p open", "c started", "c stop"},
	{"p open", "p cancel"},
	{"p call", "p cancel"},
	{"p call", "c return"},
	{"p call", "c error"},
	{"p open", "c started", "c return"},
	{"p open", "p cancel", "c error"},
}

// R1, R4: what the tables do not name is an error that changes nothing and
// says which side broke the protocol.
func TestMachine_R1_R4_illegalMovesChangeNothing(t *testing.T) {
	for _, script := range scripts {
		for k := Kind(0); k <= numKinds; k++ {
			p, c := pair(t, script...)
			for _, m := range []*Machine{p, c} {
				before, side := *m, m.about.Side
				if k > 0 && k < numKinds {
					if _, err := m.MaySend(k); err == nil && (!says[side][k] || sends[m.state][k] == illegal) {
						t.Errorf("%v: %v may send %v", script, side, k)
					}
				}
				if *m != before {
					t.Errorf("%v: asking whether %v may send %v changed it", script, side, k)
				}
				_, err := m.Receive(&Message{Kind: k, Seq: m.got + 1, Err: errMine})
				if _, wrong := errors.AsType[*PeerError](err); err != nil && (!wrong || *m != before) {
					t.Errorf("%v: %v received %v: %v, state %v, want no change from %v", script, side, k, err, m.state, before.state)
				}
				allowed := k > 0 && k < numKinds && says[side.Peer()][k] && receives[before.state][k] != illegal
				allowed = allowed && (!before.closed || k != Yield && k != Stop || before.state == Done)
				if allowed != (err == nil) {
					t.Errorf("%v: %v received %v: error %v, want allowed %v", script, side, k, err, allowed)
				}
			}
		}
	}
}

// R1: a context is opened once; an Open or Call that comes again is dropped in
// every state, and never begins anything (H-21).
func TestMachine_R1_H21_opensOnce(t *testing.T) {
	for _, script := range scripts[1:] {
		p, c := pair(t, script...)
		for _, kind := range []Kind{Open, Call} {
			if _, err := p.MaySend(kind); err == nil {
				t.Errorf("%v: may %v again", script, kind)
			}
		}
		before := *c
		if do, err := c.Receive(&Message{Kind: kindOf(t, strings.TrimPrefix(script[0], "p ")), Credit: 7}); do != Late || err != nil || *c != before {
			t.Errorf("%v: opened again: %v, %v, want it dropped", script, do, err)
		}
	}
}

// R1, B-02: the parent enters with the first value, not before, and once.
func TestMachine_R1_B02_entersWhenStarted(t *testing.T) {
	p, c := pair(t, "p open")
	started := send(t, c, Started)
	if do, err := p.Receive(started); do != Enter || err != nil || p.State() != Running {
		t.Errorf("started: %v, %v, state %v, want it entered", do, err, p.State())
	}
	if do, err := p.Receive(started); do != Late || err != nil {
		t.Errorf("started again: %v, %v, want it dropped", do, err)
	}
	p, _ = pair(t, "p open", "p cancel")
	if do, err := p.Receive(&Message{Kind: Started, Seq: 1}); do != 0 || err != nil || p.State() != Ending {
		t.Errorf("started behind a cancel: %v, %v, state %v, want nothing done", do, err, p.State())
	}
}

// B-05, B-06, B-07: what a task does out of order is its own mistake: a
// Misuse, and nothing is sent.
func TestMachine_B05_B06_B07_outOfOrderIsMisuse(t *testing.T) {
	for _, tt := range []struct {
		script []string
		side   Side
		kind   Kind
		want   string
	}{
		{[]string{"p open"}, Parent, Started, "misuse: parent may not send started while opening"}, // B-05.
		{[]string{"p open", "c started"}, Parent, Started, "misuse: parent may not send started while running"},
		{[]string{"p open", "c started"}, Child, Started, "misuse: child may not send started while running"}, // B-06.
		{[]string{"p open"}, Child, Yield, "misuse: child may not send yield while opening"},                  // B-07.
		{[]string{"p open"}, Child, Return, "misuse: child may not send return while opening"},                // B-09.
		{[]string{"p call"}, Child, Started, "misuse: child may not send started while calling"},
		{[]string{"p call"}, Parent, Yield, "misuse: parent may not send yield while calling"},
		{[]string{"p open"}, Parent, Yield, "misuse: parent may not send yield while opening"},
		{nil, Child, Error, "misuse: child may not send error while idle"},
		{nil, Parent, Cancel, "misuse: parent may not send cancel while idle"},
		{[]string{"p open", "c started"}, Child, Ack, "misuse: child may not send ack while running"},
	} {
		p, c := pair(t, tt.script...)
		_, err := [...]*Machine{p, c}[tt.side].MaySend(tt.kind)
		if !errors.Is(err, fault.ErrMisuse) || err.Error() != tt.want {
			t.Errorf("%v: got %v, want %s", tt.script, err, tt.want)
		}
	}
}

// R2, E-29, H-19: repetitions are dropped, gaps are errors.
func TestMachine_R2_E29_H19_ordersMessages(t *testing.T) {
	p, _ := pair(t, "p open", "c started", "c yield")
	if do, err := p.Receive(&Message{Kind: Yield, Seq: 2}); do != Late || err != nil {
		t.Errorf("repeated yield: %v, %v, want it dropped", do, err)
	}
	for _, kind := range []Kind{Yield, Stop, Return} {
		if _, err := p.Receive(&Message{Kind: kind, Seq: 4}); err == nil || !strings.Contains(err.Error(), "3 to 3 are missing") {
			t.Errorf("%v behind a gap: error %v", kind, err)
		}
	}
	if do, err := p.Receive(&Message{Kind: Yield, Seq: 3}); do != Deliver || err != nil {
		t.Errorf("next yield after the gap: %v, %v, want it delivered", do, err)
	}
}

// R3, E-03, E-05: after Stop nothing more is sent, and nothing more is
// accepted; the other direction goes on.
func TestMachine_R3_E03_E05_stopEndsOneDirection(t *testing.T) {
	p, c := pair(t, "p open", "c started")
	if do, err := c.Receive(send(t, p, Stop)); do != EndStream || err != nil || !p.Stopped() || c.Stopped() {
		t.Errorf("stop: %v, %v, want only the end of the stream", do, err)
	}
	for _, kind := range []Kind{Yield, Stop} {
		if _, err := p.MaySend(kind); !errors.Is(err, fault.ErrClosed) {
			t.Errorf("%v after stop: %v, want ErrClosed", kind, err)
		}
		if _, err := c.Receive(&Message{Kind: kind, Seq: 2}); err == nil {
			t.Errorf("a %v after the peer's stop was accepted", kind)
		}
	}
	if ended, err := c.AtEnd(); !ended || err != nil {
		t.Errorf("the child's reader: ended %v, %v, want the graceful end", ended, err)
	}
	if ended, _ := p.AtEnd(); ended {
		t.Error("the parent's reader is at the end, but only the parent stopped")
	}
	if do, err := p.Receive(send(t, c, Yield)); do != Deliver || err != nil {
		t.Errorf("the other direction: %v, %v", do, err)
	}
}

// E-04: when both stop, the second Stop is the end of the other direction and
// no mistake; E-06: afterwards sending fails the same way every time.
func TestMachine_R3_E04_E06_bothStop(t *testing.T) {
	p, c := pair(t, "p open", "c started")
	mine, theirs := send(t, p, Stop), send(t, c, Stop)
	for m, msg := range map[*Machine]*Message{p: theirs, c: mine} {
		if do, err := m.Receive(msg); do != EndStream || err != nil || m.State() != Running {
			t.Errorf("%v: %v, %v, state %v", m.about.Side, do, err, m.State())
		}
		for range 2 {
			if _, err := m.MaySend(Yield); !errors.Is(err, fault.ErrClosed) {
				t.Errorf("%v: sending after both stopped: %v", m.about.Side, err)
			}
			if ended, err := m.AtEnd(); !ended || err != nil {
				t.Errorf("%v: reading after both stopped: %v, %v", m.about.Side, ended, err)
			}
		}
	}
	if do, err := p.Receive(send(t, c, Return)); do != Finish || err != nil {
		t.Errorf("the result: %v, %v", do, err)
	}
}

// E-06: after the end of the context sending is over, as its outcome says.
func TestMachine_R4_E06_sendingAfterTheEnd(t *testing.T) {
	p, c := pair(t, "p open", "c started", "c return")
	for _, m := range []*Machine{p, c} {
		if _, err := m.MaySend(Yield); !errors.Is(err, fault.ErrClosed) {
			t.Errorf("%v after a result: %v, want ErrClosed", m.about.Side, err)
		}
	}
	p, _ = pair(t, "p open", "c started", "c error")
	_, failure := p.Ended()
	if _, err := p.MaySend(Yield); err == nil || err != failure {
		t.Errorf("after a failure: %v, want %v", err, failure)
	}
	_, c = pair(t, "p open", "c started", "p cancel")
	if _, err := c.MaySend(Yield); err == nil || err != c.Cause() {
		t.Errorf("after a cancel: %v, want %v", err, c.Cause())
	}
	p, _ = pair(t, "p open", "c started", "p cancel")
	if _, err := p.MaySend(Yield); !errors.Is(err, fault.ErrClosed) {
		t.Errorf("after an own cancel: %v, want ErrClosed", err)
	}
}

func TestMachine_streamAllocatesNothing(t *testing.T) {
	for _, policy := range []OverrunPolicy{OverrunDrops, OverrunBlocks} {
		p, c := buffered(t, Buffer{Size: 4, Overrun: policy}, "p open", "c started")
		msg := Message{Kind: Yield}
		grant := Message{Kind: Grant}
		total := uint64(0)
		if n := testing.AllocsPerRun(100, func() {
			msg.Seq, _ = c.MaySend(Yield)
			c.Sent(Yield)
			if do, err := p.Receive(&msg); do != Deliver || err != nil {
				t.Fatal(do, err)
			}
			if total++; p.Took(total) == SendGrant {
				grant.Seq, _ = p.MaySend(Grant)
				c.Receive(&grant)
			}
		}); n != 0 {
			t.Errorf("%v: %v allocations per message, want 0", policy, n)
		}
	}
}

func TestNames_areDistinct(t *testing.T) {
	seen := map[string]bool{}
	unique := func(v fmt.Stringer) {
		if name := v.String(); name == "" || seen[name] {
			t.Errorf("%T has no name of its own: %q", v, name)
		} else {
			seen[name] = true
		}
	}
	for k := range numKinds + 1 {
		if k > 0 {
			unique(k)
		}
	}
	for s := range numStates {
		unique(s)
	}
	for do := Drop; do <= Late; do <<= 1 {
		unique(do)
	}
	for p := range numPolicies + 1 {
		if p < numPolicies && (Buffer{Overrun: p}).WithDefaults().Size != 64 {
			t.Errorf("%v: default size %d", p, Buffer{Overrun: p}.WithDefaults().Size)
		}
		unique(p)
	}
	for e := range numEvents {
		unique(e)
	}
	if got := (Drop | Deliver).String(); got != "drop deliver" || Do(0).String() != "nothing" {
		t.Errorf("what is to be done: %q and %q", got, Do(0))
	}
	for _, b := range []Buffer{{Size: -1}, {Overrun: numPolicies}} {
		if b.IsValid() {
			t.Errorf("%+v is valid", b)
		}
	}
}
