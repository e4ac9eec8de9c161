package enroll

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A clone has a copy of another machine's key, and exchanges it for its own. Without a token, nothing tells it from a thief
// of that key. It then depends on its original, and is removed with it, until an admin or a token approves it.

// A Descent says from whose key a machine has got its own. It is zero for one that has joined with a token.
type Descent struct {
	CloneOf    string `json:"clone_of,omitempty"` // The hash of the original.
	IsApproved bool   `json:"approved,omitempty"`
}

// Original returns the hash of the machine on which this one depends, or "".
func (d Descent) Original() string {
	if d.IsApproved {
		return ""
	}
	return d.CloneOf
}

// mergeDescents returns all that a or b says.
func mergeDescents(a, b Descent) Descent {
	return Descent{max(a.CloneOf, b.CloneOf), a.IsApproved || b.IsApproved}
}

// A cloneIndex has the valid machines that depend on another, by the hash of that one.
type cloneIndex map[string][]*Machine

func indexClones(all []Machine) cloneIndex {
	x := make(cloneIndex)
	for i := range all {
		if m := &all[i]; m.Original() != "" && !m.IsRemoved() {
			x[m.CloneOf] = append(x[m.CloneOf], m)
		}
	}
	return x
}

// take returns the machines that depend on the one with that hash, also through others, and drops them from x.
func (x cloneIndex) take(hash string) []*Machine {
	clones := x[hash]
	delete(x, hash)
	for _, m := range clones {
		clones = append(clones, x.take(m.Hash)...)
	}
	return clones
}

// HasClones reports whether a valid machine depends on the one with that hash.
func (r *Roster) HasClones(hash string) bool { return len(r.clones[hash]) > 0 }

// removeClones removes the machines that depend on a removed one, and returns all. Every merge does so, because a server
// that had not heard of a removal may have admitted more.
func removeClones(all []Machine) []Machine {
	x := indexClones(all)
	for i := range all {
		if all[i].IsRemoved() {
			for _, m := range x.take(all[i].Hash) {
				m.Key, m.Removal = "", all[i].Removal
			}
		}
	}
	return all
}

// asClone returns the new machine m as a clone of the one with the hash original. If its name is taken, it gets a part of
// the id of its key, too.
func (l *Ledger) asClone(m Machine, key keys.MachineKey, original string, hasToken bool) Machine {
	if slices.ContainsFunc(l.Machines, func(other Machine) bool {
		return other.Name == m.Name && (other.Hash == original || !other.IsRemoved())
	}) {
		const maxKept = 200 // bytes, so that the name stays valid
		m.Name = strings.ToValidUTF8(m.Name[:min(len(m.Name), maxKept)], "") + "-" + hashOfKey(key)[:idDigits]
	}
	from := findMachine(l.Machines, original)
	if from != nil && from.Cordon.IsOn && !from.IsRemoved() {
		m.Cordon = from.Cordon // It may be the original itself, whose hardware was replaced during the cordon.
	}
	if from != nil && !hasToken {
		m.CloneOf = from.Hash
		m.Token, m.HadSharedKey = from.Token, from.HadSharedKey
		m.RemoveAfter = cmp.Or(from.RemoveAfter, m.RemoveAfter)
	}
	return m
}

// approve makes m independent of its original, if it has one and has shown a token.
func (s *State) approve(m *Machine, token *Token) error {
	if m.Original() == "" || token == nil {
		return nil
	}
	_, err := s.update(func(l *Ledger) error {
		if found := findMachine(l.Machines, m.Hash); found != nil {
			found.IsApproved = true
		}
		return nil
	})
	return err
}

// What an admin may choose for the clones that depend on a machine which is to be removed.
const (
	KeepClones   = "keep"
	RemoveClones = "remove"
)

// CodeHasClones is the code of the problem that no such choice was made.
const CodeHasClones = "has-clones"

// DecideClones prepares the removal of the machine with that id by an admin, and returns the names of the clones that
// depend on it. If there are any and choice is empty, the error is a [*webcore.Problem].
func (s *Service) DecideClones(id, choice, by string) (names []string, err error) {
	var clones []*Machine
	_, err = s.State.update(func(l *Ledger) error {
		if i := slices.IndexFunc(l.Machines, func(m Machine) bool { return m.ID() == id && !m.IsRemoved() }); i >= 0 {
			clones = indexClones(l.Machines).take(l.Machines[i].Hash)
		}
		for _, m := range clones {
			names, m.IsApproved = append(names, m.Name), choice == KeepClones
		}
		return nil
	})
	if err != nil || len(clones) == 0 {
		return nil, err
	}
	slices.Sort(names)
	switch choice {
	case "":
		const text = "machine %s stays, because clones have joined with a copy of its key and no token (%d): %.500s"
		return nil, webcore.Problemf(http.StatusConflict, CodeHasClones, text, id, len(names), strings.Join(names, ", ")).
			WithHint("if you know them all, set clones to keep; if the key may be stolen, to remove")
	case KeepClones:
		for _, m := range clones {
			// Log: The admin in `by` has let this clone outlast the machine whose key it had.
			s.Log.Info("clone kept", slog.String("name", m.Name), slog.String("id", m.ID()), slog.String("by", by))
		}
	}
	return names, nil
}

// ReplaceCopiedKey exchanges the key, which is that of another machine, for the one that a proposes. It shows token, or
// without one the key. The server at addrs, which may be nil, is asked first. No other process may change the keys meanwhile.
func (m *Member) ReplaceCopiedKey(ctx context.Context, addrs []string, token string, a Applicant) error {
	password, err := m.password()
	if err != nil {
		return err
	}
	kind, secret := Join, token
	if token == "" {
		kind, secret = member, password
	}
	a.CloneOf = hashOf(password)
	var g *Grant
	if addrs != nil {
		if c, err := Choose(ctx, Clients(addrs, m.Pin)); err == nil {
			c.Applicant = a
			if g, err = c.Enroll(ctx, kind, secret); err != nil && !errors.Is(err, ErrUnreachable) && !IsServerFault(err) {
				return err
			}
		}
	}
	if g == nil {
		if g, err = m.enrollAtAny(ctx, kind, secret, a); err != nil {
			return err
		}
	}
	if g.NodeKey == "" {
		return errors.New("the server has granted no key")
	}
	return writeFile(m.dir, keys.Node, []byte(g.NodeKey))
}

// A UseCheck reports whether a node answers that has the key with that hash, and runs in another boot of a system.
type UseCheck func(hash, boot string) bool

// SetUseCheck sets the function that answers [Member.IsUsedElsewhere].
func (s *Service) SetUseCheck(check UseCheck) { s.checkUse.Store(&check) }

// IsUsedElsewhere asks whether the key is in use outside the boot with that id.
func (m *Member) IsUsedElsewhere(ctx context.Context, boot string) (bool, error) {
	password, err := m.password()
	if err != nil {
		return false, err
	}
	g, err := m.enrollAtAny(ctx, member, password, Applicant{Boot: boot})
	return err == nil && g.IsUsedElsewhere, err
}
