//go:build linux

package e2e_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each of these queues one run after the other and waits for it, until the file "enough" exists. A run adds its number
// to the file $NOTES. The program prints "ok" after each, and fails with the first that does not succeed.
const (
	commandStarter = `set -e; n=0
until [ -e enough ]; do
  n=$((n + 1))
  id=$("$0" exec sh --queue -- "echo $n >>$NOTES")
  "$0" wait "$id" >/dev/null
  echo ok
  sleep 0.1
done`

	pythonStarter = `
import itertools, os, time, tandem
client = tandem.Client()
for n in itertools.takewhile(lambda _: not os.path.exists("enough"), itertools.count(1)):
    run = client.wait(client.start_exec("sh", [f"echo {n} >>{os.environ['NOTES']}"], queue=True))
    assert run.state == "ok", run
    print("ok", flush=True)
    time.sleep(0.1)`

	nodeStarter = `
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Client } from "./client/index.js";
const client = new Client();
for (let n = 1; !existsSync("enough"); n++) {
  const { id } = await client.startExec("sh", ["echo " + n + " >>" + process.env.NOTES], { queue: true });
  const run = await client.wait(id);
  if (run.state !== "ok") throw new Error(JSON.stringify(run));
  console.log("ok");
  await setTimeout(100);
}`
)

// A starter is a client that keeps starting runs.
type starter struct {
	*program
	language, notes string
}

// starters are those of one computer.
type starters struct {
	on  *computer
	all []starter
}

// starterCommands returns the command line of a starter in each language that is installed.
func (c *computer) starterCommands() map[string][]string {
	t := c.lab.T
	t.Helper()
	commands := map[string][]string{"command": {"sh", "-c", commandStarter, filepath.Join(bin, "tandem")}}
	python := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))[0]
	if err := exec.CommandContext(soon(t), python, "-c", "import certifi, ssl, sys; assert sys.version_info >= (3, 9)").Run(); err != nil {
		t.Logf("leaves out Python, which needs 3.9 or later and certifi: %s: %v", python, err)
	} else {
		succeed(t, os.CopyFS(c.home, os.DirFS("../clients/python/src")))
		commands["python"] = []string{python, "-c", pythonStarter}
	}
	const compiler = "../node_modules/.bin/tsc"
	if _, err := os.Stat(compiler); err != nil {
		t.Log("leaves out TypeScript, which needs its compiler: run npm ci in the root of the repository")
		return commands
	}
	runIn(t, ".", nil, compiler, "-p", "../clients/typescript", "--noCheck", "--declaration", "false", "--outDir", filepath.Join(c.home, "client"))
	writeSettings(t, filepath.Join(c.home, "package.json"), `{"type": "module"}`)
	commands["typescript"] = []string{"node", "--input-type=module", "-e", nodeStarter}
	return commands
}

// startRuns starts a starter in each language. Their runs write into the directory notes.
func (c *computer) startRuns(notes string, env ...string) *starters {
	c.lab.Helper()
	s := &starters{on: c}
	for language, line := range c.starterCommands() {
		file := filepath.Join(notes, "runs-of-"+language)
		s.all = append(s.all, starter{c.command(append([]string{"NOTES=" + file}, env...), line[0], line[1:]...), language, file})
	}
	return s
}

// succeeded returns how many runs of s have succeeded.
func (s starter) succeeded() (n int) {
	for _, line := range s.printed() {
		if line == "ok" {
			n++
		}
	}
	return n
}

// goOn returns when each starter has started a further run, and that has succeeded.
func (s *starters) goOn() {
	s.on.lab.Helper()
	for _, each := range s.all {
		each.prints(each.succeeded()+2, `^ok$`)
	}
}

// finish ends the starters, and checks that each of their runs has run once.
func (s *starters) finish(t *testing.T) {
	t.Helper()
	writeSettings(t, filepath.Join(s.on.home, "enough"), "")
	for _, each := range s.all {
		code := each.wait()
		notes, err := os.ReadFile(each.notes)
		if ran := len(strings.Fields(string(notes))); code != 0 || err != nil || ran != each.succeeded() {
			t.Errorf("%s exits with %d after %d runs, but %d have run: %v", each.language, code, each.succeeded(), ran, err)
		}
		t.Logf("%s: %d runs", each.language, each.succeeded())
	}
}
