package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
)

func TestLeases_aShortListIsTheBeginningOfTheWholeOne(t *testing.T) {
	inWorld(t, 1, func(w *world, servers []*lease.Server) {
		c := w.client("a")
		for i := range 50 {
			w.take(c, fmt.Sprint("entity:room:", i))
		}
		w.take(c, "scheduler")
		w.take(c, "done").Release("a test")
		pass(time.Second)
		all, _ := servers[0].Leases("", 0)
		if len(all) != 52 || all[0].Name != "scheduler" || all[1].Last.Why != "a test" || all[2].Name != "entity:room:0" {
			w.t.Fatalf("all leases: %+v", all)
		}
		for _, limit := range []int{1, 2, 7, 26, 52, 100} {
			if list, total := servers[0].Leases("", limit); total != len(all) || !slices.Equal(list, all[:min(limit, len(all))]) {
				w.t.Errorf("%d of %d: %+v", limit, total, list)
			}
		}
		if list, total := servers[0].Leases("unknown", 0); list == nil || len(list)+total > 0 {
			w.t.Errorf("an unknown name: %+v", list)
		}
	})
}
