package pool

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/codec/value"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/process"
)

// A Run is the argument of a program without a protocol. Each line of the program's
// standard output becomes a message, without the newline. If the program redraws a line with
// carriage returns, each message has what was written since the one before. There is no
// result, except for a warning if processes were left behind. An exit status other than 0 is an [*ExitError].
// See also [jobs.Exec].
type Run struct {
	Args  []string `json:"args,omitempty"`  // Added to those of the command.
	Stdin string   `json:"stdin,omitempty"` // The program's standard input.
}

// maxArgs is more arguments than fit into the 2 MiB that Linux usually allows a program.
const maxArgs = 250_000

// ParseRun decodes and checks the argument of a job. It counts the values first, to bound the memory of
// decoding.
func ParseRun(arg json.RawMessage) (r Run, err error) {
	if value.CountValues(arg) > maxArgs {
		return r, fmt.Errorf("more than %d arguments; use stdin", maxArgs)
	}
	d := json.NewDecoder(bytes.NewReader(arg))
	d.DisallowUnknownFields()
	if err := d.Decode(&r); err != nil {
		return r, fmt.Errorf(`want an object like {"args": ["-v"], "stdin": "text"}: %w`, err)
	}
	return r, checkArgs(r.Args)
}

// checkArgs returns an error if a program cannot get these arguments. It quotes none, because other owners may read it.
func checkArgs(args []string) error {
	for i, a := range args {
		if strings.ContainsRune(a, 0) {
			return fmt.Errorf("argument %d has a zero byte, which arguments cannot have; use stdin", i+1)
		}
	}
	return nil
}

// A lineClient is the [client] of a [Run].
type lineClient struct {
	opener  *child
	input   string
	result  *value.JSON // Points to the result of the job.
	damaged error       // Describes the first line that was not UTF-8.
}

func (c *lineClient) started(ctx context.Context) {
	_ = c.opener.Started(ctx, null) // It fails only if ctx is done.
}

func (c *lineClient) stdin(_ context.Context, in io.Writer) error {
	_, _ = io.WriteString(in, c.input) // It fails if the program does not read it all.
	return nil
}

// stdout sends each line of the program's output to the caller as a JSON string. Bytes that are not UTF-8 are replaced.
// The program then continues, but c.damaged makes its job fail at the end.
func (c *lineClient) stdout(ctx context.Context, out io.Reader) error {
	r := output.LineReader{Reader: bufio.NewReaderSize(out, 64<<10)}
	for number := 1; ; number++ {
		line, ok := r.Next()
		if !ok {
			return nil
		}
		if len(line) > output.MaxLine {
			return fmt.Errorf("a line of its output is longer than %d bytes", output.MaxLine)
		}
		if c.damaged == nil && !utf8.Valid(line) {
			c.damaged = fmt.Errorf("bytes of its output were replaced, because line %d is not UTF-8: have the program write UTF-8 or base64, or run it with a current tandem exec, which passes on all bytes", number)
		}
		if err := c.opener.Send(ctx, payload{JSON: value.Text(strings.ToValidUTF8(string(line), "\uFFFD"))}); err != nil {
			return err
		}
	}
}

func (c *lineClient) stderr(context.Context, io.Reader) error { return nil }

// ended returns the job's error after the program exited: a nonzero status, or else output that was not UTF-8.
// Processes that the program left behind only add a warning to the result.
func (c *lineClient) ended(exit process.Exit, stderr string) error {
	if exit.Code != 0 {
		return newExitError(exit, stderr)
	}
	if warning := (jobs.Exit{Leftovers: exit.Leftovers}).Warning(); warning != "" {
		*c.result = fmt.Appendf(nil, `{"warning":%s}`, value.Text(warning))
	}
	return c.damaged
}
