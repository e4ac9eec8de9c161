package enroll

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/identity"
)

// This file tells a server's own keys from a copy, which names servers that may still run elsewhere.

// These files are beside the directory of keys, so that they are not copied with it.
const (
	lastStartFile = "server.json"
	restoredFile  = "restored" // It has the id of the backup, if that is known.
	forkFile      = "fork"     // See [MarkFork].
)

// A LastStart says which server has last run in a state directory.
type LastStart struct {
	Server Server `json:"server"`
	Pin    Pin    `json:"pin"`
}

// LastStartIn returns the last start in stateDir. It is zero if none is known.
func LastStartIn(stateDir string) LastStart {
	var last LastStart
	if text, err := os.ReadFile(filepath.Join(stateDir, lastStartFile)); err != nil || json.Unmarshal(text, &last) != nil {
		return LastStart{}
	}
	return last
}

// HasRunIn reports whether a server has run in stateDir. Its node leaves a directory there.
func HasRunIn(stateDir string) bool {
	return exists(filepath.Join(stateDir, lastStartFile)) || exists(filepath.Join(stateDir, "node"))
}

// IsAt reports whether s has the name and the address of other.
func (s Server) IsAt(other Server) bool {
	return s.Name == other.Name && s.At(s.API) == other.At(other.API)
}

func (s *State) stateDir() string { return filepath.Dir(s.dir) }

// IsCopy reports whether the keys were last used in another state directory.
func (s *State) IsCopy() bool {
	self, err := s.storedSelf()
	if err != nil {
		return false
	}
	if last := LastStartIn(s.stateDir()); last.Pin != "" {
		return !self.IsAt(last.Server)
	}
	return !HasRunIn(s.stateDir())
}

// Self returns the address with which the server has last started. A copy of its keys has none, so that no command
// takes its directory for that server.
func (s *State) Self() (Server, error) {
	if s.IsCopy() {
		return Server{}, ErrNeverReady
	}
	return s.storedSelf()
}

// LastName returns the name of the server that has last started with these keys, here or elsewhere, or "".
func (s *State) LastName() string {
	self, _ := s.storedSelf() // It is zero then.
	return self.Name
}

// SaveSelf records that self runs with these keys in this state directory.
func (s *State) SaveSelf(self Server) error {
	if err := writeFile(s.dir, selfFile, encodeJSON(self)); err != nil {
		return err
	}
	err := writeFile(s.stateDir(), lastStartFile, encodeJSON(LastStart{self, s.Pin()}))
	if !s.IsCopy() { // The first start after an update must work on a full disk, too.
		return nil
	}
	return err
}

// Detach drops all addresses of servers, and keeps the tokens and machines. It marks no server as removed, because that
// would spread to the original cluster if the two ever met.
func (s *State) Detach() error {
	_, err := s.update(func(l *Ledger) error {
		l.Servers = nil
		l.Removals = nil // With one, --voters would not count the servers that have yet to join.
		return nil
	})
	if err != nil {
		return err
	}
	if err := MarkFork(s.stateDir()); err != nil {
		return err
	}
	// The server's own address goes last. Until then, the next start would detach again.
	return errors.Join(s.SaveFront(""), os.RemoveAll(filepath.Join(s.dir, selfFile)))
}

// MarkRestored records that stateDir was restored from the backup with that id, which may be empty.
func MarkRestored(stateDir, id string) error { return writeFile(stateDir, restoredFile, []byte(id)) }

// RestoredFrom returns what [MarkRestored] has recorded.
func RestoredFrom(stateDir string) (id string, isRestored bool) {
	id, err := readFile(stateDir, restoredFile, asText)
	return id, err == nil
}

// MarkFork records that the cluster in stateDir may run beside the one whose history it gets. It chooses the id that
// its store takes after each restore, so that a node can work for both.
func MarkFork(stateDir string) error {
	return writeFile(stateDir, forkFile, []byte(identity.New().String()))
}

// ForkIn returns the id that [MarkFork] has chosen, or zero. stateDir may be empty.
func ForkIn(stateDir string) (id identity.UUID) {
	if stateDir == "" {
		return id
	}
	if text, err := os.ReadFile(filepath.Join(stateDir, forkFile)); err != nil || id.UnmarshalText(text) != nil {
		return identity.UUID{}
	}
	return id
}
