package outcomes

import (
	"context"
	"maps"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func ended(actor, machine, state string) *journal.Run {
	return &journal.Run{Actor: identity.ActorID{Name: actor, Node: identity.NodeID{Name: machine}}, Endpoint: "f", State: state}
}

func TestMeter_countsByFunctionAndMachine(t *testing.T) {
	t.Parallel()
	m := NewMeter()
	m.Count(ended("entity:room:1", "a", journal.RunOK))
	m.Count(ended("entity:room:2", "a", journal.RunLost))
	m.Count(ended("p\xfe", "", journal.RunDeadline))
	m.Count(ended("p\xff", "", journal.RunDeadline))
	want := map[Key]Counts{{Function{"entity:room", "f"}, "a"}: {0: 1, 3: 1}, {Function{"p?", "f"}, ""}: {2: 2}}
	if got := m.Counts(); !maps.Equal(got, want) {
		t.Errorf("the counts are %v, want %v", got, want)
	}
}

func TestMeter_boundsItsRowsAndFreesThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, total := NewMeter(), uint64(0)
		for i := range 2 * maxRows {
			m.Count(ended(strconv.Itoa(i), "pod-"+strconv.Itoa(i), journal.RunOK))
		}
		for _, counts := range m.Counts() {
			total += counts[0]
		}
		if rows := len(m.Counts()); rows != maxRows+1 || total != 2*maxRows {
			t.Errorf("%d rows have %d runs, want %d and %d", rows, total, maxRows+1, 2*maxRows)
		}
		time.Sleep(crowdedAge + time.Minute)
		m.Count(ended("p", "new", journal.RunOK))
		time.Sleep(24 * time.Hour)
		if got := m.Counts(); len(got) != 1 || got[Key{Function{"p", "f"}, "new"}][0] != 1 {
			t.Errorf("there are %d rows, want only that of the new pod", len(got))
		}
		time.Sleep(idleAge)
		if got := m.Counts(); len(got) != 0 {
			t.Errorf("idle rows stay: %v", got)
		}
	})
}

func TestMeter_dropsRemovedMachinesAfterAScrape(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter()
		for _, machine := range []string{"", "kept", "removed", "spot"} {
			m.Count(ended("p", machine, journal.RunLost))
		}
		m.Expire(map[string]bool{"spot": true, "kept": true}) // A new machine has taken the second name.
		for _, want := range []int{4, 3, 3, 2} {
			m.Retain(map[string]bool{"kept": true})
			if got := m.Counts(); len(got) != want {
				t.Errorf("the counts are %v, want %d rows", got, want)
			}
			time.Sleep(goneAge / 2)
		}
	})
}

// A oneNote is a store with one entry.
type oneNote struct {
	entry  *store.Entry
	writes int
}

func (s *oneNote) Get(context.Context, []identity.UUID, bool) ([]*store.Entry, error) {
	return []*store.Entry{s.entry}, nil
}

func (s *oneNote) Write(_ context.Context, entries []*store.Entry) error {
	s.entry = store.Merge(s.entry, entries[0])
	s.writes++
	return nil
}

// In a script, a letter is the first of a state, and s is the failure of a scheduled run. Two registrars take turns in
// counting. At a space, both stop for a day.
func TestFailing_needsThreeFailuresInARow(t *testing.T) {
	t.Parallel()
	states := map[rune]string{'o': "ok", 'e': "error", 'd': "deadline", 'l': "lost", 'c': "canceled", 's': "error"}
	for script, want := range map[string]int{
		"ee": 0, "edl": 1, "oeee": 1, "eeeo": 0, "eeoee": 0, "ecce": 0, "ececec": 1, "sss": 0,
		"e e e ": 1, "e e e o": 0, "e e o e": 0, "eee  ": 0, "eee  e": 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, meters := new(oneNote), [2]*Meter{NewMeter(), NewMeter()}
			share := func() {
				for i := range 4 {
					meters[i%2].share(t.Context(), s)
				}
			}
			for i, step := range script {
				time.Sleep(time.Millisecond)
				if step == ' ' {
					meters[0].Flush(t.Context(), s)
					meters[1].Flush(t.Context(), s)
					time.Sleep(24 * time.Hour)
					meters = [2]*Meter{NewMeter(), NewMeter()}
					continue
				}
				run := ended("p", "a", states[step])
				if step == 's' {
					run.Schedule = "nightly"
				}
				meters[i%2].Count(run)
			}
			share()
			if got, err := Failing(t.Context(), s); len(got) != want || err != nil {
				t.Errorf("%q: Failing = %v, %v; want %d", script, got, err, want)
			}
			writes := s.writes
			share()
			if s.writes != writes {
				t.Errorf("%q: the registrars keep writing", script)
			}
		})
	}
}

func TestShare_successesCauseNoWrite(t *testing.T) {
	t.Parallel()
	s, m := new(oneNote), NewMeter()
	m.Count(ended("p", "a", journal.RunOK))
	m.Flush(t.Context(), s)
	if s.writes != 0 {
		t.Errorf("%d writes, want none", s.writes)
	}
}

// Whatever the note has, three new failures are reported.
func FuzzNote(f *testing.F) {
	f.Add([]byte("damaged"))
	f.Add(queue.Marshal([]streak{{Function: Function{"p", "f"}, Success: 1 << 62}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, m := &oneNote{entry: &store.Entry{Note: &store.Note{ID: noteID, Data: data}}}, NewMeter()
		for range failingAfter {
			m.Count(ended("p", "a", journal.RunFailed))
		}
		m.Flush(t.Context(), s)
		if got, err := Failing(t.Context(), s); len(got) == 0 {
			t.Errorf("no function fails: %v", err)
		}
	})
}

func TestMeter_ignoresOpenRuns(t *testing.T) {
	t.Parallel()
	m := NewMeter()
	m.Count(ended("p", "a", journal.RunRunning))
	if got := m.Counts(); len(got) > 0 {
		t.Errorf("the counts are %v, want none", got)
	}
}

func TestMeter_keepsCountingKnownMachinesWhenFull(t *testing.T) {
	t.Parallel()
	m := NewMeter()
	for i := range maxNamedRows {
		m.Count(ended("p", strconv.Itoa(i), journal.RunOK))
	}
	m.Count(ended("p", "0", journal.RunOK))
	if got := m.Counts()[Key{Function{"p", "f"}, "0"}]; got != (Counts{0: 2}) {
		t.Errorf("the first machine has %v, want two successes", got)
	}
}
