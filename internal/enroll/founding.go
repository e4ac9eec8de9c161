package enroll

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file decides what a copy without keys does (E22). It has no clock, no lock and no I/O.
//
// The copy asks all peers, round after round. If one has keys, it joins. It founds only after two rounds in a row in
// which all have answered that they have no keys and are getting none, and only if its id is the lowest:
//
//   - Between the two rounds, it begins to say that it is busy. So of two copies that would found, at least one sees the
//     other, and gives way.
//   - Both rounds must show the same ids, which are new at each start. So there was a moment at which no copy had keys.
//     One round could miss keys that pass from a copy that is asked late, and loses them, to one that was asked early.
//
// Nothing of this is stored, because a copy that restarts has either its keys or no part in a founding.

// Errors of a copy that cannot work with its peers.
var (
	ErrSameName     = errors.New("two copies have the same name")
	ErrOtherCluster = errors.New("it belongs to another cluster")
)

// A sighting is what one peer has answered in a round.
type sighting struct {
	addr string
	statement
	err error // It is nil if the peer has proved the secret.
}

// isStranger reports whether the peer runs, and does not share the secret.
func (s sighting) isStranger() bool {
	return errors.Is(s.err, ErrWrongSecret) || errors.Is(s.err, ErrNoSecret)
}

// A step is what a copy does after a round. With none of its fields, it asks again at once.
type step struct {
	found   bool
	join    []sighting // The servers to ask for the keys.
	waitFor string
	err     error
}

// A founding is the state of one start of a copy without keys.
type founding struct {
	self      statement // What it answers.
	count     int       // How many copies there must be.
	isFurther bool      // It was told of a cluster that exists, so it founds none.
	empty     []string  // The sorted ids of the last round, if that has let this copy found.
}

// decide returns the step after a round. The next round must begin only when peers get the new f.self.
func (f *founding) decide(round []sighting) step {
	earlier := f.empty
	f.empty, f.self.IsBusy = nil, false
	if servers := slices.DeleteFunc(slices.Clone(round), func(s sighting) bool { return s.err != nil || s.Pin == "" }); len(servers) > 0 {
		return f.choose(servers)
	}
	if err := f.refusal(round); err != nil {
		return step{err: err}
	}
	ids, obstacle := f.census(round)
	if obstacle != "" {
		return step{waitFor: obstacle}
	}
	f.empty, f.self.IsBusy = ids, true
	return step{found: slices.Equal(ids, earlier)}
}

// choose joins the cluster that most of servers belong to. The copy is busy meanwhile, because it may get keys from a
// server that loses them the next moment.
func (f *founding) choose(servers []sighting) step {
	var addrs []string
	for _, one := range servers {
		same := slices.DeleteFunc(slices.Clone(servers), func(s sighting) bool { return s.Pin != one.Pin })
		if 2*len(same) > len(servers) {
			f.self.IsBusy = true
			return step{join: same}
		}
		addrs = append(addrs, one.addr)
	}
	return step{waitFor: strings.Join(addrs, " and ") + " belong to different clusters"}
}

// refusal returns why this copy must give up, or nil. round has no server that shares its secret. Among copies without
// keys, the one that differs from most is at fault.
func (f *founding) refusal(round []sighting) error {
	strangers := 0
	for _, s := range round {
		if s.err == nil && s.ID != f.self.ID && s.Name == f.self.Name {
			return fmt.Errorf("%w: the one at %s is called %s, too", ErrSameName, s.addr, s.Name)
		}
		if !s.isStranger() {
			continue
		}
		strangers++
		if s.ID == "" || 2*strangers >= f.count {
			return s.err
		}
	}
	return nil
}

// census returns the sorted ids of all copies if this one may found, and otherwise what it waits for.
func (f *founding) census(round []sighting) (ids []string, obstacle string) {
	var obstacles []string
	addrs := make(map[string]string)
	for _, s := range round {
		switch {
		case s.isStranger():
			obstacles = append(obstacles, s.addr+" has another secret")
		case s.err != nil:
			obstacles = append(obstacles, s.addr+" does not answer")
		case s.IsBusy && s.ID != f.self.ID:
			obstacles = append(obstacles, s.addr+" is getting its keys")
		}
		ids, addrs[s.ID] = append(ids, s.ID), s.addr
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids))) // A copy may have several addresses.
	switch {
	case len(obstacles) > 0:
		return nil, strings.Join(obstacles, ", ")
	case f.isFurther:
		return nil, "no peer has keys, and a copy with a server token or the address of a server to join founds no cluster"
	case len(ids) < f.count:
		return nil, fmt.Sprintf("the addresses of the peers lead to only %d of %d copies", len(ids), f.count)
	case !slices.Contains(ids, f.self.ID):
		return nil, "none of the peers has founded the cluster, and this copy is not one of them"
	case ids[0] != f.self.ID:
		return nil, addrs[ids[0]] + " founds the cluster as soon as it reaches all copies"
	}
	return ids, ""
}

// dissent returns why a server with pin must not start beside the peers of round, or nil. isDecisive says that most of
// the count copies differ from it, so that the fault is its own.
func dissent(round []sighting, pin Pin, count int) (isDecisive bool, err error) {
	differing := 0
	for _, s := range round {
		switch {
		case s.Pin == "": // It is absent, new, or has yet to get a secret.
			continue
		case s.Pin != pin:
			err = fmt.Errorf("server %s: %w", s.addr, ErrOtherCluster)
		case s.err != nil:
			err = s.err
		default:
			continue
		}
		differing++
	}
	return 2*differing > count, err
}
