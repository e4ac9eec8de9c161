package discovery

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// An unheardList is a memberlist whose other members leave at the same time.
type unheardList struct{ memberList }

func (unheardList) Shutdown() error { return nil }

func (unheardList) Leave(timeout time.Duration) error {
	time.Sleep(timeout)
	return errors.New("nobody has heard it")
}

func TestGroup_leavesInTimeIfNobodyHearsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := &group{list: unheardList{}, cancelDials: func() {}}
		defer g.leaving.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), leaveTimeout-time.Millisecond)
		defer cancel()
		if err := g.leave(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestGroup_countsOnlyConsecutiveMismatchesOfMembers(t *testing.T) {
	t.Parallel()
	var g group
	same, other := g.AckPayload(), []byte("12345678")
	for i, c := range []struct {
		payload []byte
		want    int
	}{{other, 1}, {nil, 1}, {other, 2}, {same, 0}} {
		g.NotifyPingComplete(new(memberlist.Node), 0, c.payload)
		if g.mismatches != c.want {
			t.Errorf("after answer %d: %d mismatches, want %d", i, g.mismatches, c.want)
		}
	}
}

func TestGroup_reportsOnlyOtherMembers(t *testing.T) {
	t.Parallel()
	g := group{self: "a", peers: make(map[string]peer), remembered: make(map[string]int)}
	var got []string
	g.onChange(func(p peer) { got = append(got, p.name) })
	g.NotifyJoin(&memberlist.Node{Name: "a"})
	g.NotifyJoin(&memberlist.Node{Name: "b"})
	if !slices.Equal(got, []string{"b"}) {
		t.Errorf("the watcher learns of %q, want b", got)
	}
}
