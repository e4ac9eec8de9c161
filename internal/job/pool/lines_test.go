//go:build unix

package pool

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const shell = cluster.Task[any, any, cluster.None, string, any]("run")

// lines opens the program and returns what it writes, even if the job fails before that is read.
func lines(s *fixture, arg any) (got []string, result any, err error) {
	result, err = jobs.Open(s.ctx(), s.to, shell, arg, func(_, reading context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(reading) {
			if err != nil {
				return err
			}
			got = append(got, line)
		}
		return nil
	})
	return got, result, err
}

func TestPool_runsAPlainCommand(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 2})
	long := strings.Repeat("é", 150_000)
	for _, c := range []struct {
		run  Run
		want []string
	}{
		{Run{Args: []string{`echo "$0"; printf 'no newline\n\nat the end'`, "a b"}}, []string{"a b", "no newline", "", "at the end"}},
		{Run{Args: []string{"tr a-z A-Z"}, Stdin: "one\ntwo\n"}, []string{"ONE", "TWO"}},
		{Run{Args: []string{"exit 0"}, Stdin: long + long}, nil}, // Which it does not read.
		{Run{Args: []string{"cat"}, Stdin: long + "\n" + long}, []string{long, long}},
	} {
		got, result, err := lines(s, c.run)
		if !slices.Equal(got, c.want) || result != nil || err != nil {
			t.Errorf("%.60q = %.80q, %v, %v, want %.80q", c.run, got, result, err, c.want)
		}
	}
}

// A message is text, which cannot hold all bytes. The job goes on, but its caller must not
// take the output for what the program has written.
func TestPool_damagedOutputIsAnError(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	got, _, err := lines(s, Run{Args: []string{`printf 'Stra\337e\n'; echo done`}})
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || !strings.Contains(r.Message, "line 1 is not UTF-8") || !slices.Equal(got, []string{"Stra\uFFFDe", "done"}) {
		t.Errorf("got %q, %v, want all lines and an error", got, err)
	}
}

// A progress display moves to the start of its line and writes it again. Its reader sees
// each update while the program runs, however many there are.
func TestPool_showsALineThatIsRedrawn(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	seen := filepath.Join(t.TempDir(), "seen")
	script := `printf 'copy 1/2\r'; until [ -e "$0" ]; do sleep 0.01; done; printf 'copy 2/2\r'; echo; echo done`
	var got []string
	_, err := shell.Open(s.ctx(), s.to, Run{Args: []string{script, seen}}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			if got = append(got, line); len(got) == 1 {
				if err := os.WriteFile(seen, nil, 0o600); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if want := []string{"copy 1/2\r", "copy 2/2\r", "done"}; !slices.Equal(got, want) || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	s.to = s.to.WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks})
	got, _, err = lines(s, Run{Args: []string{`seq -f '%070g' 20000 | tr '\n' '\r'; echo; echo done`}}) // More than a line.
	if text := strings.Join(got, ""); strings.Count(text, "\r") != 20_000 || got[len(got)-1] != "done" || err != nil {
		t.Errorf("%d updates, %v, want 20000 and a last line", strings.Count(text, "\r"), err)
	}
}

func TestLineReader_endsOfLines(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		writes, want []string
	}{
		{nil, nil},
		{[]string{"a\n\nb"}, []string{"a", "", "b"}},
		{[]string{"a\r\n\r\nb\r", "\n\r", "\nc"}, []string{"a\r", "\r", "b\r", "\r", "c"}}, // As Windows ends lines.
		{[]string{"a\rb\r\n"}, []string{"a\rb\r"}},
		{[]string{"\r 10%", "\r 20%", "\r100%\n", "ok\n"}, []string{"\r 10%", "\r 20%", "\r100%", "ok"}},
		{[]string{" 10%\r", " 20%\r", "\n", "\nok\r"}, []string{" 10%\r", " 20%\r", "", "ok\r"}},
		{[]string{"\r1 \xe2\x82", "\xac", "\r2 \xe2\n"}, []string{"\r1 €", "\r2 \xe2"}}, // A character in two parts, and half of one.
	} {
		var out []io.Reader
		for _, text := range c.writes {
			out = append(out, strings.NewReader(text))
		}
		r := output.LineReader{Reader: bufio.NewReader(io.MultiReader(out...))}
		var got []string
		for line, ok := r.Next(); ok; line, ok = r.Next() {
			got = append(got, string(line))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q = %q, want %q", c.writes, got, c.want)
		}
	}
}

// Standard error of a program is logged, even if the program succeeds.
func TestPool_logsAPlainCommandsStandardError(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	s.pool.log = log.Logger() // No job runs yet.
	got, _, err := lines(s, Run{Args: []string{"echo warning >&2; echo ok"}})
	if !slices.Equal(got, []string{"ok"}) || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if text := log.String(); !strings.Contains(text, `msg="worker output"`) || !strings.Contains(text, "stream=stderr line=warning") {
		t.Errorf("the log is %s", text)
	}
}

func TestPool_aPlainCommandsFailure(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	for want, run := range map[string]any{
		"exit status 3: oh":            Run{Args: []string{"echo partly; echo oh >&2; exit 3"}},
		"signal: terminated":           Run{Args: []string{"kill $$"}},
		"longer than 1044480 bytes":    Run{Args: []string{"echo up; head -c 2000000 /dev/zero | tr '\\0' x; sleep 1000"}},
		`want an object like {"args":`: map[string]any{"arguments": 1},
		"want an object like":          "ls",
		"argument 2 has a zero byte":   Run{Args: []string{"echo", "a\x00b"}},
	} {
		_, _, err := lines(s, run)
		if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || !strings.Contains(r.Message, want) {
			t.Errorf("%+v = %v, want %q", run, err, want)
		}
	}
}

// An argument that cannot be given to a program is the caller's mistake, like a wrong type
// for an endpoint in Go. A gateway answers 422, not 500.
func TestPool_aPlainCommandsBadArgument(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"true"}, Protocol: Lines})
	for _, run := range []any{"ls", map[string]any{"arguments": 1}, Run{Args: []string{"a\x00b"}}, math.NaN()} {
		_, _, err := lines(s, run)
		if bad, ok := errors.AsType[*cluster.BadMessage](err); !ok || bad.What != "argument" || bad.Endpoint != "run" {
			t.Errorf("%+v = %v, want a bad argument", run, err)
		}
	}
	if _, err := s.pool.runJob(t.Context(), "run", payload{JSON: value.Text(strings.Repeat("\x01", 3<<20))}, "", nil); !errors.As(err, new(*cluster.TooLarge)) { // Each is six bytes of JSON.
		t.Errorf("18 MiB: %.200v", err)
	}
}

// A slow reader gets all output of a program, even long after the program has ended.
func TestPool_aSlowReaderGetsEveryLine(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, Config{Command: []string{"seq", "-f", "%099g"}, Protocol: Lines})
	to := s.to.WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks})
	// The 50 kB fit into the pipe, so the program ends at once. The lines are long, because each costs a round trip.
	const last = 500
	n := 0
	_, err := shell.Open(s.ctx(), to, Run{Args: []string{strconv.Itoa(last)}}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(ctx) {
			if n++; err != nil || line != fmt.Sprintf("%099d", n) {
				return fmt.Errorf("line %d is %q, %w", n, line, err)
			}
			if n == 1 {
				<-time.After(1500 * time.Millisecond) // Longer than package process waits for output.
			}
		}
		return nil
	})
	if n != last || err != nil {
		t.Errorf("%d lines, %v, want %d", n, err, last)
	}
}

// J-22: a node waits for a program that is being ended, even if that takes longer than the
// node's own CancelGrace.
func TestPool_J22_theNodeWaitsForTheLadder(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1, Ladder: Ladder{Interrupt: time.Second, Terminate: 10 * time.Millisecond}})
	hasty, err := cluster.Start(s.ctx(), cluster.Config{Name: "hasty", Peer: s.near, CancelGrace: time.Millisecond, Heartbeat: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer hasty.Close()
	actor, err := hasty.Spawn(s.ctx(), "stubborn", s.pool.Endpoints()...)
	if err != nil {
		t.Fatal(err)
	}
	to, err := s.far.Find(s.ctx(), actor.ID().Name)
	if err != nil {
		t.Fatal(err)
	}
	_, err = shell.Open(s.ctx(), to, Run{Args: []string{"trap '' INT TERM; echo up; while :; do sleep 0.1; done"}}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for range c.All(ctx) {
			return errEnough
		}
		return nil
	})
	if !errors.Is(err, errEnough) || errors.As(err, new(*cluster.TooSlow)) || s.pool.Stats().Killed != 1 {
		t.Errorf("the opener got %v, %+v; want its own failure after the program was killed", err, s.pool.Stats())
	}
}

func TestPool_J01_cancelEndsAPlainCommand(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines, Workers: 1, Ladder: Ladder{Interrupt: 100 * time.Millisecond, Terminate: patience}})
	var pids []int
	_, err := shell.Open(s.ctx(), s.to, Run{Args: []string{"trap '' INT; echo $$; setsid sleep 1000 & echo $!; wait"}}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(ctx) {
			pid, _ := strconv.Atoi(line)
			if pids = append(pids, pid); err != nil || len(pids) == 2 {
				c.Cancel(ctx, errEnough)
				return err
			}
		}
		return nil
	})
	if err != nil || len(pids) != 2 || !dead(pids[0]) || !dead(pids[1]) {
		t.Errorf("canceled processes %v: %v, want both gone", pids, err)
	}
	if st := s.pool.Stats(); st.Terminated != 1 {
		t.Errorf("stats = %+v, want one terminated", st)
	}
}

// A nearlyLate is a context whose deadline has come, but that is not done yet.
type nearlyLate struct{ context.Context }

func (nearlyLate) Deadline() (time.Time, bool) { return time.Now(), true }

// A program that has ended in time must not time out because of what it has left behind.
func TestPool_leftoversDoNotMakeAJobLate(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Command: []string{"sh", "-c"}, Protocol: Lines})
	w, j := &proc{cfg: s.pool.config()}, &job{activeCtx: t.Context(), ctx: nearlyLate{s.ctx()}, program: &program{args: []string{"sleep 1000 &"}}}
	w.killCtx, w.kill = context.WithCancel(t.Context())
	streams, err := s.pool.startProgram(t.Context(), w, j)
	if err != nil {
		t.Fatal(err)
	}
	defer streams.Close()
	if exit, _ := awaitProgram(t.Context(), w, j, streams); exit.Code != 0 || exit.Leftovers != 1 || w.killCtx.Err() == nil {
		t.Errorf("exit = %+v, killed early: %v; want status 0, and one process killed before %v are over", exit, w.killCtx.Err() != nil, process.LingerTime)
	}
}
