//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The time of node exec --each for many small jobs, against that of xargs on the same cores, with -figures -v. Times
// depend on the machine, so nothing is asserted.
func TestFigures_each(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	const (
		files  = 2000
		rounds = 5
		queued = 500
	)
	o, cores := newRunCluster(t), runtime.NumCPU()
	var names []string
	for i := range files {
		name := strconv.Itoa(i) + ".txt"
		o.write(name, strings.Repeat(fmt.Sprintln("line of file", i), 100))
		names = append(names, o.path(name))
	}
	o.write("list", strings.Join(names, "\n"))
	o.write("short", strings.Join(names[:queued], "\n"))
	o.write("gzip.yaml", fmt.Sprintf("pools: {gzip: {command: [gzip], protocol: lines, workers: %d}}", cores))
	start(t, o.env, "node", "run", "--config", o.path("gzip.yaml")).prints(1, `"actor registered"`)
	took := func(name string, args ...string) (time.Duration, string) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Env = append(os.Environ(), o.env...)
		begun := time.Now()
		out, err := cmd.Output()
		o.check(err)
		return time.Since(begun), strings.TrimSpace(string(out))
	}
	node := filepath.Join(bin, "node")
	ways := map[string][]string{"joined": nil, "through a gateway": {"--gateway", o.url}}
	each := func(way, list string, flags ...string) (time.Duration, string) {
		return took(node, slices.Concat([]string{"exec", "gzip", "--each", o.path(list), "--results", t.TempDir() + "/new"}, ways[way], flags, []string{"--", "-kf"})...)
	}
	times := make(map[string][]time.Duration)
	for range rounds {
		d, _ := took("xargs", "-a", o.path("list"), "-n1", "-P", strconv.Itoa(cores), "gzip", "-kf")
		times["xargs"] = append(times["xargs"], d)
		for way := range ways {
			d, _ := each(way, "list")
			times[way] = append(times[way], d)
		}
	}
	median := func(what string) time.Duration { return slices.Sorted(slices.Values(times[what]))[rounds/2] }
	t.Logf("%d files with xargs -P %d: %v", files, cores, median("xargs"))
	for way := range ways {
		t.Logf("with --each, %s: %v, which is %.2f times as long", way, median(way), float64(median(way))/float64(median("xargs")))
		d, batch := each(way, "short", "-d")
		t.Logf("queuing %d runs, %s: %v; %s", queued, way, d, loadavg())
		took(node, "wait", batch)
	}
}
