package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// roster returns a group with a member for each letter, which is its id and its name. Capitals are voters.
func roster(generation int, members string) store.Roster {
	r := store.Roster{Group: identity.UUID{byte(generation)}, Generation: generation}
	for _, letter := range members {
		r.Members = append(r.Members, store.Member{ID: uint64(letter), Name: strings.ToUpper(string(letter)), IsVoter: letter <= 'Z'})
	}
	return r
}

// files returns the hellos of some members of r. A dot stands for an empty file.
func files(r store.Roster, members string) (all []hello) {
	for _, letter := range members {
		h := hello{IsAble: true}
		if letter != '.' {
			h.Log = store.LogState{Roster: r, Member: uint64(letter)}
		}
		all = append(all, h)
	}
	return all
}

// viewOf returns the view of the first of all. The older registrars come first.
func viewOf(voters int, all []hello) *view {
	v := &view{Group: Group{Size: max(voters, len(all)), Voters: voters, IsReady: true}, self: all[0]}
	for i, h := range all[1:] {
		h.ID = identity.UUID{byte(i + 1)}
		v.others = append(v.others, h)
		v.Others = append(v.Others, h.Registrar)
	}
	return v
}

func TestFounding_L5(t *testing.T) {
	t.Parallel()
	const never = -1
	withOldFiles := func(v *view) {
		v.self.Past.Voters = 3
		for i := range v.others {
			v.others[i].Past = v.self.Past
		}
	}
	for name, c := range map[string]struct {
		voters int
		files  string
		change func(*view)
		want   time.Duration
	}{
		"a new lone registrar":     {0, ".", nil, 0},
		"before it has joined":     {0, ".", func(v *view) { v.IsReady = false }, never},
		"one of three new ones":    {3, ".", nil, never},
		"two of three new ones":    {3, "..", nil, 0},
		"the third is silent":      {3, "..", func(v *view) { v.Others = append(v.Others, Registrar{}) }, confirmAfter},
		"one cannot write":         {3, "..", func(v *view) { v.others[0].IsAble = false }, never},
		"half of four":             {4, "..", nil, never},
		"the group can elect":      {3, "AB.", nil, never},
		"a member has a leader":    {3, "A.", func(v *view) { v.self.Leader = 'B' }, never},
		"two files are gone":       {3, "A..", nil, confirmAfter},
		"one is gone and one away": {3, "A.", nil, foundAfter},
		"alone without a number":   {0, "A", nil, never},
		"alone by an operator":     {1, "A", nil, foundAfter},
		"two files of release 0.4": {3, "..", withOldFiles, foundAfter},
		"all files of release 0.4": {3, "...", withOldFiles, 0},
	} {
		v := viewOf(c.voters, files(roster(1, "ABC"), c.files))
		if c.change != nil {
			c.change(v)
		}
		if wait, ok := v.founding(); ok != (c.want != never) || ok && wait != c.want {
			t.Errorf("%s: founding = %v, %v; want %v", name, wait, ok, c.want)
		}
	}
}

func TestFounding_L7_equalCopiesNeedAll(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size  int
		files string
		want  bool
	}{
		{3, "..", false},
		{3, "A.", false},
		{3, "...", true},
		{3, "A..", true},
		{5, "A..", true}, // Two have come back under new names.
		{2, "..", true},  // An operator has removed the third.
	} {
		v := viewOf(c.size, files(roster(1, "ABC"), c.files))
		v.IsFoundedByAll, v.List.Wanted = true, 3
		if _, got := v.founding(); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestHasAllCommits_L5(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		voters         int
		members, files string
		want           bool
	}{
		{2, "AB", "A.", true},
		{0, "AB", "A.", true},
		{1, "AB", "A", false},
		{3, "AB", "A.", false},
		{2, "Ab", "b.", false},
		{2, "ABc", "A.", false},
		{3, "ABC", "A..", false},
	} {
		if viewOf(c.voters, files(roster(1, c.members), c.files)).hasAllCommits() != c.want {
			t.Errorf("wrong for %+v", c)
		}
	}
}

func TestBest_prefersAGroupThatWorksAndThenTheLaterOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		earlier, later string // Those that answer. All of the later group do.
		want           uint64
	}{
		{".A", "", 'A'},
		{"A", "X", 'X'},
		{"AB", "X", 'A'},
		{"AB", "XY", 'A'},
		{"AB", "XYZ", 'X'},
	} {
		v := viewOf(3, append(files(roster(1, "ABC"), c.earlier), files(roster(2, c.later), c.later)...))
		if got := v.best().Log.Member; got != c.want {
			t.Errorf("%+v: the best is %c", c, got)
		}
	}
}

func TestNextChange_L3(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		voters                  int
		members, files, current string
		want                    string
	}{
		"all is well":                    {3, "ABC", "ABC", "BC", ""},
		"a voter is away":                {3, "ABC", "AB", "B", ""},
		"a new file":                     {3, "ABC", "ABd", "B", "ConfChangeAddLearnerNode d"},
		"it copies":                      {3, "ABCd", "ABd", "B", ""},
		"it dies":                        {3, "ABCd", "AB", "B", "ConfChangeRemoveNode d"},
		"it has caught up":               {3, "ABCd", "ABd", "Bd", "ConfChangeRemoveNode C"},
		"there is a vacancy":             {3, "ABd", "ABd", "Bd", "ConfChangeAddNode d"},
		"only the survey misses a voter": {3, "ABCd", "ABd", "BCd", ""},
		"the one with its name goes":     {5, "ABCDEe", "ABCe", "BCe", "ConfChangeRemoveNode E"},
		"and no second one":              {5, "ABCDe", "ABCe", "BCe", "ConfChangeAddNode e"},
		"after a surge":                  {3, "ABCD", "ABD", "BD", "ConfChangeRemoveNode C"},
		"three stay without a number":    {0, "ABC", "AB", "B", ""},
	} {
		followers := make(map[uint64]follower)
		for _, letter := range c.current {
			followers[uint64(letter)] = follower{isHeard: true, isCurrent: true}
		}
		r, got := roster(1, c.members), ""
		if change := viewOf(c.voters, files(r, c.files)).nextChange(r, followers); change != nil {
			got = fmt.Sprintf("%v %c", change.GetType(), change.GetNodeId())
		}
		if got != c.want {
			t.Errorf("%s: the change is %q, want %q", name, got, c.want)
		}
	}
}

func TestPlan_L3_tellsALoneMemberFromItsOldCopy(t *testing.T) {
	t.Parallel()
	both := []store.Member{{ID: 1, IsVoter: true}, {ID: 2, IsVoter: true}}
	lone := store.LogState{Roster: store.Roster{Members: both[:1]}, Member: 1, Term: 3, Applied: 9, AppliedTerm: 3, Last: 9}
	for applied, want := range map[uint64]bool{8: false, 10: true} {
		voter := hello{Log: store.LogState{Roster: store.Roster{Members: both}, Member: 2, Applied: applied}}
		if got := voter.hasOutgrown(lone); got != want {
			t.Errorf("a voter that has applied %d entries shows a copy: %t, want %t", applied, got, want)
		}
	}
	for term, want := range map[uint64]bool{2: false, 3: true} {
		if got := (nodeState{LogState: lone}).hasDivergedFrom(&raftpb.Message{Term: &term}); got != want {
			t.Errorf("an append of term %d shows a copy: %t, want %t", term, got, want)
		}
	}
}
