package registrar

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const hintReadyFile = "give --ready-file a path in a directory that exists and that you can write to"

// maxReadyFile is the size in bytes above which a file cannot be a ready file.
const maxReadyFile = 16 << 10

// A readyFile publishes the addresses of a registrar to other programs. The file exists while the registrar is ready.
type readyFile struct {
	path string // If empty, there is no file.
	text []byte // the content that this registrar wrote, or nil
}

// check returns an error if writing the file would destroy other data. Two kinds of file may be replaced: the ready
// file that a killed registrar left behind, and an empty file, such as mktemp creates.
func (f *readyFile) check() error {
	if f.path == "" {
		return nil
	}
	info, err := os.Lstat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return usererr.HintOS(err, hintReadyFile)
	}
	if info.Mode().IsRegular() && info.Size() <= maxReadyFile {
		text, err := os.ReadFile(f.path)
		if err != nil {
			return usererr.HintOS(err, hintReadyFile)
		}
		if isReadyFile(text) {
			return nil
		}
	}
	return cli.Errorf(cli.Usage, "give --ready-file a new path, or remove what is there", "--ready-file: %s exists and is not the ready file of a registrar", f.path)
}

// isReadyFile reports whether text is empty or was written by a registrar.
func isReadyFile(text []byte) bool {
	if len(text) == 0 {
		return true
	}
	var r daemon.Ready
	if json.Unmarshal(text, &r) != nil {
		return false
	}
	return r.PID > 0 && r.HTTPURL != "" && r.GossipAddr != ""
}

// write atomically writes r to the file.
func (f *readyFile) write(r daemon.Ready) error {
	if f.path == "" {
		return nil
	}
	if err := f.check(); err != nil {
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	text = append(text, '\n')
	if err := statedir.Replace(f.path, text, 0o644); err != nil {
		return usererr.HintOS(err, hintReadyFile)
	}
	f.text = text
	return nil
}

// remove removes the file, unless another registrar has replaced it.
func (f *readyFile) remove() error {
	if f.text == nil {
		return nil
	}
	text, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !bytes.Equal(text, f.text) {
		return nil
	}
	if err == nil {
		err = os.Remove(f.path)
	}
	return usererr.HintOS(err, hintReadyFile)
}
