package enroll

import (
	"errors"
	"io/fs"
	"os"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file takes the keys of a server into a backup, and out of it.

// backedUp lists the files that a backup has. A server makes its own certificate again, and gets its front from a flag.
var backedUp = [...]string{keys.Node, keys.Registrar, keys.Tokens, caFile, caKeyFile, ledgerFile, rosterFile, selfFile, namesFile, ownersFile, loginsFile, seededFile}

// Export returns the keys, tokens and machines of the cluster, as the contents of files by their names. It fails if one
// is damaged, because such a backup could not be restored.
func (s *State) Export() (map[string][]byte, error) {
	lock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	if _, err := OpenWhole(s.stateDir()); err != nil {
		return nil, err
	}
	files := make(map[string][]byte)
	for _, name := range backedUp {
		data, err := readFile(s.dir, name, asBytes)
		if err == nil {
			files[name] = data
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Import makes the keys of a server in stateDir, which has none, from the result of [State.Export]. They belong to the
// owner of stateDir.
func Import(stateDir string, files map[string][]byte) (*State, error) {
	dir := KeysIn(stateDir)
	if err := statedir.Mkdir(dir); err != nil {
		return nil, err
	}
	for _, name := range backedUp { // No name in the backup becomes a path.
		if data, ok := files[name]; ok {
			if err := writeFile(dir, name, data); err != nil {
				return nil, err
			}
		}
	}
	return OpenWhole(stateDir)
}

// OpenWhole is [Open], but also fails if the tokens cannot be read.
func OpenWhole(stateDir string) (*State, error) {
	s, err := Open(stateDir)
	if err != nil {
		return nil, err
	}
	if _, err := s.storedLedger(); err != nil {
		return nil, err
	}
	if _, err := keys.ListedTokens(s.dir); err != nil {
		return nil, err
	}
	return s, nil
}

// HintRestoreKeys says how the stopped server in stateDir gets its keys back.
func HintRestoreKeys(stateDir string) string {
	return "put back a copy of keys/, or take the keys from a backup with: tandem restore FILE --only keys --replace --state-dir " + usererr.Quote(stateDir)
}

// exists reports whether there is a file or directory at path.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
