package machines

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/transport"
)

// A tappedBus gives the subject of each message to onPublish, and sends nothing.
type tappedBus struct {
	transport.Bus
	onPublish func(subject string)
}

func (b tappedBus) Publish(subject, _ string, _ []byte) error {
	b.onPublish(subject)
	return nil
}

func (s *server) remove(m enroll.Machine) {
	s.w.Helper()
	if removed, err := s.Remove(s.w.Context(), m.ID(), enroll.Removal{By: "alice"}); err != nil || removed.Unsettled != "" {
		s.w.Fatalf("the removal says %+v, %v", removed, err)
	}
}

func TestRemove_refusesAnUnknownID(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.add("kept")
	s := w.server()
	if _, err := s.Remove(t.Context(), "unknown", enroll.Removal{}); !errors.Is(err, enroll.ErrNoMachine) {
		t.Errorf("the removal ends with %v", err)
	}
	s.wantList("kept absent own")
}

func TestRemove_writesNothingWhenItIsRepeated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	m, s := w.add("stolen"), w.server()
	s.connect("stolen", m.Hash, serving(m.Hash, "p"))
	s.round()
	s.remove(m)
	before := w.notes[noteID(&m)]
	s.remove(m)
	w.server().round() // Each start of a server settles all removals again.
	if after := w.notes[noteID(&m)]; after.Data != nil || after.Revision != before.Revision {
		t.Errorf("the record %+v becomes %+v", before, after)
	}
}

func TestRemove_M3_resetsDirectConnectionsAtOnceAndTwiceMore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, began := newWorld(t), time.Now()
		other := w.server().connect("other", "", enroll.Description{})
		var times []time.Duration
		w.bus = tappedBus{w.bus, func(subject string) {
			if strings.Contains(subject, other.String()) {
				times = append(times, time.Since(began))
			}
		}}
		m, s := w.add("stolen"), w.server()
		s.connect("stolen", m.Hash, serving(m.Hash, "p"))
		s.remove(m)
		for range 30 {
			time.Sleep(interval)
			s.round()
		}
		if want := []time.Duration{0, resetInterval, 2 * resetInterval}; !slices.Equal(times, want) {
			t.Errorf("another node gets resets after %v, want %v", times, want)
		}
	})
}
