package daemon

import (
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/lease"
)

// recountInterval is how long a registrar relies on its last look at the other registrars when it votes.
const recountInterval = 250 * time.Millisecond

// startVoter lets the registrar vote on the names of singletons and entities.
func (r *registrar) startVoter() (err error) {
	e := &electorate{voters: r.cfg.Voters, hasOthers: len(r.cfg.Join) > 0, status: r.discovery.Status}
	r.voter, err = lease.Serve(lease.ServerConfig{
		Bus: r.bus, Realm: r.cfg.Realm, Name: r.cfg.Name, Voters: e.size, MaxLease: r.cfg.MaxLease, Fresh: r.cfg.Fresh,
	})
	return err
}

// An electorate checks the configured number of voters against the registrars that gossip shows. The number cannot come
// from gossip, because a registrar that starts while it is cut off would count one of one.
type electorate struct {
	voters int // Config.Voters.
	status func() discovery.Status

	mu        sync.Mutex // Guards what follows.
	hasOthers bool       // The registrar should join another one, or has seen one.
	counted   time.Time
	count     int
	problem   error
}

// size implements Voters of [lease.ServerConfig].
func (e *electorate) size() (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.counted) >= recountInterval {
		e.count, e.problem = e.check(e.status())
		e.counted = time.Now()
	}
	return e.count, e.problem
}

func (e *electorate) check(s discovery.Status) (int, error) {
	names, repeated := make(map[string]bool), ""
	for _, m := range s.Members {
		if names[m.Name] {
			repeated = m.Name
		}
		names[m.Name] = true
	}
	e.hasOthers = e.hasOthers || s.Known > 1 || len(s.Members) > 1
	switch voters := max(e.voters, 1); {
	case e.voters == 0 && e.hasOthers:
		return 0, fmt.Errorf("registrar %s does not know how many registrars vote; start each one with --voters and their number", s.Name)
	case len(names) > voters:
		return 0, fmt.Errorf("registrar %s has --voters %d, but sees %d registrars; give each one their number", s.Name, voters, len(names))
	case repeated != "":
		// A registrar that was killed and has restarted also appears twice for a moment, so leases are still renewed.
		return voters, fmt.Errorf("two registrars are called %s; give each one its own --name", repeated)
	default:
		return voters, nil
	}
}
