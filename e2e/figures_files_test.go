//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The time and the memory for many small files on their way to a job and back, against tar | tar each way, with
// -figures -v. Times depend on the machine, so nothing is asserted.
func TestFigures_smallFiles(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	const (
		files  = 100_000
		perDir = 100
		rounds = 3
	)
	c := newFarCluster(t)
	for i := range files {
		path := filepath.Join(c.home, "in", fmt.Sprint(i/perDir), fmt.Sprint(i, ".txt"))
		if i%perDir == 0 {
			_ = os.MkdirAll(filepath.Dir(path), 0o700) // Otherwise the file fails.
		}
		if err := os.WriteFile(path, []byte(strings.Repeat(fmt.Sprintln("line of file", i), 1+i%50)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	took := func(env []string, script string) (_ time.Duration, megabytes int) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir, cmd.Env = c.home, append(append(os.Environ(), env...), "node="+filepath.Join(bin, "node"), "to="+newDir(t, c.home))
		for left := []string{""}; len(left) > 0; time.Sleep(100 * time.Millisecond) { // The node removes the last job's files.
			left, _ = filepath.Glob(c.shared + "/tandem-job-*")
		}
		syscall.Sync()
		begun := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return time.Since(begun), int(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6
	}
	const job = `exec $node exec sh --fetch out --into $to --send in%s -- 'mv in out'`
	_, idle := took(c.ways["joined"], fmt.Sprintf(job, "/0"))
	before := make(map[string]int)
	for name, pid := range c.pids {
		before[name] = peakOf(t, pid)
	}
	times, grown := make(map[string][]time.Duration), 0
	for range rounds {
		d, _ := took(nil, `mkdir $to/there; tar -c in | tar -xC $to/there; tar -cC $to/there in | tar -xC $to`)
		times["tar"] = append(times["tar"], d)
		for way, env := range c.ways {
			d, memory := took(env, fmt.Sprintf(job, ""))
			times[way], grown = append(times[way], d), max(grown, memory-idle)
		}
	}
	median := func(what string) time.Duration { return slices.Sorted(slices.Values(times[what]))[rounds/2] }
	t.Logf("%d files with tar | tar each way: %v of %v; %s", files, median("tar"), times["tar"], loadavg())
	for way := range c.ways {
		t.Logf("%s: %v of %v, which is %.2f times as long", way, median(way), times[way], float64(median(way))/float64(median("tar")))
	}
	t.Logf("the command has grown by %d MB", grown)
	for name, pid := range c.pids {
		t.Logf("the %s has grown by %d MB", name, (peakOf(t, pid)-before[name])/1e6)
	}
}
