package clocks

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/transport"
)

// A machine is a registrar with a clock that can be set.
type machine struct {
	*Monitor
	bus   *transport.MemoryBus
	ahead atomic.Int64 // A Duration.
}

// start starts n machines, r1 and so on. They also know a registrar that does not answer.
func start(t *testing.T, n int) (all []*machine) {
	memory := transport.NewMemory()
	registrars := []Registrar{{"old", identity.New()}}
	for i := range n {
		registrars = append(registrars, Registrar{"r" + strconv.Itoa(i+1), identity.New()})
	}
	for _, self := range registrars[1:] {
		m := &machine{bus: memory.Attach()}
		var others []Registrar
		for _, r := range registrars {
			if r != self {
				others = append(others, r)
			}
		}
		var err error
		m.Monitor, err = Start(Config{
			Bus: m.bus, Realm: "test", Self: self, Others: func() []Registrar { return others },
			Now: func() time.Time { return time.Now().Add(time.Duration(m.ahead.Load())) },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close(); _ = m.bus.Close() })
		all = append(all, m)
	}
	return all
}

const round = askEvery + askTimeout

func TestMonitor_namesTheOddClockUntilItIsCorrected_rules2and3(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := start(t, 3)
		all[2].ahead.Store(int64(2 * time.Hour))
		time.Sleep(round)
		for i, offset := range []float64{0, 0, 7200} {
			want := Report{2, offset, "the clock of registrar r3 is 2h0m0s ahead of r1 and r2: set it right, for example with NTP", "r3"}
			findingtest.Check(t, want.Err(), finding.Clock)
			if got := all[i].Report(); got != want {
				t.Errorf("r%d reports %+v, want %+v", i+1, got, want)
			}
		}
		all[2].ahead.Store(0)
		time.Sleep(round)
		for i, m := range all {
			if got := m.Report(); got != (Report{Compared: 2}) {
				t.Errorf("after the correction, r%d reports %+v", i+1, got)
			}
		}
	})
}

func TestMonitor_forgetsASilentRegistrar_rule3(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := start(t, 3)
		all[2].ahead.Store(int64(-time.Minute))
		time.Sleep(round)
		all[2].bus.Kill()
		time.Sleep(round)
		if got := all[0].Report(); !strings.Contains(got.Problem, "r3 is 1m0s behind") {
			t.Errorf("after one missing answer: %+v", got)
		}
		time.Sleep(keepFor)
		if got := all[0].Report(); got != (Report{Compared: 1}) {
			t.Errorf("long after the last answer: %+v", got)
		}
	})
}

// A machine that is suspended between its question and the answer finds that its clock has jumped, while its timers
// have stood still.
func TestMonitor_stallsRaiseNoAlarm_rule1(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := start(t, 2)
		for _, stall := range []time.Duration{askTimeout / 2, askTimeout * 9 / 10, 5 * time.Second, time.Minute} {
			for range 20 {
				all[1].bus.Stall()
				time.Sleep(stall)
				for _, m := range all {
					m.ahead.Add(int64(time.Hour))
				}
				all[1].bus.Release()
				for range 3 {
					time.Sleep(130 * time.Millisecond)
					if a, b := all[0].Report(), all[1].Report(); a.Problem+b.Problem != "" {
						t.Fatalf("after a stall of %v: %+v and %+v", stall, a, b)
					}
				}
			}
		}
	})
}

func TestJudge_rule2(t *testing.T) {
	t.Parallel()
	const unsure = ": no majority shows which one is wrong"
	for name, c := range map[string]struct {
		others []reading
		offset float64
		want   string
	}{
		"alone":              {nil, 0, ""},
		"within the limit":   {[]reading{{"b", 0.9, 0.91}, {"c", 0, 0}}, 0, ""},
		"a slow round trip":  {[]reading{{"b", 0.5, 30}, {"c", -30, -0.5}}, 0, ""},
		"just beyond it":     {[]reading{{"b", 1.5, 1.6}, {"c", 0, 0}}, 0, "the clock of registrar b is 1.5s ahead of a and c: set it"},
		"this one is behind": {[]reading{{"b", 60, 60}, {"c", 60, 60}}, -60, "the clock of registrar a is 1m0s behind b and c: set it"},
		"two differ":         {[]reading{{"b", 60, 60}}, -60, "the clock of registrar b is 1m0s ahead of a" + unsure},
		"two against two":    {[]reading{{"b", 0, 0}, {"c", 5, 5}, {"d", 5, 5}}, -5, "the clock of registrar c is 5s ahead of a, the clock of registrar d is 5s ahead of a" + unsure},
		"decades":            {[]reading{{"b", -1728e6, -1728e6}, {"c", 0, 0}}, 0, "the clock of registrar b is 20000 days behind a and c"},
	} {
		got := judge(append([]reading{{name: "a"}}, c.others...))
		if got.Offset != c.offset || !strings.HasPrefix(got.Problem, c.want) || c.want == "" && got.Problem != "" {
			t.Errorf("%s: %+v, want the offset %v and %q", name, got, c.offset, c.want)
		}
	}
}
