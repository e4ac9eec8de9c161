package registrar

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Why a backup does not go into a state directory.
var (
	errHasHistory = errors.New("it has a history already")
	errHasKeys    = errors.New("it has keys already, which are damaged or of another cluster")
	errNoKeys     = errors.New("it has no keys")
)

// restoreDir puts a backup into a state directory. It prepares all parts in a directory of its own, so that a refusal
// or a bad file changes nothing.
func restoreDir(ctx context.Context, in io.Reader, to restoreTarget) (r restored, err error) {
	dir, err := statedir.OpenOwn(to.dir)
	if err != nil {
		return r, err
	}
	lock, err := dir.File(daemon.StateFile).Lock()
	if err != nil {
		return r, err
	}
	defer lock.Close()                        //nolint:errcheck // Nothing is written to it.
	work := filepath.Join(to.dir, ".restore") // A restore that was killed may have left it.
	if err := errors.Join(os.RemoveAll(work), statedir.Mkdir(work)); err != nil {
		return r, err
	}
	defer os.RemoveAll(work) //nolint:errcheck // The next restore removes it.
	sum := sha256.New()
	if err := r.prepareHistory(ctx, io.TeeReader(in, sum), to, work); err != nil {
		return r, err
	}
	if err := r.prepareKeys(to, work); err != nil {
		return r, err
	}
	// A server that only gets its keys back is still the same member of its cluster.
	if r.hasHistory || !enroll.HasRunIn(to.dir) {
		err = enroll.MarkRestored(to.dir, hex.EncodeToString(sum.Sum(nil)[:8]))
	}
	if isNewPlace := !enroll.HasRunIn(to.dir) && r.keptHistory == ""; err == nil && isNewPlace {
		err = enroll.MarkFork(to.dir)
	}
	// The keys come first. After a crash, the same command then keeps them, and adds the history.
	draft := enroll.KeysIn(work)
	if err == nil && r.hasKeys {
		err = dir.Install(draft, filepath.Base(draft), r.keptKeys)
	}
	if err == nil && r.hasHistory {
		err = dir.Install(filepath.Join(work, store.FileName), store.FileName, r.keptHistory)
	}
	return r, err
}

// prepareHistory reads the whole backup, and writes its history into the directory work if that is wanted.
func (r *restored) prepareHistory(ctx context.Context, in io.Reader, to restoreTarget, work string) (err error) {
	if to.only == onlyKeys {
		r.Backup, err = store.Check(ctx, in)
		return err
	}
	if r.keptHistory, err = to.asideName(filepath.Join(to.dir, store.FileName), errHasHistory); err != nil {
		return err
	}
	r.hasHistory = true
	r.Backup, err = store.Restore(ctx, in, work)
	return err
}

// prepareKeys writes the keys of the backup into the directory work, and decides whether the target gets them. Intact
// keys of the same cluster stay, because they know of later revocations, unless the user asks to replace just them.
func (r *restored) prepareKeys(to restoreTarget, work string) error {
	if len(r.Keys) == 0 && to.only == onlyKeys {
		return errNoKeys
	}
	if len(r.Keys) == 0 || to.only == onlyHistory {
		return nil
	}
	draft, err := enroll.Import(work, r.Keys)
	if err != nil {
		return fmt.Errorf("its keys: %w", err)
	}
	isForced := to.only == onlyKeys && to.replace
	if present, err := enroll.OpenWhole(to.dir); err == nil && present.Pin() == draft.Pin() && !isForced {
		return nil
	}
	if r.keptKeys, err = to.asideName(enroll.KeysIn(to.dir), errHasKeys); err != nil {
		return err
	}
	r.hasKeys = true
	if enroll.HasRunIn(to.dir) { // Its next start finds out whether it is one of the backup's servers.
		return nil
	}
	return draft.Detach()
}

// asideName returns where the file at path goes before it is replaced, or "" if there is none. Without --replace, the
// error matches refusal.
func (to restoreTarget) asideName(path string, refusal error) (string, error) {
	switch _, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", err
	case !to.replace:
		return "", fmt.Errorf("state directory %s: %w", to.dir, refusal)
	}
	return unusedName(path + ".replaced-" + time.Now().UTC().Format("20060102T150405Z")), nil
}
