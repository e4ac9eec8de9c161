package transport

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// recordedConn returns a connection whose kernel takes everything, and the list of its system calls.
func recordedConn() (*directConn, *[][]byte) {
	var calls [][]byte
	s := &socket{isBuffered: true, writeNow: func(data []byte) int {
		calls = append(calls, slices.Clone(data))
		return len(data)
	}}
	return &directConn{tcp: s, stream: s}, &calls
}

func TestDirectConn_messagesInARowShareSystemCalls(t *testing.T) {
	t.Parallel()
	c, calls := recordedConn()
	var want []byte
	for i := range 20 {
		data, send := bytes.Repeat([]byte{byte(i)}, batchSize), c.sendLater
		if i == 19 {
			send = c.send
		}
		if err := send(byte(Data), data); err != nil {
			t.Fatal(err)
		}
		want = append(want, directMessage(byte(Data), data)...)
	}
	if got := slices.Concat(*calls...); len(*calls) != 3 || !bytes.Equal(got, want) {
		t.Errorf("%d system calls have written %d bytes, want 3 for %d", len(*calls), len(got), len(want))
	}
}

// The batch that was to follow may be dropped, or that of another peer may come first.
func TestPort_sendsHeldMessagesIfNoneFollows(t *testing.T) {
	t.Parallel()
	bus := NewMemory().Attach()
	defer bus.Close()
	p, err := Listen(bus, "", identity.New(), deaf{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, hasOther := range []bool{false, true} {
		c, calls := recordedConn()
		if err := c.sendLater(byte(Data), []byte("held")); err != nil || len(*calls) != 0 {
			t.Fatalf("sendLater has made %d system calls: %v", len(*calls), err)
		}
		p.holding = c
		if hasOther {
			p.table.put(&p.table.peerForSend(time.Now, identity.New()).lanes[Data], []byte("other"), nil, batchSize)
		}
		p.publish(time.Now())
		if len(*calls) != 1 {
			t.Errorf("%d system calls; another peer has a message: %t", len(*calls), hasOther)
		}
	}
}

func TestPort_holdsAFullBatchOnlyIfAnotherIsReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bus := NewMemory().Attach()
		defer bus.Close()
		p, err := Listen(bus, "", identity.New(), deaf{})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		synctest.Wait() // The writer sleeps.
		p.mu.Lock()
		defer p.mu.Unlock()
		c, calls := recordedConn()
		to := p.table.peerForSend(time.Now, identity.New())
		to.direct.conn = c
		defer func() { to.direct.conn = nil }()
		widen(time.Now(), p.table, &to.lanes[Data])
		for range 2 {
			p.table.put(&to.lanes[Data], make([]byte, batchSize*3/4), nil, batchSize)
		}
		for want := range 2 {
			if !p.publish(time.Now()) || len(*calls) != want {
				t.Errorf("%d system calls after batch %d, want %d", len(*calls), want+1, want)
			}
		}
	})
}

// deaf is a receiver that ignores everything.
type deaf struct{}

func (deaf) Receive(identity.UUID, Class, []byte) {}
func (deaf) Unreachable(identity.UUID)            {}
func (deaf) Lost(identity.UUID, error)            {}
