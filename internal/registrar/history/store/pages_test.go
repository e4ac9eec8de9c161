package store

import (
	"os"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
)

// Every key can still be read, but a write below that key would leave the branch with a child that has been freed.
func TestScrub_S14_findsABranchKeyThatIsWrongButInOrder(t *testing.T) {
	m := newImage(t)
	for _, name := range [][]byte{bucketEntries, bucketLists, bucketIDs} {
		t.Run(string(name), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				data, _, g := m.root(name)
				clear(g.key(0))
				s, path, _ := openWith(t, data)
				pass(5 * time.Second)
				_, err := os.Stat(path + ".damaged")
				check(t, err)
				use(t, s)
				got, _ := list(s, journal.RunQuery{By: "alice", Limit: 1000})
				if len(got) != len(m.runs) || s.Status().Lost > 0 {
					t.Errorf("it lists %d of %d runs, and has the status %+v", len(got), len(m.runs), s.Status())
				}
			})
		})
	}
}
