// Package serverlist has the rules for the list of a cluster's servers. Package enroll stores the list in the ledger.
// Gossip, the votes on names and the Raft group follow it. The package has no clock, no lock and no I/O.
//
// A parameter called up has the names of the servers that this one works with now, including its own.
package serverlist

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A List is the list of servers at one moment. That of a registrar without a server has only Size and Wanted.
type List struct {
	Names   []string // Sorted, and with this server.
	Size    int      // Of how many a majority is needed, or zero if nobody has said.
	Wanted  int      // The value of --voters, or zero.
	Seeds   []string // The gossip addresses of the others.
	Gone    []string // Those that were on the list.
	Removed []string // Those of Gone that must not come back.
	// IsOpen says that the servers are stateless copies, which come and go. One that is not listed is gone for good, and
	// any one of them serves alone.
	IsOpen bool
}

// NodeOf returns the name of the node that has the gateway and the pools of a server.
func NodeOf(server string) string { return server + "-server" }

// Down returns the listed servers that are not in up.
func (l List) Down(up []string) []string {
	return slices.DeleteFunc(slices.Clone(l.Names), func(name string) bool { return slices.Contains(up, name) })
}

// listed returns those of names that are on the list, sorted and each once.
func (l List) listed(names []string) []string { return l.Down(l.Down(names)) }

// HasMajority reports whether up has more than half of the servers.
func (l List) HasMajority(up []string) bool { return 2*len(l.listed(up)) > l.Size }

// Voters returns how many servers must stay. A fourth or sixth lets the cluster survive no further failure, so it
// replaces one that is down, unless --voters asks for it.
func (l List) Voters() int {
	if l.Size%2 == 0 && l.Size > max(2, l.Wanted) {
		return l.Size - 1
	}
	return l.Size
}

// Replaced returns the servers that are down although enough others are up. Only a majority finds any.
func (l List) Replaced(up []string) []string {
	enough := l.Voters()
	if l.Wanted > 1 { // A 1 may be left from a recovery, after which the cluster has grown.
		enough = min(enough, l.Wanted)
	}
	if !l.HasMajority(up) || len(l.listed(up)) < enough {
		return nil
	}
	return l.Down(up)
}

// Advice says what to do if the servers that are not in up never return. It follows the words "gone for good, ".
func (l List) Advice(up []string) string {
	switch down := l.Down(up); {
	case len(l.Names) == 0 && len(up) == 1: // A plain registrar with peers waits for one of them.
		return "restart with --voters 1 and without --peers"
	case len(down) == 0:
		return fmt.Sprintf("restart with --voters %d", len(up))
	case l.HasMajority(up):
		return "run: tandem servers remove " + down[0]
	}
	return "run: tandem servers recover " + strings.Join(l.listed(up), " ")
}

// ErrUnknown says that a name is not on the list.
var ErrUnknown = errors.New("the cluster has no server")

// CheckRemoval returns why the server with that name must not be removed, or nil. running has the servers that show any
// sign of life, also those in up.
func (l List) CheckRemoval(name string, up, running []string) error {
	switch {
	case !slices.Contains(l.Names, name) && !slices.Contains(l.Gone, name):
		return fmt.Errorf("%w called %.64q", ErrUnknown, name)
	case slices.Equal(l.Names, []string{name}):
		return fmt.Errorf("%s is the only server", name)
	case slices.Contains(running, name):
		if 2*(len(l.listed(up))-1) <= l.Size && slices.Contains(up, name) {
			return fmt.Errorf("%s still runs, and the others have no majority without it; start or add another server first", name)
		}
		return fmt.Errorf("%s still runs; stop it first", name)
	case !l.HasMajority(up):
		return fmt.Errorf("only %d of %d servers are up, which is no majority; start the others, or if they are gone for good, %s",
			len(l.listed(up)), l.Size, l.Advice(up))
	}
	return nil
}

// CheckRecovery returns why the survivors must not go on without the other servers, or nil. They must be exactly those
// in up, so that a request which reaches the other side of a split does nothing.
func (l List) CheckRecovery(survivors, up, running []string) error {
	for _, name := range survivors {
		if !slices.Contains(l.Names, name) {
			return fmt.Errorf("%w called %.64q", ErrUnknown, name)
		}
	}
	down := l.Down(up)
	for _, name := range down {
		if slices.Contains(running, name) {
			return fmt.Errorf("%s still runs, so there could be two majorities; stop it, or repair the network between the servers", name)
		}
	}
	switch {
	case l.HasMajority(up) && len(down) == 0:
		return errors.New("all servers are up, so there is nothing to recover from")
	case l.HasMajority(up):
		return fmt.Errorf("the servers have a majority; if %s is gone for good, %s", down[0], l.Advice(up))
	case len(down) == 0:
		return fmt.Errorf("the missing servers have never joined; start them, or %s", l.Advice(up))
	case !slices.Equal(l.listed(survivors), l.listed(up)):
		return fmt.Errorf("the survivors must be the servers that are up; if the others are gone for good, %s", l.Advice(up))
	}
	return nil
}
