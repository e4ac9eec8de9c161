//go:build linux

package manual

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// commandTimeout is how long a command may take, or how long it is repeated.
const commandTimeout = 90 * time.Second

func TestPages(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ip"); err != nil || os.Getuid() != 0 || testing.Short() {
		t.Skip("the machines of a page need root and the program ip, and take too long for -short")
	}
	if out, err := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--mount-proc", "--fork", "true").CombinedOutput(); err != nil {
		t.Skipf("the machines of a page need namespaces: %v: %s", err, out)
	}
	dependOnProduct(t)
	bin := os.Getenv("TANDEM_TEST_BIN")
	if bin == "" {
		bin = t.TempDir()
		if out, err := exec.CommandContext(t.Context(), "go", "build", withoutSymbols, collectLess, "-o", bin, "../../cmd/tandem").CombinedOutput(); err != nil {
			t.Fatalf("build tandem: %v\n%s", err, out)
		}
	}
	root, _ := filepath.Abs("../..") // It has worked for go test.
	path, pythons := bin, filepath.SplitList(os.Getenv("TANDEM_TEST_PYTHON"))
	if len(pythons) > 0 {
		path += ":" + filepath.Dir(pythons[len(pythons)-1])
	}
	env := []string{
		"PATH=" + path + ":" + os.Getenv("PATH"), "REPOSITORY=" + root,
		"PYTHONPATH=" + root + "/clients/python/src", "PYTHONPYCACHEPREFIX=" + t.TempDir(), "PYTHONUNBUFFERED=1",
	}
	env = append(env, goEnv(t)...)
	offline := fetchModules(t, root)
	program, commands := stepsOfREADME(t)
	t.Run("README-program", func(t *testing.T) {
		t.Parallel()
		if offline != nil {
			t.Skip(offline)
		}
		followPage(t, "README.md", program, append([]string{"CLONE=" + root}, env...))
	})
	t.Run("README-commands", func(t *testing.T) {
		t.Parallel()
		followPage(t, "README.md", commands, env)
	})
	for _, name := range slices.Concat(pagesOf(t, "Start"), pagesOf(t, "Guides"), pagesOf(t, "Go")) {
		t.Run(strings.TrimSuffix(name, ".md"), func(t *testing.T) {
			t.Parallel()
			steps, err := parse(read(t, "docs/"+name))
			if err != nil {
				t.Fatalf("docs/%s: %v", name, err)
			}
			for _, s := range steps {
				if _, err := exec.LookPath(s.text); s.kind == "needs" && err != nil {
					t.Skipf("%s is not installed", s.text)
				}
				if s.kind == "file" && strings.HasSuffix(s.text, ".py") && len(pythons) == 0 {
					t.Skip("$TANDEM_TEST_PYTHON names no interpreter; .ci/python installs some")
				}
				if strings.Contains(s.text, "go mod tidy") && offline != nil {
					t.Skip(offline)
				}
			}
			followPage(t, "docs/"+name, steps, env)
		})
	}
}

// stepsOfREADME returns the steps of README.md: those that save and run its Go program, and the tandem commands that
// follow. The README has no comments that steer the test, so each query is repeated until it prints what the README shows.
func stepsOfREADME(t *testing.T) (program, commands []step) {
	t.Helper()
	steps, err := parse(strings.ReplaceAll(read(t, "README.md"), "```sh", "```text"))
	if err != nil {
		t.Fatalf("README.md: %v", err)
	}
	isQuery := regexp.MustCompile(`^tandem (actors|ps|explain)\b`).MatchString
	for i := range steps {
		steps[i].repeats = isQuery(steps[i].text)
	}
	first := slices.IndexFunc(steps, func(s step) bool { return strings.HasPrefix(s.text, "tandem ") })
	if first <= 0 {
		t.Fatal("README.md must show a Go program, and then tandem commands")
	}
	return steps[:first], steps[first:]
}

// followPage does the steps of a page on new machines.
func followPage(t *testing.T, page string, steps []step, env []string) {
	t.Helper()
	r := &reader{T: t, page: page, machines: startMachines(t, env), words: map[string]string{}}
	for _, r.step = range steps {
		r.follow()
	}
}

// dependOnProduct lists the folders of the product. The test imports none of it, so go test would otherwise repeat a
// cached result after the product has changed.
func dependOnProduct(t *testing.T) {
	t.Helper()
	other := regexp.MustCompile(`^(\.\w.*|bin|dist|e2e|node_modules|__pycache__)$`)
	err := fs.WalkDir(os.DirFS("../.."), ".", func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && other.MatchString(d.Name()) {
			return fs.SkipDir
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A reader does what a page says.
type reader struct {
	*testing.T
	page     string
	step     step
	machines *machines
	running  []*process        // the commands that keep running
	words    map[string]string // what the placeholders stand for
}

// follow does the current step.
func (r *reader) follow() {
	switch s := r.step; s.kind {
	case "file":
		r.save()
	case "not run":
		r.Logf("%s:%d is not run: %s", r.page, s.line, s.text)
	case "printed by":
		r.awaitLines(r.find(s.text))
	case "Ctrl-C in":
		p := r.find(s.text)
		p.interrupt()
		r.awaitEnd(p)
	case "command", "run":
		r.runCommand()
	}
}

func (r *reader) save() {
	text := r.fill(strings.Join(r.step.lines, "\n") + "\n")
	for _, machine := range []string{"a", "b", "c"} {
		name := filepath.Join(r.machines.dir, machine, r.step.text)
		_ = os.MkdirAll(filepath.Dir(name), 0o700) // If it fails, so does WriteFile.
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			r.Fatalf("%s:%d: %v", r.page, r.step.line, err)
		}
	}
}

// fill replaces the placeholders that are known.
func (r *reader) fill(text string) string {
	for name, word := range r.words {
		text = strings.ReplaceAll(text, "<"+name+">", word)
	}
	return text
}

var showsError = regexp.MustCompile(`(?i)error|canceled|failed|timeout`).MatchString

func (r *reader) runCommand() {
	s := r.step
	if strings.Contains(s.text, "# keep it running") {
		p := r.machines.start(r.T, s.machine, r.fill(s.text), true)
		r.running = append(r.running, p)
		r.awaitLines(p)
		return
	}
	for deadline := time.Now().Add(commandTimeout); ; time.Sleep(200 * time.Millisecond) {
		p := r.machines.start(r.T, s.machine, r.fill(s.text), false)
		r.awaitEnd(p)
		if (p.err == nil || slices.ContainsFunc(s.lines, showsError)) && match(s.lines, p.output.String(), len(s.lines) == 0, r.words) {
			r.Logf("$ %s\n%.2000s", p.text, &p.output)
			return
		}
		if !s.repeats || time.Now().After(deadline) {
			r.fail(p, "has ended")
		}
	}
}

// find returns the last command that keeps running and has text.
func (r *reader) find(text string) *process {
	for _, p := range slices.Backward(r.running) {
		if strings.Contains(p.text, text) {
			return p
		}
	}
	r.Fatalf("%s:%d: no command with %q keeps running", r.page, r.step.line, text)
	return nil
}

func (r *reader) awaitEnd(p *process) {
	select {
	case <-p.ended:
	case <-time.After(commandTimeout):
		r.fail(p, "does not end")
	}
}

// awaitLines waits until p has printed the lines of the step.
func (r *reader) awaitLines(p *process) {
	timeout := time.After(commandTimeout)
	for hasEnded := false; !match(r.step.lines, p.output.String(), true, r.words); {
		if hasEnded {
			r.fail(p, "has ended")
		}
		select {
		case <-p.ended:
			hasEnded = true
		case <-timeout:
			r.fail(p, "goes on")
		case <-time.After(50 * time.Millisecond):
		}
	}
	r.Logf("$ %s\n%.2000s", p.text, &p.output)
}

func (r *reader) fail(p *process, what string) {
	for _, other := range r.running {
		r.Logf("%s printed:\n%s", other.text, &other.output)
	}
	if what == "has ended" && p.err != nil {
		what += " with " + p.err.Error()
	}
	r.Fatalf("%s:%d: %s %s, and has printed %.300q\nall of it:\n%.4000s\nThe page shows:\n%s",
		r.page, r.step.line, p.text, what, &p.output, &p.output, strings.Join(r.step.lines, "\n"))
}
