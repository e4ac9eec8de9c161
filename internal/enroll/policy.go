package enroll

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Policy is what operators have decided about a machine.
type Policy struct {
	// RemoveAfter is how long an ephemeral machine may be gone. It is zero for other machines.
	RemoveAfter time.Duration `json:"remove_after,omitempty"`
	Cordon      Cordon        `json:"cordon,omitzero"`
}

// A Cordon is the latest decision whether a machine is closed to new work.
type Cordon struct {
	IsOn   bool      `json:"on,omitempty"`
	At     time.Time `json:"at"` // It is later than that of each decision which its server knew.
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
}

// Replaces reports whether c is a later decision than other. All servers break a tie in the same way.
func (c Cordon) Replaces(other Cordon) bool {
	if order := c.At.Compare(other.At); order != 0 || c == other {
		return order > 0
	}
	return fmt.Sprint(c) > fmt.Sprint(other)
}

// mergedWith returns all that p or other says.
func (p Policy) mergedWith(other Policy) Policy {
	p.RemoveAfter = max(p.RemoveAfter, other.RemoveAfter)
	if other.Cordon.Replaces(p.Cordon) {
		p.Cordon = other.Cordon
	}
	return p
}

// SetCordon closes the machine with that hash to new work, or opens it, on this server. [State.Tell] does it on the others.
func (s *State) SetCordon(hash string, c Cordon) (Machine, error) {
	return s.changePolicy(hash, func(p *Policy) {
		c.At = time.Now().UTC()
		if !c.At.After(p.Cordon.At) { // The clock of another server may be ahead.
			c.At = p.Cordon.At.Add(time.Millisecond)
		}
		p.Cordon = c
	})
}

// makeEphemeral gives a machine that has joined before its removeAfter, unless that is zero or the machine has one.
func (s *State) makeEphemeral(m *Machine, removeAfter time.Duration) (Machine, error) {
	if removeAfter == 0 {
		return *m, nil
	}
	return s.changePolicy(m.Hash, func(p *Policy) { p.RemoveAfter = cmp.Or(p.RemoveAfter, removeAfter) })
}

// changePolicy applies change to the machine with that hash, and returns the machine or [ErrNoMachine].
func (s *State) changePolicy(hash string, change func(*Policy)) (changed Machine, err error) {
	_, err = s.update(func(l *Ledger) error {
		m := findMachine(l.Machines, hash)
		if m == nil || m.IsRemoved() {
			return ErrNoMachine
		}
		change(&m.Policy)
		changed = *m
		return nil
	})
	return changed, err
}

// A PolicyNotice tells a node the policy of its machine.
type PolicyNotice struct {
	Hash string `json:"hash"` // That of the machine, which changes if it joins again.
	Policy
}

// PolicySubject returns where the node with that uuid gets a [PolicyNotice] in JSON. Only servers can publish there.
func PolicySubject(realm, node string) string { return namespace.Of(realm) + "n." + node + ".policy" }

// PolicyRequestSubject returns where the node with that uuid sends the hash of its machine, to get a [PolicyNotice].
func PolicyRequestSubject(realm, node string) string {
	return namespace.Of(realm) + "reg.in.policy." + node
}

// standingOfKey returns the standing of the machine that has just got the key with that text.
func (s *Service) standingOfKey(text string) Standing {
	key, err := keys.ParseMachineKey(text)
	if err != nil { // It has got none.
		return Standing{}
	}
	return s.standingOf(passwordOf(key))
}
