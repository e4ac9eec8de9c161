package appcode

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func save(t *testing.T, path, text string) {
	t.Helper()
	if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(text), 0o600) != nil {
		t.Fatal("cannot write", path)
	}
}

// watching runs test with a watcher of one file and its folder.
func watching(t *testing.T, test func(t *testing.T, w *Watcher, path string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "app.py")
		save(t, path, "old")
		w := new(Watcher)
		w.End([]*Code{{Sources: map[string][]byte{path: []byte("old")}, Folders: []string{dir}}}, false)
		test(t, w, path)
	})
}

func wantDue(t *testing.T, w *Watcher, want ...string) {
	t.Helper()
	w.Due()
	time.Sleep(Interval)
	if got := w.Due(); !slices.Equal(got, want) {
		t.Errorf("due are %q, want %q", got, want)
	}
}

func TestWatcher_ignoresWhatEditorsDoOnTheWay(t *testing.T) {
	t.Parallel()
	watching(t, func(t *testing.T, w *Watcher, path string) {
		if err := os.Rename(path, path+"~"); err != nil {
			t.Fatal(err)
		}
		wantDue(t, w)
		save(t, path, "")
		wantDue(t, w)
		save(t, path, "old")
		save(t, filepath.Join(path, "..", ".#app.py"), "lock")
		wantDue(t, w)
		added := filepath.Join(path, "..", "added.py")
		save(t, added, "new")
		wantDue(t, w, added)
	})
}

func TestWatcher_findsASaveDuringTheReload(t *testing.T) {
	t.Parallel()
	watching(t, func(t *testing.T, w *Watcher, path string) {
		save(t, path, "one")
		_, stop := w.Begin(t.Context())
		stop()
		save(t, path, "two")
		w.End([]*Code{{Sources: map[string][]byte{path: []byte("one")}}}, false)
		wantDue(t, w, path)
		begun := time.Now()
		if err := w.Wait(t.Context()); err != nil || time.Since(begun) != holdTimeout-Interval {
			t.Errorf("Wait returns %v after %v, want nil at the limit", err, time.Since(begun))
		}
	})
}

func TestWatcher_triesBrokenCodeAgainOnlyAfterASave(t *testing.T) {
	t.Parallel()
	watching(t, func(t *testing.T, w *Watcher, path string) {
		save(t, path, "bad")
		_, stop := w.Begin(t.Context())
		stop()
		w.End(nil, true)
		wantDue(t, w)
		if err := os.Chtimes(path, time.Now(), time.Now()); err != nil {
			t.Fatal(err)
		}
		wantDue(t, w, path)
	})
}

func TestOfCommand_changesOnlyWithWhatIsImported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	command := []string{"node", "main.mjs"}
	save(t, filepath.Join(dir, "main.mjs"), `import a from "./a.js"; import "./m.mjs"; import "@b/c/d"; require('./e'); writeFile("./data.json"); fork(join(here, "child.js"))`)
	for file, counts := range map[string]bool{
		"a.ts": true, "m.mts": true, "node_modules/@b/c/lib/x.js": true, "e/index.js": true, "child.js": true,
		"data.json": false, "caller.mjs": false, "node_modules/other/x.js": false,
	} {
		before := OfCommand(command, dir)
		save(t, filepath.Join(dir, file), "1")
		if after := OfCommand(command, dir); !after.IsComplete() || (after.Version() != before.Version()) != counts {
			t.Errorf("after %s, the code is %+v; want a new version: %v", file, after, counts)
		}
	}
	if OfCommand([]string{"node", "-r", "./setup", "main.mjs"}, dir).IsComplete() {
		t.Error("code that a flag adds to counts as complete")
	}
	save(t, filepath.Join(dir, "a.ts"), "await import(name)")
	if OfCommand(command, dir).IsComplete() {
		t.Error("code with a computed import counts as complete")
	}
}

func TestOfCommand_followsAnNPMScriptOfOneStep(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	save(t, filepath.Join(dir, "package.json"), `{"scripts": {"start": "tsx w.ts", "quoted": "tsx 'w.ts'",
		"steps": "tsc && node w.js", "prebuilt": "tsc", "built": "node w.js"}}`)
	file := filepath.Join(dir, "w.ts")
	save(t, file, "1")
	for _, command := range [][]string{{"npm", "start"}, {"npm", "run", "--silent", "quoted"}} {
		if code := OfCommand(command, dir); code == nil || code.Sources[file] == nil || code.IsComplete() {
			t.Errorf("the code of %v is %+v; want partial code with w.ts", command, code)
		}
	}
	for _, command := range [][]string{{"npm"}, {"npm", "run", "steps"}, {"npm", "run", "built"}, {"make", "start"}} {
		if code := OfCommand(command, dir); code != nil {
			t.Errorf("the code of %v is %+v; want none", command, code)
		}
	}
}
