package chunks

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
)

// from returns the source of that number, on one of three nodes.
func from(n int) Source {
	return Source{Node: identity.UUID{byte(n % 3)}, Context: identity.UUID{1, byte(n)}, Side: actorcontext.Side(n % 2)}
}

// begin gives memory to every value for which there is room, and returns the answers.
func begin(a *Arrivals) (answers []actorcontext.Message) {
	for p, ok := a.Next(); ok; p, ok = a.Next() {
		if answer, ok := a.Begin(p, make([]byte, 0, p.Size())); ok {
			answers = append(answers, answer)
		}
	}
	return answers
}

// isEmpty checks that nothing is left.
func isEmpty(t *testing.T, a *Arrivals) {
	t.Helper()
	none := load{}
	if a.small.taking != none || a.large.taking != none || len(a.peers)+a.waiting+len(a.small.turns)+len(a.large.turns) != 0 {
		t.Errorf("something is left: %+v", a)
	}
}

// Any of very many waiting values can be withdrawn, and the others keep their order. If a withdrawal
// searched the queue, this would take minutes.
func TestArrivals_withdrawnFromALongQueue(t *testing.T) {
	const values, kept = 200_000, 1000 // Each thousandth is kept.
	a := NewArrivals(small)
	source := func(n int) Source { return Source{Context: identity.UUID{byte(n), byte(n >> 8), byte(n >> 16)}} }
	for n := range values {
		if refused, err := a.Announce(source(n), 1, 1); refused || err != nil {
			t.Fatal(refused, err)
		}
	}
	for n := range values {
		if n%kept != 0 {
			a.Withdraw(source(n), 1)
		}
	}
	for n := 0; n < values; n += kept {
		p, ok := a.Next()
		if !ok || p.from != source(n) {
			t.Fatalf("value %d is not next", n)
		}
		a.Begin(p, make([]byte, 0, 1))
		a.Withdraw(p.from, 1)
	}
	isEmpty(t, a)
}

// Whatever the order in which many senders take turns, every value arrives as it was, in bounded
// memory, and with few parts under way.
func TestArrivals_everythingArrives(t *testing.T) {
	const limit = 3 << 20
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 1))
		a := NewArrivals(limit)
		sending := make(map[Source]*Sending)
		tell := func(answers ...actorcontext.Message) {
			for _, m := range answers {
				var of Source
				for s := range sending {
					if s.Context == m.Context && s.Side == m.From.Peer() {
						of = s
					}
				}
				var err error
				switch m.Kind {
				case actorcontext.Take:
					err = sending[of].Take(m.Size)
				case actorcontext.Got:
					err = sending[of].Got()
				default:
					err = fmt.Errorf("got %v", m.Kind)
				}
				if err != nil || m.Seq != sending[of].Number() {
					t.Fatalf("%+v: %v", m, err)
				}
			}
		}
		for n := range 20 {
			size := 1 + r.IntN(limit)
			value := bytes.Repeat([]byte{byte(n), byte(seed), 3}, size/3+1)[:size]
			sending[from(n)] = Send(uint64(n), value)
			if refused, err := a.Announce(from(n), uint64(n), uint64(len(value))); refused || err != nil {
				t.Fatal(refused, err)
			}
		}
		tell(begin(a)...)
		for len(sending) > 0 {
			moved := false
			for of, s := range sending {
				underWay := 0
				for part := s.Next(Size); len(part) > 0; part = s.Next(1 + r.IntN(Size)) {
					s.Sent(part)
					underWay += len(part)
					answer, known, err := a.Part(of, s.Number(), part)
					if !known || err != nil {
						t.Fatal(known, err)
					}
					moved = true
					if answer.Kind != 0 {
						tell(answer)
					}
					if r.IntN(4) == 0 {
						break // Others are served.
					}
				}
				if of := a.large.taking; of.bytes > 2*limit || of.values > maxAtOnce {
					t.Fatalf("%d bytes are on their way, of %d large values", of.bytes, of.values)
				}
				for _, p := range a.peers {
					if of := p.small.taking; of.bytes > 2*small || of.values > maxAtOnce {
						t.Fatalf("%d bytes are on their way from one peer, of %d small values", of.bytes, of.values)
					}
				}
				if !s.IsThere() {
					continue
				}
				got, ok := a.Claim(of)
				if !ok || !bytes.Equal(got, s.value) || cap(got) != len(got) {
					t.Fatalf("%v: %v, %d bytes of %d", of, ok, len(got), len(s.value))
				}
				delete(sending, of)
				tell(begin(a)...)
			}
			if !moved && len(sending) > 0 {
				t.Fatalf("%d values wait for ever", len(sending))
			}
		}
		isEmpty(t, a)
	}
}

// A value that nobody needs any more, at whatever point, leaves its room to others.
func TestArrivals_roomComesBack(t *testing.T) {
	const size = 2 << 20
	announce := func(a *Arrivals, n int) {
		if refused, err := a.Announce(from(n), uint64(n), size); refused || err != nil {
			t.Fatal(refused, err)
		}
	}
	all := func(a *Arrivals) { // Until all of value 1 is there.
		for left := size; left > 0; left -= Size {
			if _, known, err := a.Part(from(1), 1, make([]byte, min(left, Size))); !known || err != nil {
				t.Fatal(known, err)
			}
		}
	}
	for name, end := range map[string]func(a *Arrivals){
		"withdrawn":  func(a *Arrivals) { a.Withdraw(from(1), 1) },
		"replaced":   func(a *Arrivals) { announce(a, 1); a.Withdraw(from(1), 1) },
		"lost":       func(a *Arrivals) { a.Lose(from(1).Node) },
		"there":      all,
		"claimed":    func(a *Arrivals) { all(a); a.Claim(from(1)) },
		"there lost": func(a *Arrivals) { all(a); a.Lose(from(1).Node) },
	} {
		a := NewArrivals(size)
		announce(a, 1)
		announce(a, 2)
		if got := begin(a); len(got) != 2 {
			t.Fatalf("%d may begin, want 2", len(got))
		}
		announce(a, 3)
		if got := begin(a); len(got) != 0 {
			t.Fatalf("%s: there was room for a third", name)
		}
		end(a)
		if len(begin(a)) != 1 {
			t.Errorf("%s: the third does not begin", name)
		}
	}
}

// While memory is made for a value, it may be withdrawn.
func TestArrivals_withdrawnBeforeItBegins(t *testing.T) {
	a := NewArrivals(10)
	if _, err := a.Announce(from(1), 1, 10); err != nil {
		t.Fatal(err)
	}
	p, ok := a.Next()
	a.Withdraw(from(1), 1)
	if _, begins := a.Begin(p, make([]byte, 0, 10)); !ok || begins {
		t.Error(ok, begins)
	}
	isEmpty(t, a)
}

// What a peer says is checked: nothing makes the node hold more than was agreed, and nothing panics.
func TestArrivals_checkWhatPeersSay(t *testing.T) {
	a := NewArrivals(1 << 20)
	if refused, err := a.Announce(from(1), 1, 1<<20+1); !refused || err != nil {
		t.Errorf("a value over the limit: %v, %v", refused, err)
	}
	if refused, _ := a.Announce(from(1), 1, 1<<64-1); !refused {
		t.Error("a value of 2^64 bytes was accepted")
	}
	if _, err := a.Announce(from(1), 1, 0); err == nil {
		t.Error("a value of no bytes was accepted")
	}
	if _, known, err := a.Part(from(1), 1, []byte("x")); known || err != nil {
		t.Errorf("a part that nobody announced: %v, %v", known, err)
	}
	if _, ok := a.Claim(from(1)); ok {
		t.Error("a value that nobody sent was claimed")
	}
	_, _ = a.Announce(from(1), 1, 1<<20)
	if _, _, err := a.Part(from(1), 1, []byte("x")); err == nil {
		t.Error("a part that was not asked for was accepted")
	}
	begin(a)
	for name, part := range map[string][]byte{"no bytes": nil, "more than was asked for": make([]byte, Window+1)} {
		if _, _, err := a.Part(from(1), 1, part); err == nil {
			t.Errorf("a part with %s was accepted", name)
		}
	}
	if _, known, err := a.Part(from(1), 2, []byte("x")); known || err != nil {
		t.Errorf("a part of an earlier value: %v, %v", known, err)
	}
	if _, ok := a.Claim(from(1)); ok {
		t.Error("half a value was claimed")
	}
}

// A sender is as careful.
func TestSending_checksWhatThePeerSays(t *testing.T) {
	value := make([]byte, 100)
	s := Send(1, value)
	if s.Take(101) == nil || s.Take(0) == nil || s.Got() == nil {
		t.Error("nonsense was accepted")
	}
	if err := s.Take(50); err != nil || len(s.Next(80)) != 50 || s.Take(50) == nil {
		t.Errorf("%v, next is a part of %d bytes", err, len(s.Next(80)))
	}
	if !s.Is(value) || s.Is(make([]byte, 100)) || s.Is(nil) {
		t.Error("the value is taken for another")
	}
	if _, refused := s.Refused(); refused {
		t.Error("refused by nobody")
	}
	s.Refuse(7)
	if limit, refused := s.Refused(); limit != 7 || !refused {
		t.Errorf("refused over %d: %v", limit, refused)
	}
}

// An announcement that comes late, after that of the next value, changes nothing.
func TestArrivals_olderOnesAreIgnored(t *testing.T) {
	a := NewArrivals(10)
	for _, number := range []uint64{2, 1} {
		if refused, err := a.Announce(from(1), number, 10); refused || err != nil {
			t.Fatal(refused, err)
		}
		begin(a)
	}
	if answer, known, err := a.Part(from(1), 2, make([]byte, 10)); answer.Kind != actorcontext.Got || !known || err != nil {
		t.Errorf("the newer value: %v, %v, %v", answer.Kind, known, err)
	}
}

// However often a node announces another value, there is memory for few at a time.
func TestArrivals_memoryIsMadeForFew(t *testing.T) {
	a, reservations := NewArrivals(10), []Reservation(nil)
	for number := range uint64(100) {
		if refused, err := a.Announce(from(1), number, 10); refused || err != nil {
			t.Fatal(refused, err)
		}
		if p, ok := a.Next(); ok {
			reservations = append(reservations, p)
		}
	}
	if len(reservations) != 2 {
		t.Errorf("memory was made for %d values, want 2", len(reservations))
	}
	for _, p := range reservations {
		a.Begin(p, make([]byte, 0, 10))
	}
	if len(begin(a)) != 1 {
		t.Error("the last value does not begin")
	}
}

// A broken peer cannot have a node remember any number of values.
func TestArrivals_announcedWithoutEnd(t *testing.T) {
	a := NewArrivals(100)
	for i := range maxWaiting {
		if _, err := a.Announce(Source{Context: identity.UUID{byte(i), byte(i >> 8), byte(i >> 16)}}, 1, 1); err != nil {
			t.Fatal(i, err)
		}
	}
	if _, err := a.Announce(Source{Context: identity.UUID{3: 1}}, 1, 1); err == nil {
		t.Error("one value more was remembered")
	}
}

// H-02: however many values come at once, few bytes are under way.
func TestArrivals_H02_fewBytesAreUnderWay(t *testing.T) {
	a := NewArrivals(1 << 20)
	for n := range 2 * maxAtOnce {
		if _, err := a.Announce(from(n), 1, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
	begin(a)
	for range 1000 { // Each sender sends all that it may, in turn.
		underWay := 0
		for n := range 2 * maxAtOnce {
			if v := a.find(from(n)); v != nil && v.state == taken {
				underWay += v.asked - len(v.value)
				if _, _, err := a.Part(from(n), 1, make([]byte, min(Size, v.asked-len(v.value)))); err != nil {
					t.Fatal(err)
				}
			}
		}
		if underWay > 3*maxUnderWay { // Those that came first were alone for a moment.
			t.Fatalf("%d bytes are under way", underWay)
		}
		begin(a)
	}
	if a.waiting+a.small.taking.values != 0 {
		t.Errorf("%d values wait, %d have not arrived", a.waiting, a.small.taking.values)
	}
}

// A peer that sends nothing of what it has announced holds up neither small nor large values of others.
func TestArrivals_slowPeerHoldsUpNobody(t *testing.T) {
	a := NewArrivals(64 << 20)
	announce := func(peer, n byte, size uint64) {
		t.Helper()
		if refused, err := a.Announce(Source{Node: identity.UUID{peer}, Context: identity.UUID{n}}, 1, size); refused || err != nil {
			t.Fatal(refused, err)
		}
	}
	for n := range byte(2 * maxAtOnce) {
		announce(1, n, 5<<20)
		announce(1, 100+n, 65<<10)
	}
	if got := len(begin(a)); got != maxAtOnce/2+maxAtOnce {
		t.Errorf("%d values of the slow peer begin", got)
	}
	for _, size := range []uint64{65 << 10, small, small + 1, 64 << 20} {
		announce(2, 1, size)
		if len(begin(a)) != 1 {
			t.Errorf("a value of %d bytes waits for those of another peer", size)
		}
		a.Lose(identity.UUID{2})
	}
	a.Lose(identity.UUID{1})
	isEmpty(t, a)
}

// However many values one peer has announced, others wait for one of them at most.
func TestArrivals_peersTakeTurns(t *testing.T) {
	const size = 2 << 20
	a := NewArrivals(size) // There is room for two, of different peers.
	for _, peer := range []byte{1, 1, 1, 2, 2, 2, 3} {
		if _, err := a.Announce(Source{Node: identity.UUID{peer}, Context: identity.New()}, 1, size); err != nil {
			t.Fatal(err)
		}
	}
	var order []byte
	var taken []Reservation
	for range 7 {
		for p, ok := a.Next(); ok; p, ok = a.Next() {
			order, taken = append(order, p.Node()[0]), append(taken, p)
			a.Begin(p, make([]byte, 0, size))
		}
		a.Withdraw(taken[0].from, 1)
		taken = taken[1:]
	}
	if want := []byte{1, 2, 3, 1, 2, 1, 2}; !bytes.Equal(order, want) {
		t.Errorf("the peers got their turns in the order %v, want %v", order, want)
	}
	isEmpty(t, a)
}
