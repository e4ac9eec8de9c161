package appcode

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	// Interval is how often to call [Watcher.Due]. Changed files are due when they have stayed the same for so long.
	Interval = 150 * time.Millisecond
	// saveTimeout is that time while a file is missing or empty.
	saveTimeout = time.Second
	// Limit (pools): Wait of calls for new code with `--reload`: {}. The old code answers until the new is ready.
	holdTimeout = 30 * time.Second
)

// ErrEdited ends a reload whose files have changed again.
var ErrEdited = errors.New("the code has changed again")

// A Watcher finds changes of code, and holds calls back until they are loaded. It compares the texts of files, because
// events differ between editors, and do not cross all mounts. The zero value watches nothing. It is safe for concurrent use.
type Watcher struct {
	mu        sync.Mutex
	files     map[string]*file
	folders   map[string]bool
	edited    time.Time // when a file was last seen to change
	isLoading bool
	hasFailed bool          // whether the last reload has failed
	released  chan struct{} // closed when calls may go on; nil if they need not wait
	deadline  time.Time     // when they go on anyway
}

// Due looks at the files, also at new modules in the watched folders. It returns the changed ones once the edits have
// paused, and nil until then.
func (w *Watcher) Due() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for folder := range w.folders {
		for _, path := range modulesIn(folder) {
			if w.files[path] == nil {
				w.files[path] = new(file)
			}
		}
	}
	changed := w.look()
	pause := Interval
	if slices.ContainsFunc(changed, func(path string) bool { return w.files[path].isHalfSaved() }) {
		pause = saveTimeout
	}
	if time.Since(w.edited) < pause {
		return nil
	}
	slices.Sort(changed)
	return changed
}

// look returns the files that need a reload, and holds or releases calls. mu is held.
func (w *Watcher) look() (changed []string) {
	for path, f := range w.files {
		if f.look(path) {
			w.edited = time.Now()
		}
		// The cause of a failure may lie elsewhere, as with a missing package. So any save then tries again.
		if f.now != f.tried || w.hasFailed && f.isTouched {
			changed = append(changed, path)
		}
	}
	switch mustWait := w.isLoading || len(changed) > 0; {
	case mustWait && w.released == nil:
		w.released = make(chan struct{})
		w.deadline = time.Now().Add(holdTimeout)
	case !mustWait && w.released != nil:
		close(w.released)
		w.released = nil
	}
	return changed
}

// Wait returns when all that was saved before has been loaded or refused, or after holdTimeout. It fails if ctx is done first.
func (w *Watcher) Wait(ctx context.Context) error {
	w.mu.Lock()
	if w.released == nil {
		w.look()
	}
	released, deadline := w.released, w.deadline
	w.mu.Unlock()
	if released == nil {
		return nil
	}
	select {
	case <-released:
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// Begin starts a reload, which lasts until [Watcher.End]. The context ends with [ErrEdited] at the next change, so
// that code which hangs does not hold up its correction. The caller must call stop.
func (w *Watcher) Begin(ctx context.Context) (_ context.Context, stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isLoading = true
	w.hasFailed = false
	w.look()
	for _, f := range w.files {
		f.tried = f.now
		f.isTouched = false
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep.For(ctx, Interval) == nil {
			if len(w.Due()) > 0 {
				cancel(ErrEdited)
			}
		}
	})
	return ctx, func() { cancel(nil); wg.Wait() }
}

// End watches the codes that the start or a reload has read. After a failure, it also keeps the files that it had.
// End(nil, false) releases all calls for good.
func (w *Watcher) End(codes []*Code, hasFailed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	files, folders := map[string]*file{}, map[string]bool{}
	if hasFailed {
		maps.Copy(files, w.files)
		maps.Copy(folders, w.folders)
	}
	for _, c := range slices.Backward(codes) { // If they differ in a file, the first has the outdated text.
		for path, text := range c.Sources {
			if files[path] == nil {
				files[path] = new(file)
			}
			files[path].tried = digestOf(text)
		}
		for _, folder := range c.Folders {
			folders[folder] = true
		}
	}
	w.files, w.folders = files, folders
	w.isLoading = false
	w.hasFailed = hasFailed
	w.look()
}
