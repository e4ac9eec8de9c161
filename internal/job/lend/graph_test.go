package lend

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// waiting returns a job that does the work with the number does, and waits for the work next of the pool target.
func waiting(does, next byte, target string) *jobView {
	w := &waitView{Work: Work{ID: identity.UUID{next}, Actor: target, Endpoint: "g"}, targets: []site{{Name: target}}}
	return &jobView{Job: Job{Caller: identity.UUID{does}, Endpoint: "f"}, Waits: []*waitView{w}}
}

// full returns a pool that has only these jobs, and can start no further worker.
func full(name string, jobs ...*jobView) *poolView {
	for _, j := range jobs {
		j.Job.Actor.Name = name
	}
	return &poolView{Site: site{Name: name}, Room: Room{Running: len(jobs), IsFull: true, Obstacle: "slots"}, Jobs: jobs}
}

// callsNewKey makes a the only key of a host with that limit, and lets b wait for another.
func callsNewKey(limit int) func(a, b *poolView) {
	return func(a, b *poolView) {
		a.Room.Keys = limit
		w := b.Jobs[0].Waits[0]
		w.Work.Actor = "entity:a:new"
		w.targets = []site{hostSite(a.Room.Host)}
	}
}

func TestGraph_findsOnlyDeadlocks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(a, b *poolView)
		want   string
	}{
		"a cycle":                {func(_, _ *poolView) {}, "a/f b/f a/g"},
		"a job that computes":    {func(a, _ *poolView) { a.Room.Running++ }, ""},
		"a free worker":          {func(a, _ *poolView) { a.Room.IsFull = false }, ""},
		"work that has begun":    {func(_, b *poolView) { b.Jobs[0].Waits[0].HasBegun = true }, ""},
		"a silent node":          {func(a, b *poolView) { b.Jobs[0].Waits[0].targets = []site{a.Site, {}} }, ""},
		"a wait that leads away": {func(a, _ *poolView) { *a = *full("a", a.Jobs[0], waiting(8, 9, "away")) }, ""},
		"another owner":          {func(a, _ *poolView) { a.Jobs[0].Job.Owner = "bob" }, "a job of another owner b/f a/g"},
		"a poll":                 {func(a, _ *poolView) { a.Jobs[0].Waits[0].Work.IsPolled = true }, ""},
		"a poll with a further worker": {func(a, _ *poolView) {
			a.Jobs[0].Waits[0].Work.IsPolled = true
			a.Room.Obstacle = ""
		}, "lend a"},
		"no room for a key": {callsNewKey(1), "a/f b/f entity:a:new/g"},
		"room for a key":    {callsNewKey(2), ""},
		"a loan before a refusal": {func(a, b *poolView) {
			b.Jobs[0].Job.Caller = identity.UUID{9}
			a.Room.Obstacle = ""
		}, "lend a"},
	} {
		a, b := full("a", waiting(1, 2, "b")), full("b", waiting(2, 3, "a"))
		c.change(a, b)
		g, got := newGraph(), ""
		g.add([]*poolView{full("bystander", waiting(4, 5, "bystander"), waiting(5, 0, "a")), a, b})
		if k := g.findDeadlock(); k != nil && k.lender != nil {
			got = "lend " + k.lender.Job.Actor.Name
		} else if k != nil {
			got = strings.Join(k.refusal().Steps, " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
