package manager

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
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
