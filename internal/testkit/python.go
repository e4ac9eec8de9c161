package testkit

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// BypassPythonLauncher puts the interpreter first in PATH if python3 is the launcher of a version manager. Such a
// launcher takes several times as long to start. TestMain calls it before it runs the tests.
func BypassPythonLauncher() {
	ctx, stop := context.WithTimeout(context.Background(), Timeout)
	defer stop()
	out, err := exec.CommandContext(ctx, "python3", "-S", "-c", "import sys; print(sys.executable)").Output()
	if err != nil {
		return // The tests that need Python report this.
	}
	dir := filepath.Dir(strings.TrimSpace(string(out)))
	// Moving a directory such as /usr/bin to the front would replace other programs, too.
	if filepath.IsAbs(dir) && !slices.Contains(filepath.SplitList(os.Getenv("PATH")), dir) {
		_ = os.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH")) // The name is valid.
	}
}

// WritePythonModule writes a module and its bytecode, as pip does. Compiling a large module takes most of the time that
// a short Python process needs. Python ignores the bytecode if the module changes, or if it is for another version.
// Without python3, the test skips.
func WritePythonModule(t testing.TB, path, source string) {
	t.Helper()
	code := compilePython(t, source)
	cache := filepath.Join(filepath.Dir(path), "__pycache__")
	compiled := filepath.Join(cache, strings.TrimSuffix(filepath.Base(path), "py")+code.tag+".pyc")
	err := errors.Join(os.MkdirAll(cache, 0o700), os.WriteFile(path, []byte(source), 0o600), os.WriteFile(compiled, code.data, 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

// bytecode is a compiled module of Python.
type bytecode struct {
	tag  string // The version of Python, as in the name of the file.
	data []byte
}

var (
	compiling sync.Mutex              // Guards bytecodes.
	bytecodes = map[string]bytecode{} // By source.
)

// compileScript compiles module.py, and prints a line with the tag and then the bytecode.
const compileScript = `
import py_compile, sys
py_compile.compile("module.py", "module.pyc", doraise=True, invalidation_mode=py_compile.PycInvalidationMode.CHECKED_HASH)
sys.stdout.buffer.write(sys.implementation.cache_tag.encode() + b"\n" + open("module.pyc", "rb").read())
`

// compilePython compiles each source once.
func compilePython(t testing.TB, source string) bytecode {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	compiling.Lock()
	defer compiling.Unlock()
	if code, ok := bytecodes[source]; ok {
		return code
	}
	cmd := exec.CommandContext(Soon(t), "python3", "-S", "-c", compileScript)
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	if err := os.WriteFile(filepath.Join(cmd.Dir, "module.py"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("compile a Python module: %v", err)
	}
	tag, data, _ := bytes.Cut(out, []byte("\n"))
	bytecodes[source] = bytecode{string(tag), data}
	return bytecodes[source]
}
