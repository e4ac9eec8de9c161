package copies

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// asProgram is the variable that makes a test binary the program itself.
const asProgram = "COPIES_TEST_MAIN"

// Main is the TestMain of an example with that main function.
func Main(m *testing.M, main func()) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

// A Copy is a process of the program. It keeps its address, state and log when it starts again.
type Copy struct {
	Name, Addr string
	Log        testkit.Log

	t   *testing.T
	dir string
	env []string
	cmd *exec.Cmd
	// screen is the terminal of the process, without which a server prints no tokens.
	screen *os.File
	// earlier is the length of Log at the latest start.
	earlier int
}

func (c *Copy) start() {
	program, err := os.Executable()
	c.check(err)
	c.earlier = len(c.Log.String())
	c.cmd = exec.CommandContext(c.t.Context(), program, "-http", c.Addr)
	c.cmd.Dir, c.cmd.Env = c.dir, c.env
	c.cmd.Stdout, c.cmd.Stderr = c.screen, &c.Log
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // A test that times out runs no cleanup.
	c.check(c.cmd.Start())
}

func (c *Copy) hasPrinted(text string) bool {
	return strings.Contains(c.Log.String()[c.earlier:], text)
}

func (c *Copy) awaitReady() {
	testkit.Eventually(c.t, c.Name+" is ready", func() bool { return c.hasPrinted("service ready") })
}

// Signal sends a signal to the process.
func (c *Copy) Signal(s syscall.Signal) { c.check(c.cmd.Process.Signal(s)) }

// Ask sends a request with an encoded form, and returns the answer. Any status but 200 is an error.
func (c *Copy) Ask(method, path, form string) ([]byte, error) {
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.Addr+path, strings.NewReader(form))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := (&http.Client{Timeout: testkit.Timeout}).Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // It was only read.
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s at %s: %s: %s", method, path, c.Name, resp.Status, body)
	}
	return body, err
}

func (c *Copy) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %v", c.Name, err)
	}
}
