//go:build linux

package e2e_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestLongServe_runsAnAppForACallerThatHasOnlyLoggedIn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	pythons := filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3"))
	python := pythons[len(pythons)-1]
	if err := exec.CommandContext(soon(t), python, "-c", "from pydantic import TypeAdapter").Run(); err != nil {
		t.Skipf("needs Python with pydantic 2: %s: %v", python, err)
	}
	installed := t.TempDir() // The package gets the worker's helper only when it is built.
	succeed(t, os.CopyFS(installed, os.DirFS("../clients/python/src")))
	helper, _, _ := run(t, nil, "tandem", "worker", "helper", "python")
	succeed(t, os.WriteFile(filepath.Join(installed, "tandem", "worker.py"), []byte(helper), 0o600))
	env := []string{"PYTHONPATH=" + installed}
	all := newComputers(t, "a", "b", "c")
	a := all[0]
	b := all[1]
	c := all[2]
	succeed(t, os.CopyFS(b.home, os.DirFS("testdata/app")))
	succeed(t, os.CopyFS(c.home, os.DirFS("testdata/app")))

	server := a.tandem("server")
	joinToken := server.prints(1, `^  tandem join \S+ --token (\S+)$`)[1]
	serve := b.command(env, filepath.Join(bin, "tandem"), "start", "images:app", "--python", python, "--join", "a.example", "--token", joinToken)
	c.exits(0, `current cluster`, "login a.example --token "+server.prints(1, `^  tandem login \S+ --token (\S+)$`)[1])
	serve.prints(1, `"serving apps"`)
	const answer = `^got Photo\(data=b'ab', title=None, parts=\[\]\) from `
	c.command(env, python, "images.py").prints(1, answer+`b$`)

	agent := c.command(nil, python, "agent.py")
	for _, line := range []string{
		`^tools count crop where$`,
		`^crop gives \{"data":"YWI=","title":null,"parts":\[\{"data":"","title":null`, `^crop fails the arguments do not fit`,
		`^count gives 1 2 3$`, `^count fails the arguments do not fit`,
		`^where gives b$`, `^where fails the arguments do not fit`,
	} {
		agent.prints(1, line)
	}

	// SIGUSR2 deploys new code, unless that is broken.
	file := filepath.Join(b.home, "images.py")
	code, err := os.ReadFile(file)
	succeed(t, err)
	succeed(t, os.WriteFile(file, append(code, "1 / 0\n"...), 0o600))
	serve.signal(syscall.SIGUSR2)
	serve.prints(1, `"reload failed".*ZeroDivisionError`)
	succeed(t, os.WriteFile(file, []byte(strings.Replace(string(code), "socket.gethostname()", `"new code"`, 1)), 0o600))
	serve.signal(syscall.SIGUSR2)
	serve.prints(1, `"settings reloaded"`)
	c.command(env, python, "images.py").prints(1, answer+`new code$`)
}
