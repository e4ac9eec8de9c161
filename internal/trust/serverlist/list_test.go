package serverlist

import (
	"fmt"
	"strings"
	"testing"
)

// names makes a name of each letter.
func names(letters string) []string { return strings.Split(letters, "") }

func listOf(letters string) List {
	return List{Names: names(letters), Size: len(letters), Gone: names("g")}
}

func TestCheckRemoval_keepsTheMajority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ list, name, up, running, want string }{
		{"abc", "c", "ab", "ab", "<nil>"},
		{"abc", "g", "ab", "ab", "<nil>"},
		{"abc", "x", "ab", "ab", `no server called "x"`},
		{"a", "a", "a", "a", "the only server"},
		{"abc", "c", "abc", "abc", "stop it first"},
		{"abc", "c", "ab", "abc", "stop it first"},
		{"abc", "b", "ab", "ab", "no majority without it"},
		{"abc", "c", "a", "a", "run: tandem servers recover a"},
		{"abc", "c", "aax", "aax", "only 1 of 3"},
		{"abcd", "c", "ba", "ab", "run: tandem servers recover a b"},
	} {
		if got := fmt.Sprint(listOf(c.list).CheckRemoval(c.name, names(c.up), names(c.running))); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestCheckRecovery_makesNoSecondMajority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ list, survivors, up, running, want string }{
		{"abc", "a", "a", "a", "<nil>"},
		{"ab", "a", "a", "a", "<nil>"},
		{"abcde", "ba", "ab", "ab", "<nil>"},
		{"abc", "a", "a", "ac", "c still runs"},
		{"abc", "b", "a", "a", "must be the servers that are up"},
		{"abc", "", "a", "a", "must be the servers that are up"},
		{"abcde", "a", "ab", "ab", "run: tandem servers recover a b"},
		{"abc", "ab", "ab", "ab", "run: tandem servers remove c"},
		{"abc", "a", "abc", "abc", "nothing to recover"},
		{"abc", "ax", "a", "a", `no server called "x"`},
	} {
		if got := fmt.Sprint(listOf(c.list).CheckRecovery(names(c.survivors), names(c.up), names(c.running))); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestReplaced_needsAMajorityAndEnoughOthers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		list     string
		wanted   int
		up, want string
	}{
		{"ab", 0, "a", ""},
		{"abc", 0, "ab", ""},
		{"abc", 1, "ab", ""},
		{"abcd", 0, "abd", "c"},
		{"abcd", 4, "abd", ""},
		{"abcd", 2, "ab", ""},
		{"abcde", 0, "abcd", ""},
		{"abcde", 3, "abc", "de"},
	} {
		l := listOf(c.list)
		l.Wanted = c.wanted
		if got := strings.Join(l.Replaced(names(c.up)), ""); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
