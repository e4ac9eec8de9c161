package keys

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/statedir"
)

// Create makes a keys directory at dir, with new keys, one admin token and a new [ID]. It never overwrites keys or
// tokens: if such a file exists, the error names it.
func Create(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory of keys: %w", err)
	}
	for _, name := range []string{Node, Registrar, Tokens} {
		if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			return &Error{filepath.Join(dir, name), fs.ErrExist, "choose another directory; tandem keys rotate --step add, use and drop replace keys that are in use"}
		}
	}
	if err := statedir.KeepOutOfGit(dir); err != nil {
		return err
	}
	admin := "admin admin" + nameMark + rand.Text() + "\n" // No hash, since commands read their token here.
	for name, text := range map[string][]byte{
		Node:      formatKeyring([][]byte{random()}),
		Registrar: formatKeyring([][]byte{random()}),
		Tokens:    []byte("# Scopes (observe, tools, call, cancel, admin), a space, and a token or its hash.\n" + admin),
	} {
		if err := writeNew(filepath.Join(dir, name), text); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, IDFile), []byte(rand.Text()+"\n"), 0o600)
}

// IDFile has the [ID] of a directory.
const IDFile = "tandem-id"

// ID returns a text that is new after each [Create] in dir, and that a rotation keeps. It is no secret, and is empty
// for keys that were made in another way.
func ID(dir string) string {
	if dir == "" {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(dir, IDFile)) // The file is optional, and may have any mode.
	return strings.TrimSpace(string(text))
}

// ClusterFingerprints returns the values by which a database recognizes the cluster with the keys in dir: the
// fingerprints of ring, which is that of the registrars, and the [ID] if there is one. During a key rotation, all
// registrars share at least one key. The id also outlasts a rotation during which no registrar runs.
func ClusterFingerprints(dir string, ring *Keyring) []string {
	all := ring.Fingerprints()
	if id := ID(dir); id != "" {
		all = append(all, hex.EncodeToString([]byte(id))) // The file may hold bytes that no text column takes.
	}
	return all
}

func random() []byte {
	key := make([]byte, keySize)
	_, _ = rand.Read(key) // It never fails.
	return key
}

// writeNew creates a file that only its owner can access. It fails if the file exists.
func writeNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write keys: %w", err)
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
