package e2e_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A workload is a way to use files in a batch. Its script gets a line as $0, and gives the same result when it runs again.
type workload struct {
	flags, script string
	result        string // The path of a line's result, with %s for the line. Empty if the job changes its input.
	isOutside     bool   // The lines are absolute paths.
}

var workloads = []workload{
	{flags: "--send {} --fetch {}.up", script: `tr a-z A-Z <"$0" | tee "$0.up"`, result: "%s.up"},
	{flags: "--send {} --fetch {}.up", script: `tr a-z A-Z <"$0" | tee "$0.up"`, result: "%s.up", isOutside: true},
	{flags: "--send . --fetch out", script: `mkdir -p "out/${0%/*}"; cat shared "$0" | tee "out/$0"`, result: "out/%s"},
	{flags: "--send . --fetch **/*.txt", script: `text=$(tr a-z A-Z <"$0"); echo "$text" | tee "$0"`},
	{flags: "--send {} --fetch {}.last", script: `t=$(mktemp "$0.tandem-XXXXXXXX"); tac "$0" | tee "$t"; ln -sf -- "${t##*/}" "$0.last"`, result: "%s.last"},
}

// A user runs a batch again and again, edits files before and during each command, and interrupts it. When the command
// at last exits with 0, files and output must be those of running the jobs here, and each edit must still exist.
func TestBatches_equalALocalRun(t *testing.T) {
	t.Parallel()
	repeatAtRandom(t, 0, 1)
}

// The further seeds have all other workloads.
func TestLongBatches_equalALocalRun(t *testing.T) {
	times := testkit.Long(t)
	t.Parallel()
	repeatAtRandom(t, 1, times*len(workloads))
}

// repeatAtRandom tries the seeds from first up to but not including end, in each way to reach the cluster.
func repeatAtRandom(t *testing.T, first, end int) {
	c := newFarCluster(t)
	for i, way := range slices.Sorted(maps.Keys(c.ways)) {
		for seed := first; seed < end; seed++ {
			t.Run(fmt.Sprint(way, "/", seed), func(t *testing.T) {
				u := &editor{
					T: t, Rand: rand.New(rand.NewPCG(uint64(seed), uint64(i))), workload: workloads[seed%len(workloads)],
					env: c.ways[way], top: newDir(t, c.home), broken: filepath.Join(newDir(t, c.shared), "broken"), edited: make(map[string]bool),
				}
				u.prepare()
				for range 4 {
					u.edit()
					u.command(u.IntN(6))
				}
				for tries := 1; u.command(undisturbed) != 0; tries++ {
					if tries == 2 {
						t.Fatalf("the command still fails:\n%s", &u.said)
					}
				}
				u.compare()
			})
		}
	}
}

// What may happen to a command.
const (
	undisturbed = iota
	edited
	killed
	interrupted
	outputIsFull
	jobsFail
)

// An editor is the user of one seed. What it does to the inputs in top/files, it also does to those in top/model.
type editor struct {
	*testing.T
	*rand.Rand
	workload
	env         []string
	top, broken string

	lines   []string
	marks   []string        // One for each edit.
	edited  map[string]bool // The results that the user has edited.
	printed bytes.Buffer
	said    bytes.Buffer
}

func (u *editor) check(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

// add appends text to a file in each of dirs.
func (u *editor) add(name, text string, dirs ...string) {
	for _, dir := range dirs {
		path := filepath.Join(u.top, dir, name)
		u.check(os.MkdirAll(filepath.Dir(path), 0o700))
		// No program that replaces a file can save what is written to the old one afterwards.
		for state := new(syscall.Stat_t); state.Nlink == 0; {
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
			u.check(err)
			_, err = f.WriteString(text)
			u.check(errors.Join(err, syscall.Fstat(int(f.Fd()), state), f.Close()))
		}
	}
}

func (u *editor) prepare() {
	u.add("shared", "shared\n", "files", "model")
	u.add("notes.txt", "no job reads this\n", "files", "model")
	for range 4 + u.IntN(6) {
		u.newLine()
	}
	if u.result != "" {
		u.add(fmt.Sprintf(u.result, u.lines[0]), "the result of last year\n", "files")
	}
}

func (u *editor) newLine() {
	odd := []string{"a", "b c", "é", "caf\xe9", "[x]", "*", "-n", `\`}
	line := "in"
	for range u.IntN(4) {
		line += "/" + odd[u.IntN(len(odd))]
	}
	line += fmt.Sprintf("/%s%d.txt", odd[u.IntN(len(odd))], len(u.lines))
	u.lines = slices.Insert(u.lines, u.IntN(len(u.lines)+1), line)
	u.add(line, strings.Repeat(fmt.Sprintln("text of file", len(u.lines)), 1+u.IntN(2)*u.IntN(5000)), "files", "model")
}

// edit makes a random change.
func (u *editor) edit() {
	line, mark := u.lines[u.IntN(len(u.lines))], fmt.Sprintf("edit %d.\n", len(u.marks))
	result := fmt.Sprintf(u.result, line)
	switch choice := u.IntN(7); {
	case choice == 0:
		u.newLine()
		return
	case choice == 1 && u.result != "" && !u.edited[result]:
		_ = os.Remove(filepath.Join(u.top, "files", result)) // It may not exist yet.
		return
	case choice == 2 && u.result != "" && u.isFetched(result):
		u.add(result, mark, "files")
		u.edited[result] = true
	case choice == 3:
		u.add("shared", mark, "files", "model")
	case choice == 4:
		u.add("notes.txt", mark, "files", "model")
	default:
		u.add(line, mark, "files", "model")
	}
	u.marks = append(u.marks, mark)
}

// isFetched reports whether a job has made that file. What has its name before is meant to be replaced.
func (u *editor) isFetched(name string) bool {
	text, err := os.ReadFile(filepath.Join(u.top, "files", name))
	return err == nil && !bytes.Contains(text, []byte("last year"))
}

// command runs the command, lets that happen to it at a random step, and returns its exit code.
func (u *editor) command(event int, flags ...string) int {
	dir, list := filepath.Join(u.top, "files"), ""
	for _, line := range u.lines {
		if u.isOutside {
			line = filepath.Join(dir, line)
		}
		list += line + "\n"
	}
	script := fmt.Sprintf("case $0 in *[135].txt) [ ! -e %s ] || exit 1;; esac; %s", u.broken, u.script)
	cmd := exec.CommandContext(soon(u.T), filepath.Join(bin, "node"), slices.Concat(
		[]string{"exec", "sh", "--each", "-", "-k", "--results", u.top + "/logs"}, strings.Fields(u.flags), flags, []string{"--", script, "{}"})...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), u.env...)
	cmd.Stdin = strings.NewReader(list)
	cmd.Stdout = &u.printed
	cmd.Stderr = &u.said
	if u.isOutside {
		cmd.Dir = newDir(u.T, u.top)
	}
	fmt.Fprintln(&u.said, "--- event", event)
	switch event {
	case outputIsFull:
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		u.check(err)
		defer full.Close()
		cmd.Stdout = full
	case jobsFail:
		u.check(os.WriteFile(u.broken, nil, 0o600))
		defer os.Remove(u.broken)
	}
	progress := func() int {
		text, _ := os.ReadFile(u.top + "/logs/progress-v1")
		return bytes.Count(text, []byte("\n"))
	}
	steps := u.IntN(3 * len(u.lines))
	last := progress()
	jitter := time.Duration(u.IntN(3000)) * time.Microsecond
	u.check(cmd.Start())
	done := make(chan struct{})
	go func() { _ = cmd.Wait(); close(done) }()
	for ; event != undisturbed && steps > 0; time.Sleep(200 * time.Microsecond) { // Each step adds a line to the progress.
		now := progress()
		steps, last = steps-max(0, now-last), now
		select {
		case <-done:
			steps = 0
		default:
		}
	}
	time.Sleep(jitter)
	if event != undisturbed {
		u.edit()
	}
	if signal := map[int]syscall.Signal{killed: syscall.SIGKILL, interrupted: syscall.SIGINT}[event]; signal != 0 {
		_ = cmd.Process.Signal(signal) // It may have ended.
	}
	<-done
	return cmd.ProcessState.ExitCode()
}

// contents returns the files below a directory of top. Those of Tandem's own go to aside.
func (u *editor) contents(dir string) (files map[string]string, aside string) {
	files, dir = make(map[string]string), filepath.Join(u.top, dir)
	u.check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if name := path[len(dir)+1:]; strings.Contains(name, ".tandem-") || u.edited[name] {
			aside += string(text)
		} else {
			files[name] = string(text)
		}
		return err
	}))
	return files, aside
}

func (u *editor) compare() {
	var local bytes.Buffer
	for _, line := range u.lines {
		cmd := exec.Command("sh", "-c", u.script, line)
		cmd.Dir = filepath.Join(u.top, "model")
		out, err := cmd.Output()
		u.check(err)
		if !bytes.Contains(u.printed.Bytes(), out) {
			u.Errorf("no command has printed the output of %q", line)
		}
		local.Write(out)
	}
	u.printed.Reset()
	if u.command(undisturbed, "--print-skipped") != 0 || u.printed.String() != local.String() {
		u.Errorf("--print-skipped prints %d bytes, which are not the %d of a local run", u.printed.Len(), local.Len())
	}
	got, aside := u.contents("files")
	if want, _ := u.contents("model"); !maps.Equal(got, want) {
		u.Errorf("the files (-local +fetched):\n%.3000s", cmp.Diff(want, got))
	}
	all := strings.ToLower(aside + strings.Join(slices.Collect(maps.Values(got)), ""))
	for _, mark := range u.marks {
		if !strings.Contains(all, mark) {
			u.Errorf("lost: %s", mark)
		}
	}
	if u.Failed() {
		u.Logf("%+v\n%s", u.workload, &u.said)
	}
}
