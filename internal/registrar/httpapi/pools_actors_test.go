package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// shown returns the figures of a name, with a dash for each that is unknown.
func (f *fleet) shown(name string) string {
	for _, p := range f.watch.withSums(f.watch.collect(name, f.glance).byName(time.Now())) {
		if p.Name != name {
			continue
		}
		hour, wait := "-", "-"
		if h := p.LastHour; h != nil {
			hour = fmt.Sprint(h.Ended, "/", h.Failed)
			if h.MeanSeconds != nil {
				hour += fmt.Sprint(" in ", *h.MeanSeconds)
			}
		}
		if p.WaitSeconds != nil {
			wait = fmt.Sprint(*p.WaitSeconds)
		}
		return fmt.Sprintf("%s: %d run, %d wait for %s, ended %s, partial %t, uncounted %t", p.Type, p.Running, p.Waiting, wait, hour, p.Partial, p.Uncounted)
	}
	return "not listed"
}

func TestPoolWatch_showsGoWorkAndNoFigureThatIsUnknown(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		time.Sleep(time.Second)
		ended := func(name string, c work.Counts) work.Actor {
			return work.Actor{Name: name, Work: work.Pool{CountID: identity.New(), Ends: []work.Ends{{Endpoint: "f", Counts: c}}}}
		}
		busy, topic := ended("busy", work.Counts{Ended: 5, Failed: 2, Timed: 4, TookUS: 2e6}), ended("topic:news", work.Counts{Ended: 9})
		busy.Running, busy.Work.Waiting = 1, 39
		busy.Work.Waits = []work.Wait{{Age: 3 * time.Second}}
		topic.Work.Waiting = 7
		f.change(func() {
			f.reports = map[string]*work.Actors{
				"new":     {All: []work.Actor{busy, topic, ended("entity:room", work.Counts{Ended: 3}), ended("mixed", work.Counts{Ended: 1})}},
				"crowded": {IsPartial: true},
				"frozen":  {},
			}
		})
		for node, names := range map[string][]string{
			"new": {"busy", "topic-reader:news", "kind:room", "mixed", "idle"}, "crowded": {"mixed", "late"}, "frozen": {"silent"},
		} {
			for _, name := range names {
				f.spawn(node, name)
			}
		}
		time.Sleep(2 * sampleEvery)
		f.change(func() { f.isFrozen["frozen"] = true })
		for name, want := range map[string]string{
			"busy":       "actor: 1 run, 39 wait for 3, ended 5/2 in 0.5, partial false, uncounted false",
			"topic:news": "topic: 0 run, 7 wait for -, ended 9/0, partial false, uncounted false",
			"kind:room":  "entity: 0 run, 0 wait for 0, ended 3/0, partial false, uncounted false",
			"mixed":      "actor: 0 run, 0 wait for 0, ended 1/0, partial true, uncounted false",
			"idle":       "actor: 0 run, 0 wait for 0, ended -, partial false, uncounted false",
			"late":       "actor: 0 run, 0 wait for 0, ended -, partial true, uncounted true",
			"silent":     "actor: 0 run, 0 wait for 0, ended -, partial true, uncounted true",
			"nobody":     "not listed",
		} {
			if got := f.shown(name); got != want {
				t.Errorf("%s:\n got %s\nwant %s", name, got, want)
			}
		}
	})
}

// withJobs returns the report of a name with so many jobs, which have all failed.
func withJobs(name string, n int64) work.Actor {
	ends := []work.Ends{{Endpoint: "f", Counts: work.Counts{Ended: n, Failed: n}}}
	return work.Actor{Name: name, Work: work.Pool{CountID: identity.New(), Ends: ends}}
}

// lists reports whether the list of all names has that one.
func (f *fleet) lists(name string) bool {
	return slices.ContainsFunc(f.watch.collect("", f.glance).byName(time.Now()), func(p NamedPool) bool { return p.Name == name })
}

func TestPoolWatch_remembersForAnHourWhatACrowdedNodeHasCountedAndMissed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		report := func(a work.Actors) {
			f.change(func() { f.reports = map[string]*work.Actors{"n": &a} })
			time.Sleep(2 * sampleEvery)
		}
		f.spawn("n", "pay")
		f.spawn("n", "late")
		pay := withJobs("pay", 10)
		report(work.Actors{All: []work.Actor{pay, {Name: "late", Running: 1}}})
		report(work.Actors{All: []work.Actor{pay}, IsPartial: true})
		report(work.Actors{})
		time.Sleep(sampleAge / 2)
		for name, want := range map[string]string{
			"pay":  "actor: 0 run, 0 wait for 0, ended 10/10, partial false, uncounted false",
			"late": "actor: 0 run, 0 wait for 0, ended -, partial true, uncounted false",
		} {
			if got := f.shown(name); got != want || !f.lists(name) {
				t.Errorf("%s, listed %t:\n got %s\nwant %s", name, f.lists(name), got, want)
			}
		}
		time.Sleep(sampleAge)
		if got := f.shown("late"); f.lists("pay") || strings.Contains(got, "partial true") {
			t.Errorf("after an hour, pay is listed: %t, and late is %s", f.lists("pay"), got)
		}
	})
}

func TestPoolWatch_keepsTheNamesOfASilentNode(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.change(func() {
			f.reports = map[string]*work.Actors{"n": {All: []work.Actor{{Name: "entity:room", Running: 1}}}}
		})
		f.spawn("n", "kind:room")
		before := f.lists("kind:room")
		f.change(func() { f.isFrozen["n"] = true })
		want := "entity: 0 run, 0 wait for 0, ended -, partial true, uncounted true"
		if after, got := f.lists("kind:room"), f.shown("kind:room"); !before || !after || got != want {
			t.Errorf("listed before %t, and after %t:\n got %s\nwant %s", before, after, got, want)
		}
	})
}
