package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/appcode"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/process"
)

// importTimeout is how long Python may take to import an app. Some modules load a model at their top.
const importTimeout = 10 * time.Minute

// maxSettings bounds the settings of an app together with the report of its code, which has all of its own modules.
const maxSettings = settings.MaxJSON + 256<<20

const hintInstall = "run that Python with `-m pip install ./clients/python` in a clone of Tandem, see docs/install.md; or name another with --python"

// A python is the interpreter that runs apps.
type python struct {
	path   string
	origin string // why it was chosen
}

// String names p for errors.
func (p python) String() string { return cli.Quote(p.path) + " (" + p.origin + ")" }

// choosePython returns the interpreter for the value of --python.
func choosePython(flag string) (python, error) {
	self, _ := os.Executable() // Without it, there is no environment beside it.
	p := findPython(flag, self, os.Getenv("VIRTUAL_ENV"))
	path, err := exec.LookPath(p.path)
	if err != nil {
		return p, cli.Errorf(cli.Usage, "install Python and Tandem's package for it, see docs/install.md; or name its program with --python", "Python %v: %w", p, errors.Unwrap(err))
	}
	p.path = path
	return p, nil
}

// findPython returns the first of these: the interpreter in flag, the one beside this binary at self, that of the active
// virtual environment, and python3. A Python beside the binary counts only in an environment of Python or conda,
// because /usr/bin has both programs by chance.
func findPython(flag, self, active string) python {
	inside := filepath.Join("bin", "python")
	if runtime.GOOS == "windows" {
		inside = filepath.Join("Scripts", "python.exe")
	}
	root := filepath.Dir(filepath.Dir(self))
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(root, name))
		return err == nil
	}
	isEnvironment := has("pyvenv.cfg") || has("conda-meta")
	switch {
	case flag != "":
		return python{flag, "from --python"}
	case self != "" && has(inside) && isEnvironment:
		return python{filepath.Join(root, inside), "beside this command"}
	case active != "":
		return python{filepath.Join(active, inside), "from $VIRTUAL_ENV"}
	}
	return python{"python3", "from $PATH"}
}

// askSettings returns the settings of the named app as JSON. If that fails, Python's explanation goes to stderr. Its other
// output is dropped, because each worker prints the same when it imports the app. code may be nil, and may come with an
// error. hiding may be nil, too.
func (p python) askSettings(ctx context.Context, app string, hiding *process.Hiding, stderr io.Writer) (text []byte, code *appcode.Code, err error) {
	rights := &process.Restrictions{Hiding: hiding, Withhold: secrets.Variables()} // Like a worker, it gets neither secrets nor the right to change its user.
	if err := rights.Prepare(); err != nil {
		return nil, nil, fmt.Errorf("app %s: %w", app, err)
	}
	limited, stop := context.WithTimeoutCause(ctx, importTimeout, fmt.Errorf("it was not imported within %v", importTimeout))
	defer stop()
	out, errOut := &tailBuffer{max: maxSettings}, &tailBuffer{max: 64 << 10}
	exit, err := runToEnd(limited, process.Command{
		Path: p.path, Args: []string{"-m", "tandem", "settings", app}, Env: []string{"TANDEM_CODE_REPORT=1"}, Stdout: out, Stderr: errOut,
		Restrictions: rights,
	})
	switch {
	case err == nil:
		return p.readSettings(app, exit, out.data, strings.TrimSpace(string(errOut.data)), stderr)
	case limited.Err() != nil:
		return nil, nil, fmt.Errorf("app %s: %w", app, context.Cause(limited))
	}
	return nil, nil, fmt.Errorf("app %s: run Python %v: %w", app, p, err)
}

// runToEnd runs a program, and kills it when ctx is done.
func runToEnd(ctx context.Context, command process.Command) (exit process.Exit, err error) {
	group := process.NewGroup()
	defer func() { err = errors.Join(err, group.Close(ctx)) }()
	tree, err := group.StartTree(ctx, command)
	if err != nil {
		return exit, err
	}
	select {
	case <-tree.Done():
		return tree.Exit(), nil
	case <-ctx.Done():
		return exit, context.Cause(ctx)
	}
}

// readSettings picks the settings of app and the report of its code from out, the standard output of Python. If there
// are none, it returns an error, and copies explanation, Python's standard error, to stderr where that helps.
func (p python) readSettings(app string, exit process.Exit, out []byte, explanation string, stderr io.Writer) (text []byte, code *appcode.Code, err error) {
	for line := range bytes.SplitSeq(out, []byte("\n")) { // Imports may print, too.
		switch {
		case bytes.HasPrefix(line, []byte(`{"`)):
			text = line
		case bytes.HasPrefix(line, []byte(`code {"`)):
			if err := json.Unmarshal(line[len("code "):], &code); err != nil {
				return nil, nil, fmt.Errorf("app %s: read the list of its files: %w", app, err)
			}
		}
	}
	if exit.Code == 0 && text != nil {
		return text, code, nil
	}
	// Python quotes the names of other modules.
	if strings.Contains(explanation, "No module named tandem") {
		return nil, code, cli.Errorf(cli.Failed, hintInstall, "app %s: Python %v lacks the package tandem-actors", app, p)
	}
	if explanation == "" {
		return nil, code, cli.Errorf(cli.Failed, hintInstall, "app %s: Python %v has printed no settings: %v", app, p, exit)
	}
	fmt.Fprintln(stderr, explanation)
	return nil, code, cli.Errorf(cli.Failed, "its output says why; --python names another Python", "app %s: Python %v could not load it: %v", app, p, exit)
}

// A tailBuffer keeps at least the last max bytes that were written to it, and at most twice as many.
type tailBuffer struct {
	data []byte
	max  int
}

// Write takes one line, and joins the parts of a long one again. It never fails.
func (b *tailBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), process.MaxLine-1)]...)
	if len(b.data) > 2*b.max {
		b.data = slices.Clone(b.data[len(b.data)-b.max:])
	}
	return len(p), nil
}
