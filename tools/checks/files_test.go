package checks

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// goFiles returns the paths of all Go files in the repository, with tests and with the modules within.
func goFiles(t *testing.T) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case !d.IsDir() && strings.HasSuffix(path, ".go"):
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(paths) == 0 {
		t.Error("no files found: the test looks in the wrong directory")
	}
	return paths
}

// eachFile calls f for every Go file of the module outside of its root that is
// not a test, with the file's package. Modules within are tools of ours.
func eachFile(t *testing.T, f func(path, pkg string)) {
	t.Helper()
	for _, path := range goFiles(t) {
		dir := filepath.Dir(path)
		if dir != "." && !isInOtherModule(dir) && !strings.HasSuffix(path, "_test.go") {
			f(path, filepath.ToSlash(dir))
		}
	}
}

func isInOtherModule(dir string) bool {
	return dir != "." && (exists(filepath.Join(dir, "go.mod")) || isInOtherModule(filepath.Dir(dir)))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
