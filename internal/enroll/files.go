package enroll

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// The files of this package in a directory of keys.
const (
	caFile      = "ca.crt"
	caKeyFile   = "ca.key"
	certFile    = "tls.crt"
	keyFile     = "tls.key"
	ledgerFile  = "ledger.json"
	rosterFile  = "machines.json"
	selfFile    = "self.json"
	namesFile   = "names"
	ownersFile  = "owners"
	loginsFile  = "logins"
	nextKeyFile = "node.next"
	clusterFile = "cluster.json"
)

// KeysIn returns the directory of keys in a state directory.
func KeysIn(stateDir string) string { return filepath.Join(stateDir, "keys") }

// ErrNoState says that a state directory belongs to no cluster yet.
var ErrNoState = errors.New("it belongs to no cluster")

const hintDamaged = "restore the state directory from a backup; or move it away, and join the cluster again"

// readFile returns what parse makes of a file in dir. The error is a [*keys.Error].
func readFile[T any](dir, name string, parse func([]byte) (T, error)) (v T, err error) {
	path := filepath.Join(dir, name)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return v, &keys.Error{Path: path, Err: fs.ErrPermission, Hint: "run this as the user who owns the state directory, or as root"}
	case err == nil:
		v, err = parse(text)
	}
	if err != nil {
		return v, &keys.Error{Path: path, Err: err, Hint: hintDamaged}
	}
	return v, nil
}

func asText(data []byte) (string, error) { return usertext.Decode(data), nil }

func asBytes(data []byte) ([]byte, error) { return data, nil }

// writeFile replaces a file in dir, so that only the owner of dir can read it. It leaves a file alone that has
// this content, so that a restart needs no room on the disk.
func writeFile(dir, name string, data []byte) error {
	path := filepath.Join(dir, name)
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	return keys.Replace(path, data)
}

func encodeJSON(v any) []byte {
	text, _ := json.MarshalIndent(v, "", "  ") // It fails for none of our types.
	return append(text, '\n')
}

// checkKeys returns [ErrNoState] if dir is missing, and an error if it lacks the file that shows its role.
func checkKeys(dir, file, role string) error {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state directory %s: %w", filepath.Dir(dir), ErrNoState)
	}
	if _, err := os.Stat(filepath.Join(dir, file)); errors.Is(err, fs.ErrNotExist) {
		return &keys.Error{Path: dir, Err: fmt.Errorf("it has no %s, so it is not that of %s", file, role), Hint: "give --state-dir another directory"}
	}
	return nil
}

// createKeys makes dir with what fill writes. After a crash, dir has either all files or does not exist.
func createKeys(dir string, fill func(dir string) error) error {
	draft := dir + ".new"
	if err := errors.Join(os.RemoveAll(draft), os.MkdirAll(draft, 0o700)); err != nil {
		return err
	}
	if err := errors.Join(statedir.KeepOutOfGit(draft), fill(draft)); err != nil {
		return errors.Join(err, os.RemoveAll(draft))
	}
	parent, err := statedir.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	return parent.Install(draft, filepath.Base(dir), "")
}

// writeFiles replaces the given files in dir, so that only the owner of dir can read them.
func writeFiles(dir string, files map[string]string) error {
	for name, text := range files {
		if err := writeFile(dir, name, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}
