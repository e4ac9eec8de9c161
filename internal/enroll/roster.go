package enroll

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Roster is the part of the ledger that has the machines. It has a file of its own. It is never modified.
type Roster struct {
	Version  int       `json:"version"`
	Machines []Machine `json:"machines"` // Sorted by their hashes.

	keys   []keys.MachineKey // For each machine. That of a removed one is zero.
	clones cloneIndex
}

// readRoster returns the roster in dir. It is empty if no machine has a key yet.
func readRoster(dir string) (*Roster, error) {
	r, err := readFile(dir, rosterFile, parseRoster)
	if errors.Is(err, fs.ErrNotExist) {
		return &Roster{Version: formatVersion}, nil
	}
	return r, err
}

func parseRoster(text []byte) (*Roster, error) {
	r := new(Roster)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, err
	}
	if r.Version != formatVersion {
		return nil, fmt.Errorf("it has version %d, and this release knows only %d", r.Version, formatVersion)
	}
	if err := checkMachines(r.Machines); err != nil {
		return nil, err
	}
	r.Machines = mergeMachines(r.Machines)
	r.clones = indexClones(r.Machines)
	r.keys = make([]keys.MachineKey, len(r.Machines))
	for i, m := range r.Machines {
		if !m.IsRemoved() {
			r.keys[i], _ = keys.ParseMachineKey(m.Key) // It has just been checked.
		}
	}
	return r, nil
}

// Find returns the machine with that hash, also a removed one, or nil.
func (r *Roster) Find(hash string) *Machine { return findMachine(r.Machines, hash) }

// Identify returns the machine whose key the client of p has, or nil. A removed machine has none (E11).
func (r *Roster) Identify(p *keys.Proof) *Machine {
	for i := range r.Machines {
		if m := &r.Machines[i]; !m.IsRemoved() && r.keys[i].HasMade(p) {
			return m
		}
	}
	return nil
}
