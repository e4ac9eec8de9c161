package keys

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// A Step is one step of a key rotation: [Add], [Use] or [Drop].
type Step func(ring [][]byte) ([][]byte, error)

// Add appends a new key after the one in use. Processes then accept it, but do not use it yet.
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

// Change applies step to both keyrings in dir. If either one refuses the step, neither is changed.
func Change(dir string, step Step) error {
	after := make(map[string][]byte)
	for _, name := range []string{Node, Registrar} {
		path := filepath.Join(dir, name)
		text, err := readText(path, maxFile)
		if err != nil {
			return err
		}
		ring, err := parseKeyring(text)
		if err == nil {
			ring, err = step(ring)
		}
		if err != nil {
			return &Error{path, err, "tandem keys --help tells the order: add, use, drop"}
		}
		after[path] = formatKeyring(ring)
	}
	files := make(map[*os.File][]byte)
	for path, text := range after { // Open both files before changing either.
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

// overwrite replaces the contents of f in place, which keeps its owner and mode: the processes may run as another
// user. A process that reads a partial write reads the file again a moment later.
func overwrite(f *os.File, text []byte) error {
	_, err := f.WriteAt(text, 0)
	if err == nil {
		err = f.Truncate(int64(len(text)))
	}
	return errors.Join(err, f.Sync())
}
