package tunnel

import (
	"maps"
	"sync"
	"time"
)

// avoidTime is how long a route is passed over after it has failed.
const avoidTime = 10 * time.Second

// A rotation chooses routes in turn. The zero value is ready for use.
type rotation struct {
	mu       sync.Mutex // Guards what follows.
	turn     int
	failedAt map[string]time.Time // By URL.
}

// next returns the next of routes that has not failed lately, or else the one whose failure is oldest.
func (r *rotation) next(now time.Time, routes []Route) Route {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failedAt, func(_ string, at time.Time) bool { return now.Sub(at) >= avoidTime })
	best := r.turn % len(routes)
	for step := range routes {
		if i := (r.turn + step) % len(routes); r.failedAt[routes[i].URL].Before(r.failedAt[routes[best].URL]) {
			best = i
		}
	}
	r.turn = best + 1
	return routes[best]
}

// avoid records that route has failed.
func (r *rotation) avoid(now time.Time, route Route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failedAt == nil {
		r.failedAt = make(map[string]time.Time)
	}
	r.failedAt[route.URL] = now
}
