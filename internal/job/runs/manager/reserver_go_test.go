package manager

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// An offer may lack the endpoint whose run has the highest priority by now.
func TestSeek_asksForAllEndpointsOfALaneInRequestsThatFit(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const kinds, nameSize = 500, 200
		name := func(i int) string { return fmt.Sprintf("%0*d", nameSize, i) }
		var endpoints []cluster.Endpoint
		for i := range kinds {
			endpoints = append(endpoints, cluster.Func[int, int](name(i)).Serve(func(context.Context, int) (int, error) { return 0, nil }))
		}
		d := w.emptyQueue()
		d.latency = 10 * time.Millisecond // The reservations of the other owners pile up behind the first request.
		owners := d.MaxPayload()/(2*kinds*nameSize) + 2
		w.spawn(w.far, cluster.ShareLimit(owners, endpoints...)...)
		for i := range owners {
			w.offerRuns(fmt.Sprint("owner", i), 1, name(7))
		}
		time.Sleep(offerLasts)
		hasAsked := make(map[string]bool)
		for _, want := range d.wants() {
			hasAsked[want.Subqueue.Owner] = true
			if len(want.Endpoints) != kinds {
				w.Errorf("%s asks for %d endpoints, want %d", want.Subqueue.Owner, len(want.Endpoints), kinds)
			}
		}
		if len(hasAsked) != owners {
			w.Errorf("the node has asked for %d owners, want %d", len(hasAsked), owners)
		}
		for _, r := range d.asked() {
			if size := len(queue.EncodeRequest(r, time.Now())); size > d.MaxPayload()/2 {
				w.Errorf("a request has %d bytes, and leaves too little room for the ends of runs", size)
			}
		}
	})
}

func TestSeek_asksForAllSlotsOfALaneInOneWant(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		const limit = 100
		var endpoints []cluster.Endpoint
		for i := range 20 {
			endpoints = append(endpoints, cluster.Func[int, int](fmt.Sprintf("%0200d", i)).Serve(func(context.Context, int) (int, error) { return 0, nil }))
		}
		w.spawn(w.far, cluster.ShareLimit(limit, endpoints...)...)
		d := w.emptyQueue()
		w.offerRuns("alice", limit, fmt.Sprintf("%0200d", 0))
		time.Sleep(offerLasts)
		if wants := d.wants(); len(wants) != 1 || wants[0].Workers != limit {
			w.Errorf("the node has %d wants for %d runs, want one for %d", len(wants), d.workers(), limit)
		}
	})
}

func TestSeek_reportsTheMissingEndpointOfAGoActorOncePerOffer(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d := w.emptyQueue()
		d.latency, d.left = 100*time.Millisecond, 1
		w.offerRuns("alice", 1, "count", "none")
		time.Sleep(offerLasts)
		if reports := slices.DeleteFunc(d.wants(), func(want queue.Want) bool { return len(want.Lacks) == 0 }); len(reports) != 1 || d.workers() < 2 {
			w.Errorf("%d reports, and %d requests for a run", len(reports), d.workers())
		}
	})
}

func TestSeek_takesNoRunOnACordonedMachine(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		w.spawn(w.far, endpoints[0].WithLimit(1))
		w.far.Internal(door.Key{}).SetCordoned(true)
		d := w.emptyQueue()
		w.expectFull(d)
		if wants := d.wants(); len(wants) == 0 || !wants[0].IsCordoned {
			w.Errorf("the node wants %+v, and should name the cordon", wants)
		}
	})
}
