//go:build unix

package node

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// startShell starts a cluster with a pool of shells until the test ends.
func startShell(t *testing.T) (url string) {
	t.Helper()
	url = startRegistry(t)
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "far", Join: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	p, err := pool.Start(t.Context(), pool.Config{Command: []string{"sh", "-c"}, Protocol: pool.Lines}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close(testkit.Soon(t)) })
	if _, err := n.Spawn(t.Context(), "shell", p.Endpoints()...); err != nil {
		t.Fatal(err)
	}
	return url
}

const seeJob = "see how the job ended with: node explain ID\n"

var shortID = regexp.MustCompile(`explain [0-9a-f]{8}\n(  link: .*\n)?`)

func TestExec_aProgramBehavesAsIfItRanHere(t *testing.T) {
	url := startShell(t)
	noise := "\x00\xff\r\n" + strings.Repeat("\xe9", 100_000)
	for _, tt := range []struct {
		flags, script, stdin string
		code                 cli.Code
		out, errOut          string
	}{
		{"shell -i", "cat", noise, 0, noise, ""},
		{"shell/run -i", "cat >&2", noise, 0, "", noise},
		{"shell", "cat; printf end", "nobody reads this", 0, "end", ""},
		{"shell", "echo out; echo err >&2; exit 3", "", 3, "out\n", "err\n"},
		{"shell --error-code 125", "exit 3", "", 3, "", ""},
		{"shell --error-code 125 --timeout 100ms", "sleep 1000", "", 125, "", "error: shell: not done within 100ms\n  hint: the work was canceled; give it more time with --timeout; " + seeJob},
		{"shell", "kill -9 $$", "", 137, "", "error: shell: the program was ended by a signal: killed\n  hint: " + seeJob},
		{"shell", "printf '\xe9'", "", 0, "\xe9", ""},
	} {
		cmd := root()
		cmd.SetIn(strings.NewReader(tt.stdin))
		var out, errOut bytes.Buffer
		args := append([]string{"exec", "--join", url}, strings.Fields(tt.flags)...)
		code := cli.Run(t.Context(), cmd, append(args, "--", tt.script), &out, &errOut)
		if code != tt.code || out.String() != tt.out || shortID.ReplaceAllLiteralString(errOut.String(), "explain ID\n") != tt.errOut {
			t.Errorf("node exec %s -- %s: exit %d, %.200q, %.200q\nwant %d, %.200q, %.200q", tt.flags, tt.script, code, out.String(), errOut.String(), tt.code, tt.out, tt.errOut)
		}
	}
}

// The program does not wait for the end of its input. It may end before.
func TestExec_streamsInputToAProgram(t *testing.T) {
	url := startShell(t)
	in, typed := io.Pipe()
	printed, out := io.Pipe()
	cmd := root()
	cmd.SetIn(in)
	code := make(chan cli.Code, 1)
	go func() {
		code <- cli.Run(t.Context(), cmd, []string{"exec", "--join", url, "--timeout", "1m", "shell", "-i", "--", `read a; echo "$a"; read b; echo "$b"; exit 4`}, out, io.Discard)
		_ = out.Close()
		_ = in.Close()
	}()
	for _, line := range []string{"a\n", "b\n"} {
		if _, err := io.WriteString(typed, line); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(line))
		if _, err := io.ReadFull(printed, got); err != nil || string(got) != line {
			t.Fatalf("printed %q, %v, want %q", got, err, line)
		}
	}
	if c := <-code; c != 4 {
		t.Errorf("exit %d, want 4", c)
	}
}
