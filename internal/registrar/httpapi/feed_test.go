package httpapi

import (
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// newTestFeed returns a feed of a registrar that has seen so many events. Only
// the test fills it.
func newTestFeed(t *testing.T, events uint64) *feed {
	t.Helper()
	bus := transport.NewMemory().Attach()
	t.Cleanup(func() { _ = bus.Close() })
	r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Bus: bus})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close(t.Context()) })
	return newFeed(&fake{Registrar: r, status: discovery.Status{ID: identity.New(), Events: events}})
}

func TestFeed_tellsWhatFollowsAnIndex(t *testing.T) {
	f := newTestFeed(t, 10)
	changed := f.Since(10, maxBatch).Changed
	for n := range uint64(3) {
		f.take(discovery.Event{Index: 11 + n})
	}
	select {
	case <-changed:
	default:
		t.Error("nobody was woken")
	}
	for _, known := range []uint64{10, 12, 13} { // Those of before the feed began come again.
		f.take(discovery.Event{Index: known})
	}
	for at, want := range map[uint64]struct {
		first  uint64
		n      int
		missed bool
	}{
		9: {missed: true}, 10: {first: 11, n: 3}, 12: {first: 13, n: 1}, 13: {}, 14: {missed: true},
	} {
		news := f.Since(at, maxBatch)
		if len(news.Entries) != want.n || news.Missed != want.missed || want.n > 0 && news.Entries[0].Value.Index != want.first {
			t.Errorf("since %d: %+v, want %+v", at, news, want)
		}
	}
}

func TestFeed_keepsTheLast4096(t *testing.T) {
	f := newTestFeed(t, 0)
	for n := range uint64(feedSize + 100) {
		f.take(discovery.Event{Index: n + 1})
	}
	if news := f.Since(99, maxBatch); !news.Missed {
		t.Error("it has what it cannot have")
	}
	seen := uint64(100)
	for news := f.Since(seen, maxBatch); len(news.Entries) > 0; news = f.Since(seen, maxBatch) {
		for _, e := range news.Entries {
			if seen++; e.N != seen {
				t.Fatalf("event %d follows %d", e.N, seen-1)
			}
		}
	}
	if seen != feedSize+100 {
		t.Errorf("ends with event %d", seen)
	}
}

func TestFeed_isHonestAboutGaps(t *testing.T) {
	f := newTestFeed(t, 0)
	f.take(discovery.Event{Index: 1})
	f.registrar.(*fake).status.Events = 7
	f.take(discovery.Event{Type: discovery.EventReset, Index: 2}) // 2 to 7 were missed.
	if !f.Since(1, maxBatch).Missed || f.Since(7, maxBatch).Missed || f.now().n != 7 {
		t.Errorf("after a reset: %+v, now %v", f.Since(1, maxBatch), f.now())
	}
	f.take(discovery.Event{Index: 8})
	f.take(discovery.Event{Index: 11})
	if !f.Since(8, maxBatch).Missed || len(f.Since(10, maxBatch).Entries) != 1 {
		t.Error("after a gap: what was missed is not said")
	}
}

func TestIndex_ofAnotherRunIsNotHere(t *testing.T) {
	f := newTestFeed(t, 5)
	for text, want := range map[string]bool{
		f.now().String(): true, f.epoch + "-0": true, f.epoch + "-6": false, "00000000-5": false,
		"": false, "-": false, f.epoch: false, f.epoch + "-": false, f.epoch + "--1": false, f.epoch + "-99999999999999999999": false, "x": false,
	} {
		if got := f.has(parseIndex(text)); got != want {
			t.Errorf("%q is here: %v, want %v", text, got, want)
		}
	}
}

func FuzzParseIndex(f *testing.F) {
	f.Add("1f2e3d4c-42")
	f.Add("-")
	f.Fuzz(func(t *testing.T, text string) {
		if i := parseIndex(text); i.epoch != "" && parseIndex(i.String()) != i {
			t.Errorf("%q is %+v, which is not itself again", text, i)
		}
	})
}
