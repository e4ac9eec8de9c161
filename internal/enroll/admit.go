package enroll

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file is the server's side of giving machines their keys, and of taking them back.

// TellTimeout is how long a request waits for the other servers. Those that miss a change get it from the upkeep.
const TellTimeout = 3 * time.Second

// An Applicant is a machine that asks for a key.
type Applicant struct {
	Name string `json:"name,omitempty"`
	// Key is a new one that it proposes, so that a request can be repeated.
	Key string `json:"key,omitempty"`
	// Password is that of the key which it has, if any. It keeps that key if it is its own, and valid.
	Password string `json:"password,omitempty"`
	// CloneOf is the hash of the key that it has found in a copy of another machine's directory.
	CloneOf string `json:"clone_of,omitempty"`
	// Boot, the id of the boot of its system, asks for [Grant].IsUsedElsewhere.
	Boot string `json:"boot,omitempty"`
	// RemoveAfter, unless it is zero, asks to be an ephemeral machine.
	RemoveAfter time.Duration `json:"remove_after,omitempty"`
}

// A Standing says what a server thinks of the key of a machine.
type Standing struct {
	IsShared  bool    `json:"shared,omitempty"`  // The machine can get one of its own.
	IsUnknown bool    `json:"unknown,omitempty"` // As after a restore of the server's keys.
	Removal   Removal `json:"removal,omitzero"`
	Name      string  `json:"name,omitempty"` // That of the machine.
	Policy
}

// standingOf returns the standing of the key that password is derived from. A request without one gets the zero
// Standing.
func (s *Service) standingOf(password string) Standing {
	if password == "" {
		return Standing{}
	}
	// The key of an expired machine counts as unknown, so that the machine uses its token again.
	if m := s.State.Roster().Find(hashOf(password)); m != nil && !m.Removal.IsExpiry() {
		return Standing{Removal: m.Removal, Name: m.Name, Policy: m.Policy}
	}
	isShared := isPassword(password, s.State.nodeKeys)
	return Standing{IsShared: isShared, IsUnknown: !isShared}
}

// enrollMember answers a machine that has joined before, and shows the password of its key instead of a token. The
// server certifies the host that the machine has dialed. A machine with the shared key, or a clone, can also get its own.
func (s *Service) enrollMember(r *http.Request, port Port, asked *request) (g *Grant, err error) {
	password := bearer(r)
	m, isShared := s.State.Roster().Find(hashOf(password)), isPassword(password, s.State.nodeKeys)
	switch {
	case m != nil && m.IsRemoved():
		return nil, s.refuse(r, CodeRemoved, "this machine "+m.Removal.String())
	case m == nil && !isShared:
		return nil, s.refuse(r, CodeUnknown, "the machine's key is not that of the cluster")
	}
	if m != nil && asked.Key == "" {
		removeAfter, err := removeAfterFor(asked.Applicant, nil)
		if err != nil {
			return nil, err
		}
		if _, err := s.State.makeEphemeral(m, removeAfter); err != nil {
			return nil, err
		}
	}
	g = &Grant{Info: s.info(port)}
	if check := s.checkUse.Load(); check != nil && m != nil && asked.Boot != "" {
		g.IsUsedElsewhere = (*check)(m.Hash, asked.Boot)
	}
	if m == nil || asked.CloneOf != m.Hash { // A clone must have the key of its original.
		asked.CloneOf = ""
	}
	if (isShared || asked.CloneOf != "") && asked.Key != "" {
		if g.NodeKey, err = s.keyFor(r, asked.Applicant, nil); err != nil {
			return nil, err
		}
	}
	return g, s.certify(asked.Host)
}

// keyFor admits a machine, tells the other servers, and returns the machine's key as the content of its file node
// (E10). token is nil if the machine has shown a key instead.
func (s *Service) keyFor(r *http.Request, a Applicant, token *Token) (string, error) {
	from, _, _ := net.SplitHostPort(r.RemoteAddr) // Without one, the machine has no address.
	m, err := s.State.Admit(a, from, token)
	if p, ok := errors.AsType[*webcore.Problem](err); ok && p.Code == CodeRemoved {
		return "", s.refuse(r, p.Code, p.Detail)
	}
	if err != nil {
		return "", err
	}
	by := "the shared key"
	if token != nil {
		by = token.describe()
	} else if a.CloneOf != "" {
		by = "the key of machine " + a.CloneOf[:idDigits]
	}
	// Log: The machine at `peer` has got a key of its own. `id` is that of `tandem machines`, and `by` is what has let it in.
	s.Log.Info("machine has a key", slog.String("name", m.Name), slog.String("id", m.ID()), slog.String("by", by), slog.String("peer", r.RemoteAddr))
	ctx, stop := context.WithTimeout(r.Context(), TellTimeout)
	defer stop()
	_ = s.State.Tell(ctx) // The machine may connect to any server. One that is away hears of it later.
	return m.Key, nil
}

// Admit adds a machine at the address from to the ledger, unless it is there. A refusal is a [*webcore.Problem]. The
// machine gets the key that it proposes, or a new one if that cannot be used. token is nil if it has shown the shared
// key, or that of a.CloneOf, instead.
func (s *State) Admit(a Applicant, from string, token *Token) (m Machine, err error) {
	if err := identity.CheckName(a.Name); err != nil && a.Name != "" {
		return m, webcore.Problemf(http.StatusBadRequest, "name", "the name of the machine: %v", err)
	}
	removeAfter, err := removeAfterFor(a, token)
	if err != nil {
		return m, err
	}
	if known := s.Roster().Find(hashOf(a.Password)); known != nil && !known.IsRemoved() {
		if err := s.approve(known, token); err != nil {
			return m, err
		}
		return s.makeEphemeral(known, removeAfter)
	}
	spare := keys.NewMachineKey()
	key, err := keys.ParseMachineKey(a.Key)
	if err != nil || isPassword(passwordOf(key), s.nodeKeys) {
		key = spare
	}
	m = Machine{Name: a.Name, Joined: time.Now().UTC().Truncate(time.Second), From: from, HadSharedKey: token == nil || isPassword(a.Password, s.nodeKeys)}
	m.RemoveAfter = removeAfter
	_, err = s.update(func(l *Ledger) error {
		if a.CloneOf != "" {
			m = l.asClone(m, key, a.CloneOf, token != nil)
		}
		var code, why string
		switch m, code, why = l.admit(m, key, spare, token); code {
		case "":
			return nil
		case codeFull:
			return webcore.Problemf(http.StatusConflict, code, "%s", why).WithHint("remove absent ones with: tandem machines remove --absent-for 30d")
		default:
			return webcore.Problemf(http.StatusUnauthorized, code, "%s", why)
		}
	})
	return m, err
}

// ErrNoMachine says that the roster has no machine with a hash.
var ErrNoMachine = errors.New("the cluster has no such machine")

// Remove takes the key of the machine with that hash back on this server (E11). [State.Tell] does it on the others.
func (s *Service) Remove(hash string, r Removal) (removed Machine, err error) {
	r.At = time.Now().UTC().Truncate(time.Second)
	_, err = s.State.update(func(l *Ledger) error {
		m := l.remove(hash, r)
		if m == nil {
			return ErrNoMachine
		}
		removed = *m
		return nil
	})
	if err == nil {
		s.expelRemoved()
	}
	return removed, err
}

// OnRemoval sets the function that disconnects the machines that were removed. It is called after each change that may
// have removed one.
func (s *Service) OnRemoval(expel func()) { s.expel.Store(&expel) }

func (s *Service) expelRemoved() {
	if expel := s.expel.Load(); expel != nil {
		(*expel)()
	}
}
