package keys

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// A Step changes a keyring, so that in the end another key is in use.
type Step func(ring [][]byte) ([][]byte, error)

// Add puts a fresh key behind the one that is used. Processes take it from then on,
// but do not use it.
func Add(ring [][]byte) ([][]byte, error) {
	if len(ring) == maxKeys {
		return nil, errors.New("it holds a second key already: use or drop that first")
	}
	return [][]byte{ring[0], random()}, nil
}

// Use makes the second key the one that is used. All processes must have it.
func Use(ring [][]byte) ([][]byte, error) {
	if len(ring) < maxKeys {
		return nil, errors.New("it holds one key: add another first")
	}
	return [][]byte{ring[1], ring[0]}, nil
}

// Drop removes the key that is not used. No process may use it any more.
func Drop(ring [][]byte) ([][]byte, error) {
	if len(ring) < maxKeys {
		return nil, errors.New("it holds one key, which is in use")
	}
	return ring[:1], nil
}

// Change takes a step with both keyrings of dir, or with none.
func Change(dir string, step Step) error {
	after := make(map[string][]byte)
	for _, name := range []string{Node, Registrar} {
		path := filepath.Join(dir, name)
		text, err := readText(path, maxFile)
		if err != nil {
			return err
		}
		ring, err := parseRing(text)
		if err == nil {
			ring, err = step(ring)
		}
		if err != nil {
			return &Error{path, err, "registrar keys --help tells the order: add, use, drop"}
		}
		after[path] = formatRing(ring)
	}
	files := make(map[*os.File][]byte)
	for path, text := range after { // All are open before one is changed.
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return fmt.Errorf("change keys: %w", err)
		}
		defer f.Close()
		files[f] = text
	}
	for f, text := range files {
		if err := overwrite(f, text); err != nil {
			return fmt.Errorf("change keys: %w", err)
		}
	}
	return nil
}

// overwrite changes what a file holds, and not who may read it: the processes may run
// as another user. Who reads half of a change reads again a moment later.
func overwrite(f *os.File, text []byte) error {
	_, err := f.WriteAt(text, 0)
	if err == nil {
		err = f.Truncate(int64(len(text)))
	}
	return errors.Join(err, f.Sync())
}
