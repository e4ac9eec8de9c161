// Command soak runs the tests of packages many times, to find rare failures. It uses
// the race detector, a random order, one, two and four processors, and mutexes that
// yield at random.
//
//	go run ./tools/soak -n 100 ./cluster ./transport
//
// It prints a line for each run and keeps the output of failed runs. If there are any,
// the exit status is 1. The first build takes minutes, because it compiles the standard
// library again.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

var (
	times    = flag.Int("n", 100, "how many times to run each package")
	only     = flag.String("run", "", "run only tests that match, as go test does")
	skip     = flag.String("skip", "", "skip tests that match, as go test does")
	keep     = flag.String("out", "soak", "directory for the output of failed runs")
	limit    = flag.Duration("timeout", 15*time.Minute, "how long a run may take")
	parallel = flag.Int("p", 1, "how many runs at the same time")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := soak(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func soak(ctx context.Context, packages []string) error {
	if len(packages) == 0 {
		return errors.New("no packages given")
	}
	dir, err := os.MkdirTemp("", "soak")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // At worst, files stay in the temporary directory.
	goroot, err := output(ctx, "env", "GOROOT")
	if err != nil {
		return err
	}
	flags, err := overlay(goroot, dir)
	if err != nil {
		return err
	}
	var failed atomic.Int64
	for i, pkg := range packages {
		folder, err := output(ctx, "list", "-f", "{{.Dir}}", pkg)
		if err != nil {
			return err
		}
		binary := filepath.Join(dir, fmt.Sprint(i, ".test"))
		if _, err := output(ctx, "test", "-c", "-race", "-overlay", flags, "-o", binary, pkg); err != nil {
			return err
		}
		runs, ctx := errgroup.WithContext(ctx)
		runs.SetLimit(max(1, *parallel))
		for n := range *times {
			runs.Go(func() error {
				ok, err := run(ctx, pkg, folder, binary, n)
				if err == nil && !ok {
					failed.Add(1)
				}
				return err
			})
		}
		if err := runs.Wait(); err != nil {
			return err
		}
	}
	if n := failed.Load(); n > 0 {
		return fmt.Errorf("%d runs of %d failed; their output is in %s", n, *times*len(packages), *keep)
	}
	return nil
}

// output returns what the go command prints.
func output(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

var failure = regexp.MustCompile(`(?m)^--- FAIL: (\S+)|^panic: .*|^fatal error: .*|^WARNING: (DATA RACE)`)

// run runs a package's tests for the n-th time and reports whether all passed.
func run(ctx context.Context, pkg, folder, binary string, n int) (ok bool, err error) {
	processors := []string{"2", "4", "1"}[n%3]
	cmd := exec.CommandContext(ctx, binary, "-test.shuffle=on", "-test.v", "-test.timeout", limit.String(), "-test.run", *only, "-test.skip", *skip)
	var out bytes.Buffer
	cmd.Dir = folder
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.Env = append(os.Environ(), "GOMAXPROCS="+processors)
	begun := time.Now()
	err = cmd.Run()
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	if cmd.ProcessState == nil {
		return false, err
	}
	result := "ok"
	if err != nil {
		result = "FAIL " + cmp.Or(strings.Join(failure.FindAllString(out.String(), 10), "; "), err.Error())
		file := filepath.Join(*keep, fmt.Sprintf("%s-%d-%s.txt", filepath.Base(folder), n+1, begun.Format("20060102-150405")))
		if err := errors.Join(os.MkdirAll(*keep, 0o755), os.WriteFile(file, out.Bytes(), 0o600)); err != nil {
			return false, err
		}
	}
	load, _ := os.ReadFile("/proc/loadavg") // Only Linux has this file.
	first, _, _ := strings.Cut(string(load), " ")
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	fmt.Printf("%s %s run %d, GOMAXPROCS %s, load %s: %v, %v of processor time: %s\n", begun.Format(time.TimeOnly), pkg, n+1, processors,
		first, time.Since(begun).Round(100*time.Millisecond), used.Round(100*time.Millisecond), result)
	return err == nil, nil
}
