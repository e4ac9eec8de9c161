package enroll

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file decides which machines have a key (E10 to E13).

// maxMachines is low enough that a broker can try all keys for a login, which then takes up to 8 ms.
//
// Limit (cluster): Machines with a key of their own: {}, with absent ones. No further machine can join, until you remove
// some.
const maxMachines = 10_000

// idDigits is how many digits of its hash the id of a machine has.
const idDigits = 8

// The codes with which a server refuses a machine.
const (
	CodeRemoved = "machine-removed"
	codeFull    = "too-many-machines"
)

// A Machine is what the ledger knows of a machine that has a key of its own.
type Machine struct {
	Hash         string    `json:"hash"` // The SHA-256 of its password, in hex. It is no secret.
	Name         string    `json:"name,omitempty"`
	Key          string    `json:"key,omitempty"` // It is dropped with the removal.
	Joined       time.Time `json:"joined"`
	From         string    `json:"from,omitempty"`  // The address from which it has joined.
	Token        string    `json:"token,omitempty"` // The id of its join token, if it has used one.
	HadSharedKey bool      `json:"had_shared_key,omitempty"`
	Removal      Removal   `json:"removal,omitzero"`
	Policy
	Descent
}

// A Removal says who has removed a machine.
type Removal struct {
	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	// WasUp says that the machine ran then, so it may try its token again (E13).
	WasUp bool `json:"was_up,omitempty"`
}

// String completes a sentence that begins with the machine.
func (r Removal) String() string {
	return strings.TrimSuffix("was removed by "+r.By+": "+r.Reason, ": ")
}

// ID returns the name by which people tell m from others. It is no secret.
func (m *Machine) ID() string { return m.Hash[:idDigits] }

// IsRemoved reports whether the key of m is no longer valid.
func (m *Machine) IsRemoved() bool { return !m.Removal.At.IsZero() }

// hashOfKey returns the value of [Machine.Hash] for a key.
func hashOfKey(key keys.MachineKey) string { return hashOf(passwordOf(key)) }

// passwordOf returns what proves to a server that a request comes from the holder of key.
func passwordOf(key keys.MachineKey) string {
	return base64.RawURLEncoding.EncodeToString(key.Derive(keys.Enroll))
}

// checkMachines returns an error if machines from a file or another server cannot be used.
func checkMachines(all []Machine) error {
	for _, m := range all {
		if !hexHash().MatchString(m.Hash) {
			return errors.New("a machine has no hash")
		}
		if key, err := keys.ParseMachineKey(m.Key); !m.IsRemoved() && (err != nil || hashOfKey(key) != m.Hash) {
			return fmt.Errorf("the machine %s has a damaged key", m.ID())
		}
	}
	return nil
}

// mergeMachines returns all machines, each once, and sorted by their hashes. A removal is never undone (E11).
func mergeMachines(all []Machine) []Machine {
	byHash := make(map[string]Machine, len(all))
	for _, m := range all {
		known, ok := byHash[m.Hash]
		m.Policy = m.mergedWith(known.Policy)
		known.Policy = m.Policy
		m.Descent = mergeDescents(m.Descent, known.Descent)
		known.Descent = m.Descent
		if ok && !replaces(&m, &known) {
			m = known
		}
		byHash[m.Hash] = m
	}
	return removeClones(slices.SortedFunc(maps.Values(byHash), func(a, b Machine) int { return strings.Compare(a.Hash, b.Hash) }))
}

// replaces reports whether a wins over b, which has the same hash. All servers break a tie in the same way.
func replaces(a, b *Machine) bool {
	if *a == *b || a.IsRemoved() != b.IsRemoved() {
		return a.IsRemoved()
	}
	if a.Removal.IsExpiry() != b.Removal.IsExpiry() { // An expiry is forgotten, and an operator's removal must not be.
		return b.Removal.IsExpiry()
	}
	first, _ := json.Marshal(a) // It cannot fail.
	second, _ := json.Marshal(b)
	return string(first) > string(second)
}

// findMachine returns the machine with that hash among sorted ones, or nil.
func findMachine(all []Machine, hash string) *Machine {
	i, ok := slices.BinarySearchFunc(all, hash, func(m Machine, hash string) int { return strings.Compare(m.Hash, hash) })
	if !ok {
		return nil
	}
	return &all[i]
}

// admit adds m with that key, unless it is there already (E10). If the id of the key is taken, m gets spare. token is
// nil for a machine that has the shared key. code and why are set for a refusal: the cluster is full, or a removed
// machine tries its token again (E13).
func (l *Ledger) admit(m Machine, key, spare keys.MachineKey, token *Token) (_ Machine, code, why string) {
	hash := hashOfKey(key)
	switch known := findMachine(l.Machines, hash); {
	case known != nil && !known.IsRemoved():
		return *known, "", ""
	case slices.ContainsFunc(l.Machines, func(other Machine) bool { return other.ID() == hash[:idDigits] }):
		key = spare
	}
	valid := 0
	for _, other := range l.Machines {
		if !other.IsRemoved() {
			valid++
		}
		wasRemovedWhileUp := m.Name != "" && other.Name == m.Name && other.Removal.WasUp
		if wasRemovedWhileUp && token != nil && other.Token == token.ID() {
			return m, CodeRemoved, fmt.Sprintf("the machine %s %v, so it needs a new token", m.Name, other.Removal)
		}
	}
	if valid >= maxMachines {
		return m, codeFull, fmt.Sprintf("the cluster has %d machines already", maxMachines)
	}
	m.Hash, m.Key = hashOfKey(key), key.Text()
	if token != nil {
		m.Token = token.ID()
	}
	l.Machines = mergeMachines(append(l.Machines, m))
	return m, "", ""
}

// remove marks the machine with that hash as removed, and drops its key. It returns the machine, or nil. An earlier
// removal stays as it is, unless it is an expiry.
func (l *Ledger) remove(hash string, r Removal) *Machine {
	m := findMachine(l.Machines, hash)
	if m != nil && (!m.IsRemoved() || m.Removal.IsExpiry()) {
		m.Key, m.Removal = "", r
	}
	return m
}
