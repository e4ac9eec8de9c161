package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// tally streams each value back as a pair with its number, and returns how many there
// were.
const tally = cluster.Task[any, string, any, any, int]("tally")

// startMath starts a cluster with an actor until the test ends.
func startMath(t *testing.T) (url string) {
	t.Helper()
	url = startRegistry(t)
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "far", Join: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	same := func(_ context.Context, v any) (any, error) { return v, nil }
	_, err = n.Spawn(t.Context(), "math",
		cluster.Func[any, any]("math").Serve(same),
		cluster.Func[int, int]("half").Serve(func(_ context.Context, n int) (int, error) {
			if n%2 != 0 {
				return 0, errors.New("it is odd")
			}
			return n / 2, nil
		}),
		cluster.Func[any, int]("panic").Serve(func(context.Context, any) (int, error) { panic("oh") }),
		cluster.Func[any, int]("late").Serve(func(context.Context, any) (int, error) {
			return 0, fmt.Errorf("database: %w", context.DeadlineExceeded)
		}),
		cluster.Func[any, int]("hang").Serve(func(ctx context.Context, _ any) (int, error) { <-ctx.Done(); return 0, ctx.Err() }),
		tally.Serve(func(ctx context.Context, c *cluster.Child[string, any, any], _ any) (n int, err error) {
			if err := c.Started(ctx, "up"); err != nil {
				return 0, err
			}
			for v, err := range c.All(ctx) {
				if err == nil {
					n++
					err = c.Send(ctx, []any{n, v})
				}
				if err != nil {
					return n, err
				}
			}
			return n, nil
		}))
	if err != nil {
		t.Fatal(err)
	}
	return url
}

func TestExec_printsWhatTheWorkGives(t *testing.T) {
	testkit.SkipIfShort(t)
	url := startMath(t)
	for _, tt := range []struct {
		args, stdin string
		code        cli.Code
		out, errOut string
	}{
		{`math --json "a`, "", cli.Usage, "", "hint: a JSON string needs its own quotes"},
		{"math --json \"\xff\"", "", cli.Usage, "", "byte 1 is not UTF-8"},
		{`math --json "a"`, "", cli.OK, "a\n", ""},
		{`math --json {"n":9007199254740993}`, "", cli.OK, `{"n":9007199254740993}` + "\n", ""},
		{`math`, "", cli.OK, "", ""},
		{`math -- --json -i`, "", cli.OK, `{"args":["--json","-i"]}` + "\n", ""},
		{`math -i -- x`, "a\nb", cli.OK, `{"args":["x"],"stdin":"a\nb"}` + "\n", ""},
		{`math -i`, "a\n", cli.OK, `{"args":[],"stdin":"a\n"}` + "\n", ""},
		{`math/half --json 4`, "", cli.OK, "2\n", ""},
		{`math/half --json 3`, "", cli.Failed, "", "error: math@far: it is odd\n"},
		{`math/panic`, "", cli.Failed, "", "exec_test.go:"},
		{`math/half --json "x"`, "", cli.Usage, "", "hint: give an argument that fits with --json"},
		{`math/hang --timeout 50ms`, "", cli.Timeout, "", "not done within 50ms\n  hint: the work was canceled"},
		{`math/late --timeout 1h`, "", cli.Timeout, "", "error: math@far: database: context deadline exceeded\n"},
		{`math/tally -i`, "a\n3", cli.OK, "up\n[1,\"a\"]\n[2,\"3\"]\n2\n", ""},
		{`math/tally`, "nobody reads this", cli.OK, "up\n0\n", ""},
		{`math/tally --stdin=json`, "\"a\"\n3\n", cli.OK, "up\n[1,\"a\"]\n[2,3]\n2\n", ""},
		{`math/tally --stdin=json`, "a\n", cli.Usage, "up\n", "hint: with --stdin=json every line is a JSON value"},
		{`math/tally -i`, "a\xff\n", cli.Usage, "up\n", "not valid UTF-8\n  hint: "},
		{`math -i`, "\xff", cli.Failed, "", "not valid UTF-8\n  hint: "},
		{`math/none`, "", cli.NotFound, "", "hint: name one of its endpoints"},
		{`nobody`, "", cli.NotFound, "", "hint: list all actors with: tandem actors"},
		{`nobody --error-code 125`, "", 125, "", "hint: list all actors with: tandem actors"},
		{`nobody --error-code 125 x`, "", 125, "", "hint: put -- before"},
		{``, "", cli.Usage, "", "missing ACTOR"},
		{`math x`, "", cli.Usage, "", "hint: put -- before the arguments of a program: node exec math -- x"},
		{`math/`, "", cli.Usage, "", "no endpoint after the slash"},
		{`math --json 1 -- x`, "", cli.Usage, "", "hint: --json is for endpoints"},
		{`math --stdin=xml`, "", cli.Usage, "", "hint: use --stdin or --stdin=json"},
		{`math --timeout -1s`, "", cli.Usage, "", "hint: give a duration"},
	} {
		cmd := root()
		cmd.SetIn(strings.NewReader(tt.stdin))
		var out, errOut bytes.Buffer
		args := append([]string{"exec", "--join", url}, strings.Fields(tt.args)...)
		code := cli.Run(t.Context(), cmd, args, &out, &errOut)
		if code != tt.code || sorted(out.String()) != tt.out || !strings.Contains(errOut.String(), tt.errOut) || (tt.errOut == "") != (errOut.Len() == 0) {
			t.Errorf("node exec %s: exit %d, %q, %q\nwant %d, %q, %q", tt.args, code, out.String(), errOut.String(), tt.code, tt.out, tt.errOut)
		}
	}
}

// sorted returns an object in JSON with its keys in order, which a map of Go does not have, and
// other output as it is.
func sorted(out string) string {
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(out), &object) != nil {
		return out
	}
	ordered, err := json.Marshal(object)
	if err != nil {
		return out
	}
	return string(ordered) + "\n"
}

// A full is an output on which every write fails.
type full struct{}

var errFull = errors.New("no space left")

func (full) Write([]byte) (int, error) { return 0, errFull }

func TestExec_saysOnceThatItCannotPrint(t *testing.T) {
	url := startMath(t)
	for _, args := range []string{"math --json 1", "math/tally"} {
		var errOut bytes.Buffer
		code := cli.Run(t.Context(), root(), append([]string{"exec", "--join", url}, strings.Fields(args)...), full{}, &errOut)
		if code != cli.Failed || strings.Count(errOut.String(), errFull.Error()) != 1 {
			t.Errorf("node exec %s: exit %d, %s", args, code, errOut.String())
		}
	}
}

// A job may have to wait for a free worker of its pool, which takes as long as the jobs
// before it.
func TestLongExec_waitsForTheBegin(t *testing.T) {
	testkit.Long(t)
	slow(t)
	url := startRegistry(t)
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "far", Join: url})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if _, err := n.Spawn(t.Context(), "queue", cluster.Task[any, any, any, any, any]("run").Serve(func(ctx context.Context, c *cluster.Child[any, any, any], _ any) (any, error) {
		select {
		case <-time.After(11 * time.Second): // This is longer than the default OpenTimeout of a node.
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		return nil, c.Started(ctx, "up")
	})); err != nil {
		t.Fatal(err)
	}
	var out, errOut bytes.Buffer
	if code := cli.Run(t.Context(), root(), []string{"exec", "--join", url, "queue", "--"}, &out, &errOut); code != cli.OK || out.String() != "up\n" {
		t.Errorf("exit %d, %q, %q", code, out.String(), errOut.String())
	}
}

// The first message of an endpoint is printed at once, even if the next one takes long.
func TestExec_printsTheFirstValueAtOnce(t *testing.T) {
	url := startMath(t)
	in, typed := io.Pipe() // The input comes after the endpoint has started.
	printed, out := io.Pipe()
	defer printed.Close()
	cmd := root()
	cmd.SetIn(in)
	code := make(chan cli.Code, 1)
	go func() {
		code <- cli.Run(t.Context(), cmd, []string{"exec", "--join", url, "math/tally", "-i"}, out, io.Discard)
		_ = out.Close()
	}()
	late := time.AfterFunc(20*time.Second, func() { _ = printed.Close() })
	first := make([]byte, 3)
	_, err := io.ReadFull(printed, first)
	late.Stop()
	if err != nil || string(first) != "up\n" {
		t.Errorf("printed %q, %v", first, err)
	}
	_ = typed.Close()
	rest, _ := io.ReadAll(printed) // If it fails, the text is too short.
	if c := <-code; err == nil && (c != cli.OK || string(rest) != "0\n") {
		t.Errorf("exit %d, then printed %q", c, rest)
	}
}
