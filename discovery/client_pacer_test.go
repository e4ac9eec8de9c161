package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// offerOf returns an offer with the longest stride and the registrars of those numbers.
func offerOf(registrars ...byte) *offer {
	o := &offer{Stride: maxStride}
	for _, n := range registrars {
		o.Registrars = append(o.Registrars, testUUID('r', n))
	}
	return o
}

func TestPacer_keepsTheTimesThatItAnnounces(t *testing.T) {
	t.Parallel()
	p := newPacer(someNode.UUID)
	due := make(map[identity.UUID]int)
	const beats = 48 // a multiple of every cycle below
	for _, tt := range []struct {
		name         string
		offer        *offer
		mayReconnect bool
		each         int // heartbeats for each registrar, once the change is over
	}{
		{"three registrars", offerOf(1, 2, 3), false, 4},
		{"a fourth joins", offerOf(4, 1, 2, 3), false, 3},
		{"two die", offerOf(2, 4), false, 6},
		{"behind a proxy", offerOf(2, 4), true, 24},
	} {
		p.accept(tt.offer)
		counts := make(map[identity.UUID]int)
		for i := range 2 * beats {
			turns, _ := p.tick(tt.mayReconnect)
			for _, sent := range turns {
				due[sent.registrar] = p.beat + int(sent.next)
				if i >= beats {
					counts[sent.registrar]++
				}
			}
			for _, id := range tt.offer.Registrars {
				if due[id] <= p.beat {
					t.Fatalf("%s: %v misses a heartbeat after %d beats", tt.name, id, i)
				}
			}
		}
		for _, id := range tt.offer.Registrars {
			if counts[id] != tt.each {
				t.Errorf("%s: %v gets %d heartbeats, want %d", tt.name, id, counts[id], tt.each)
			}
		}
	}
}

func TestPacer_keepsRegistrarsThatDisagree(t *testing.T) {
	t.Parallel()
	p := newPacer(someNode.UUID)
	p.accept(offerOf(1, 2, 3))
	views := map[byte]*offer{1: offerOf(1, 2, 3), 2: offerOf(1, 2), 3: offerOf(3)}
	for range 100 {
		turns, _ := p.tick(false)
		if len(p.receivers) != 3 {
			t.Fatalf("the registrars are %v, want all three", p.receivers)
		}
		for _, sent := range turns {
			if o := views[sent.registrar[15]]; p.pace(sent.next).Sum != hashRegistrars(o.Registrars) {
				p.accept(o)
			}
		}
	}
}

func TestPacer_sendsToAllOnlyIfEveryRegistrarIsGone(t *testing.T) {
	t.Parallel()
	for gone, want := range map[byte]bool{1: true, 3: false} {
		p := newPacer(someNode.UUID)
		p.accept(offerOf(1, 2, 3))
		for range 100 {
			turns, _ := p.tick(false)
			for _, sent := range turns {
				if sent.registrar[15] <= gone {
					p.refuse()
				}
			}
		}
		if p.isPaced() != want {
			t.Errorf("with %d of 3 registrars gone, isPaced = %t, want %t", gone, !want, want)
		}
	}
}

func TestPacer_stopsForARegistrarThatTakesNoTurns(t *testing.T) {
	t.Parallel()
	p := newPacer(someNode.UUID)
	p.accept(offerOf(1))
	if p.rollCall(testUUID('r', 2), false) {
		t.Error("its roll call is answered by a turn")
	}
	for i := range unpacedBeats + 1 {
		p.accept(offerOf(1))
		if _, isPaced := p.tick(false); isPaced != (i == unpacedBeats) {
			t.Fatalf("after %d beats, isPaced = %t", i, isPaced)
		}
	}
}

func TestNextBeat_alignsOnlyPacedNodesAndDoesNotDrift(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		due, now, want int64
		isPaced        bool
	}{{30, 40, 530, false}, {30, 1200, 1530, false}, {30, 40, 500, true}, {500, 750, 1000, true}} {
		if got := nextBeat(time.UnixMilli(tt.due), time.UnixMilli(tt.now), defaultHeartbeat, tt.isPaced).UnixMilli(); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
