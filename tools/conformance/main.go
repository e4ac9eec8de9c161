// Command conformance runs tests and prints which scenarios they prove.
//
// The scenarios are in scenarios.txt. The name of a test says which of them it proves:
// TestPeers_D06_thirdParty proves D-06. Comments may name a scenario, too; they do not
// count, and say in words what must hold.
//
// The exit status is 1 if a test failed, if a scenario has no test, or if a test names a
// scenario that does not exist. It is 2 if the tests could not be run.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

const usage = `usage: conformance [packages]   run their tests (of ./...)
       conformance -            read the output of go test -json
  -brief N                      print only the failures, in at most N lines
  -failures                     print only the failures, with all of their output
`

const (
	exitOK     = 0
	exitFailed = 1
	exitMisuse = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// run runs the command and returns its exit status.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("conformance", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage) }
	brief := flags.Int("brief", 0, "")
	failures := flags.Bool("failures", false, "")
	err := flags.Parse(args)
	packages := flags.Args()
	if len(packages) == 0 {
		packages = []string{"./..."}
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case err != nil:
		return exitMisuse
	case slices.Contains(packages, "-") && len(packages) > 1:
		flags.Usage()
		return exitMisuse
	}

	var results []*result
	if slices.Contains(packages, "-") {
		results, err = readResults(stdin, stderr)
	} else {
		results, err = goTest(append([]string{"-shuffle=on"}, packages...), stderr)
	}
	scenarios, bad := parseScenarios(scenarioText)
	if results == nil || bad != nil {
		if err = errors.Join(err, bad); err != nil {
			fmt.Fprintln(stderr, "conformance:", err)
		}
		return exitMisuse
	}
	var ok bool
	switch {
	case *brief > 0:
		ok = printBrief(stdout, results, *brief)
	case *failures:
		ok = printFailures(stdout, results) == 0
	default:
		ok = report(stdout, scenarios, results)
	}
	if err != nil {
		fmt.Fprintln(stderr, "conformance:", err)
	}
	if err != nil || !ok {
		return exitFailed
	}
	return exitOK
}

// goTest runs go test with args and reads its results. It has no timeout of its own, because go test limits each
// package to ten minutes. If it returns results, the error is the exit status of go test. Otherwise the error
// explains why there are none.
func goTest(args []string, stderr io.Writer) ([]*result, error) {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	results, err := readResults(out, stderr)
	if err != nil {
		_ = cmd.Process.Kill() // Otherwise it would block on its output.
		_ = cmd.Wait()
		return nil, fmt.Errorf("go test: %w", err)
	}
	if err := cmd.Wait(); err != nil {
		return results, fmt.Errorf("go test: %w", err)
	}
	return results, nil
}

// report prints the status of each scenario and the failures. It returns whether everything passed.
func report(w io.Writer, scenarios []scenario, results []*result) bool {
	rows, unknown := buildRows(scenarios, results)
	printTable(w, rows)
	for _, line := range unknown {
		fmt.Fprintln(w, line)
	}
	failures := printFailures(w, results)
	count := map[string]int{}
	for _, r := range rows {
		count[r.status()]++
	}
	fmt.Fprintf(w, "\n%d scenarios: %d pass, %d fail, %d missing, %d n/a\n",
		len(rows), count["pass"], count["FAIL"], count["missing"], count["n/a"])
	return count["FAIL"]+count["missing"]+failures+len(unknown) == 0
}
