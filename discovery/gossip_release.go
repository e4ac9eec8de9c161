package discovery

import (
	"context"
	"maps"
	"sync"
)

// Registrars tell each other their version in kindState messages. It cannot be in memberlist's metadata, because
// earlier releases would take it for a part of the route.

// memberReleases has the versions of Tandem that other registrars have reported.
type memberReleases struct {
	mu   sync.Mutex
	byID map[string]string // at most maxRegistrars entries; further registrars have no known version
}

// introduce sends an empty state to all other members whenever one joins, so that the new member need not wait for
// state exchanges to learn this registrar's version. It returns when ctx is done.
func (g *gossipGroup) introduce(ctx context.Context) {
	joined := make(chan struct{}, 1) // One signal stands for any number of joins.
	defer g.onChange(func(p peer) {
		if p.alive {
			select {
			case joined <- struct{}{}:
			default:
			}
		}
	})()
	for {
		g.greetAll()
		select {
		case <-joined:
		case <-ctx.Done():
			return
		}
	}
}

// greetAll tells all other members this registrar's version, and whether it takes turns.
func (g *gossipGroup) greetAll() {
	for _, p := range g.members() {
		if p.name != g.self {
			g.Send(p.name, &message{Kind: kindState, Has: g.host.TakesTurns()})
		}
	}
}

// recordRelease stores the version of a registrar, which gossip may not have reported as a member yet.
func (g *gossipGroup) recordRelease(id, version string) {
	g.releases.mu.Lock()
	defer g.releases.mu.Unlock()
	if len(g.releases.byID) >= maxRegistrars {
		maps.DeleteFunc(g.releases.byID, func(other, _ string) bool {
			p, _ := g.peer(other)
			return !p.alive
		})
	}
	if len(g.releases.byID) < maxRegistrars {
		g.releases.byID[id] = version
	}
}

// releaseOf returns the version of a member. isKnown is false until a state of that member has arrived.
func (g *gossipGroup) releaseOf(id string) (version string, isKnown bool) {
	if id == g.self {
		return g.host.Release, true
	}
	g.releases.mu.Lock()
	defer g.releases.mu.Unlock()
	version, isKnown = g.releases.byID[id]
	return version, isKnown
}
