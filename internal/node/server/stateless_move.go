package server

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file moves the state directory of a server into the database of copies without state.

// movedSuffix ends the name of a directory of keys that is in a database. Commands would otherwise make tokens there,
// which no copy knows.
const movedSuffix = ".moved"

var errFormerInUse = errors.New("a server still runs with these keys")

// A former is the state directory that a copy had before it kept no state.
type former struct {
	dir   string
	state *enroll.State // It is nil if there are no keys to move.
	lock  io.Closer
}

// openFormer locks dir, if that has the keys of a server. Otherwise it writes nothing. The caller must close the result.
func openFormer(dir string) (f *former, err error) {
	f = &former{dir: dir}
	if _, err := os.Stat(enroll.KeysIn(dir)); dir == "" || err != nil || !enroll.IsServer(dir) {
		return f, nil
	}
	if f.lock, err = enroll.LockDir(dir); errors.Is(err, statedir.ErrInUse) {
		return nil, usererr.Errorf(usererr.Failed, "stop it, or give another --state-dir", "%w: %s", errFormerInUse, dir)
	} else if err != nil {
		return nil, err
	}
	if f.state, err = enroll.OpenWhole(dir); errors.Is(err, enroll.ErrNoState) { // Another copy has just moved them.
		return f, nil
	} else if err != nil {
		f.close()
		return nil, explainDamagedKeys(err, dir)
	}
	if _, err := os.Stat(filepath.Join(dir, store.FileName)); err == nil {
		f.close()
		hint := "give another --state-dir; or stop all servers, and run for each: tandem database move " + usererr.Quote(dir) + " --database-file DATABASE"
		return nil, usererr.Errorf(usererr.Failed, hint, "the history and the queue in %s are not in the database", dir)
	}
	return f, nil
}

func (f *former) close() {
	if f.lock != nil {
		_ = f.lock.Close() // Nothing was written.
	}
}

// moveTo gives to the tokens and machines that only f has, and puts the keys of f aside.
func (f *former) moveTo(to *enroll.State, log *slog.Logger) error {
	if f.state == nil {
		return nil
	}
	if f.state.Pin() != to.Pin() {
		const hint = "give the database of that cluster, or another --state-dir"
		return usererr.Errorf(usererr.Failed, hint, "the database belongs to another cluster than the keys in %s", f.dir)
	}
	if err := to.Absorb(f.state); err != nil {
		return err
	}
	dir := enroll.KeysIn(f.dir)
	kept := dir + movedSuffix
	if err := errors.Join(os.RemoveAll(kept), os.Rename(dir, kept)); err != nil {
		return fmt.Errorf("the keys are in the database now, but cannot be put aside; start without their directory: %w", err)
	}
	// Log: The database has the keys, tokens and machines of this server now. No copy needs `path` any more.
	log.Info("keys moved into the database", slog.String("path", kept))
	return nil
}
