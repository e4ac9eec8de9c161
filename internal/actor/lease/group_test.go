package lease

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// split lets the voters of each side see only each other.
func (b *bench) split(one, other []string) {
	for _, sides := range [][2][]string{{one, other}, {other, one}} {
		for i, name := range sides[0] {
			b.voters[name].sees = &Others{Alive: slices.Delete(slices.Clone(sides[0]), i, i+1), Lost: sides[1]}
		}
	}
}

func TestRule11_aFourthVoterRaisesTheMajority(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	x := b.hold(b.node(), "x")
	b.start("d", 3, 0)
	b.pass(time.Minute)
	b.once("y")
	if x.state != holding {
		t.Error("the fourth voter has ended the term")
	}
	b.split([]string{"a", "b"}, []string{"c", "d"})
	b.pass(time.Second)
	b.refused("z", NoMajority, "a", "b")
	b.refused("z", NoMajority, "c", "d")
}

func TestRule11_aVoterThatWasReplacedDoesNotCount(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a", "b", "c")
	b.start("d", 3, 0)
	b.split([]string{"a"}, []string{"b", "c", "d"})
	b.pass(time.Minute)
	b.hold(b.node("c", "d"), "x")
	b.refused("x", NoMajority, "a", "b")
}

func TestRule11_aVoterThatShouldJoinOthersIsNoMajorityAlone(t *testing.T) {
	t.Parallel()
	b := newBench(t, "a")
	x := b.hold(b.node(), "x")
	delete(b.voters, "a") // It may still run, and give the name to another node.
	b.start("b", 0, 0).group.hasOthers = true
	b.pass(2 * Default)
	if x.state != lost {
		t.Error("the term goes on")
	}
}

func TestRule12_aGroupShrinksOnlyWhenOldPromisesAreOver(t *testing.T) {
	t.Parallel()
	const wait = 13 * time.Second
	g := newGroup("a", 3, true)
	g.look(0, wait, Others{Alive: []string{"b", "c", "d", "e"}})
	for now := time.Second; now < time.Minute; now += time.Second {
		g.look(now, wait, Others{Alive: []string{"e"}})
		if want := max(5-int(now/wait), 3); len(g.names) != want {
			t.Fatalf("at %v the group is %v, want %d members", now, g.names, want)
		}
	}
}

func TestRule13_onlyASteadyMajorityRemovesALostVoter(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		halved time.Duration // When the voter loses a second member.
		pause  time.Duration // Between its looks.
		want   int
	}{
		"one is lost":                  {never, time.Second, 3},
		"two are lost at once":         {0, time.Second, 4},
		"gossip notices one much late": {25 * time.Second, time.Second, 4},
		"the voter is frozen":          {never, 40 * time.Second, 4},
	} {
		g := newGroup("a", 3, true)
		g.look(0, Default, Others{Alive: []string{"b", "c", "d"}})
		for now := time.Second; now < 5*time.Minute; now += c.pause {
			o := Others{Alive: []string{"b", "c"}, Lost: []string{"d"}}
			if now >= c.halved {
				o = Others{Alive: []string{"b"}, Lost: []string{"c", "d"}}
			}
			g.look(now, Default, o)
		}
		if g.size() != c.want {
			t.Errorf("%s: the group is %v, want %d members", name, g.names, c.want)
		}
	}
}

func TestRule14_aTermOutlastsEveryChange(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{0, 1} {
		b := newBench(t)
		b.start("a", voters, 0)
		b.pass(startWait)
		x := b.hold(b.node(), "x")
		for i, change := range []func(){
			func() { b.start("b", 3, 0) },
			func() { b.start("c", 3, 0) },
			func() { b.start("a", 3, 0) },
			func() { b.start("d", 3, 0) },
			func() { delete(b.voters, "a") },
			func() { delete(b.voters, "b") },
			func() { b.start("e", 3, 0) },
			func() { delete(b.voters, "c") },
		} {
			change()
			b.pass(20 * time.Second)
			if x.state != holding {
				t.Fatalf("--voters %d: change %d has ended the term", voters, i)
			}
		}
		b.once("y")
	}
}

func TestRoll_advisesARestartOnlyIfThatShrinksTheGroup(t *testing.T) {
	t.Parallel()
	for voters, want := range map[int]bool{1: true, 2: false, 3: false} {
		g := newGroup("a", voters, false)
		g.look(0, Default, Others{Alive: []string{"b"}})
		g.look(time.Minute, Default, Others{Lost: []string{"b"}})
		err := new(roll).check(time.Minute, &g)
		findingtest.Check(t, err, finding.FewVoters)
		got := err.Error()
		if !strings.Contains(got, "start b again") || strings.Contains(got, "restart a") != want {
			t.Errorf("--voters %d: %s", voters, got)
		}
	}
}

func TestRoll_givesNoAdviceFromANumberThatIsUnknownOrOutdated(t *testing.T) {
	t.Parallel()
	unknown, outdated := newGroup("a", 0, true), newGroup("a", 3, true)
	unknown.look(0, Default, Others{Alive: []string{"b"}})
	outdated.look(0, Default, Others{List: serverlist.List{Names: []string{"a"}, Size: 1}})
	for want, g := range map[string]*group{"does not know how many": &unknown, "has become shorter": &outdated} {
		if got := new(roll).problems(time.Minute, g); len(got) != 1 || !strings.Contains(got[0].Error(), want) {
			t.Errorf("the problems are %q, want only one with %q", got, want)
		}
	}
}

func TestRoll_asksOnlyOtherVotersAndOnlyNowAndThen(t *testing.T) {
	t.Parallel()
	for want, others := range map[int][]string{0: nil, 5: {"b"}} {
		g, r := newGroup("a", 3, false), roll{answers: make(map[string]heard)}
		asked := 0
		g.look(0, Default, Others{Alive: others})
		for now := tickInterval; now <= 5*rollInterval; now += tickInterval {
			if r.update(now, &g) {
				asked++
			}
		}
		if asked != want {
			t.Errorf("beside %q, it asks %d times, want %d", others, asked, want)
		}
	}
}

func TestRoll_hasTheFindingsOfItsText(t *testing.T) {
	t.Parallel()
	g := newGroup("a", 3, false)
	g.look(0, Default, Others{Alive: []string{"b", "c"}})
	r := roll{asked: time.Minute, answers: map[string]heard{"b": {at: time.Minute, problem: "x"}, "c": {}}}
	findingtest.Check(t, r.check(time.Minute, &g), finding.NoVote)
	r.answers["c"] = heard{at: time.Minute, problem: "y"}
	findingtest.Check(t, r.check(time.Minute, &g), "")
}

func TestRule11_aRaisedNumberCountsWithoutARestart(t *testing.T) {
	t.Parallel()
	g := newGroup("a", 0, false)
	g.look(time.Second, time.Minute, Others{Alive: []string{"b"}})
	if g.problem() == "" {
		t.Error("a voter that does not know the number grants names beside another")
	}
	for i, voters := range []int{3, 0} { // It is never lowered.
		g.look(time.Duration(2+i)*time.Second, time.Minute, Others{Alive: []string{"b"}, List: serverlist.List{Size: voters}})
		if g.problem() != "" || g.size() != 3 {
			t.Errorf("after %d: a group of %d, with the problem %q", voters, g.size(), g.problem())
		}
	}
}

func TestRule15_aGroupFollowsAShorterListWhenOldPromisesAreOver(t *testing.T) {
	t.Parallel()
	const wait, recovered = 13 * time.Second, time.Minute
	others := []string{"b", "c"}
	g, list := newGroup("a", 3, true), serverlist.List{Names: []string{"a", "b", "c"}, Size: 3}
	g.look(0, wait, Others{Alive: others, List: list})
	for now := time.Second; now < 2*recovered; now += time.Second {
		if now == recovered {
			err := new(roll).check(now, &g)
			findingtest.Check(t, err, finding.FewVoters)
			if got := err.Error(); !strings.HasSuffix(got, "run: tandem servers recover a") {
				t.Errorf("the advice is %q", got)
			}
			list = serverlist.List{Names: []string{"a"}, Size: 1, Gone: others}
		}
		g.look(now, wait, Others{Lost: others, List: list})
		if want := map[bool]int{true: 3, false: 1}[now < recovered+wait]; g.size() != want {
			t.Fatalf("at %v the size is %d, want %d", now, g.size(), want)
		}
	}
}
