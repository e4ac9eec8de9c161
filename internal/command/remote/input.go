package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
)

// maxInput is how many bytes of standard input a message to a program has at most.
const maxInput = 32 << 10

// maxStdin is how many bytes of standard input fit into the argument of an endpoint.
const maxStdin = 4 << 20

// A source passes the input of a job to send, and returns when the input has ended. It may block in a read from a
// terminal, which cannot be interrupted, so nothing waits for it.
type source func(send func(job.Input) error) error

// source returns the input for e.spec: bytes for a program, and values for other endpoints.
func (e *execution) source() source {
	if e.spec.NoInput {
		return func(func(job.Input) error) error { return nil }
	}
	if e.spec.Program == nil {
		return e.sendLines
	}
	if len(e.Send) == 0 {
		return func(send func(job.Input) error) error { return sendBytes(e.Stdin, send) }
	}
	in := e.input.open(e.Stdin)
	return func(send func(job.Input) error) error {
		if err := in.alone(func() error { return e.sendFiles(send) }); err != nil || e.Stdin == nil {
			return err
		}
		return sendBytes(in, send)
	}
}

// sendBytes sends standard input as it comes.
func sendBytes(stdin io.Reader, send func(job.Input) error) error {
	for {
		data := make([]byte, maxInput) // send retains the slice, so it cannot be reused.
		n, err := stdin.Read(data)
		if n > 0 {
			if err := send(job.Input{Bytes: data[:n]}); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("standard input: %w", err)
		}
	}
}

// sendLines sends each line of standard input as a value.
func (e *execution) sendLines(send func(job.Input) error) error {
	for in := bufio.NewReader(e.Stdin); ; {
		line, err := in.ReadString('\n')
		if line == "" && err != nil {
			if !errors.Is(err, io.EOF) {
				return fmt.Errorf("standard input: %w", err)
			}
			return nil
		}
		v := value.Text(strings.TrimSuffix(line, "\n"))
		hint := "send bytes as base64, or have the endpoint read a file"
		if err = checkText(line); err == nil && e.StdinIsJSON {
			hint = "with --stdin=json every line is a JSON value"
			v, err = value.ParseJSON([]byte(line))
		}
		if err != nil {
			return cli.Errorf(cli.Usage, hint, "standard input: %.100q: %w", line, err)
		}
		if err := send(job.Input{Value: v}); err != nil {
			return err
		}
	}
}

// argument returns the JSON argument for an endpoint. In place of a program, the endpoint gets the arguments and all of
// standard input.
func (e *execution) argument(ctx context.Context) (value.JSON, error) {
	if !e.Program {
		return e.JSON, nil
	}
	for _, a := range e.Args {
		if err := checkText(a); err != nil {
			return nil, cli.Errorf(cli.Usage, "put it into a file that the program can read on its node", "argument %.100q: %w", a, err)
		}
	}
	var stdin string
	if e.Stdin != nil {
		text, err := ReadAll(ctx, e.Stdin, maxStdin)
		stdin = string(text)
		if err == nil {
			err = checkText(stdin)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err != nil {
			return nil, cli.Errorf(cli.Failed, "put the input into a file that the program can read on its node", "standard input: %w", err)
		}
		e.Stdin = strings.NewReader(stdin) // If the actor refuses the work, the next one gets it, too.
	}
	return json.Marshal(struct {
		Args  []string `json:"args"`
		Stdin string   `json:"stdin,omitempty"`
	}{append([]string{}, e.Args...), stdin})
}

// ReadAll reads r to its end, which must come within limit bytes. When ctx is done, it returns at once.
func ReadAll(ctx context.Context, r io.Reader, limit int) ([]byte, error) {
	var data []byte
	var err error
	read := make(chan struct{})
	go func() { // A read from a terminal cannot be interrupted; it ends with the process.
		data, err = io.ReadAll(io.LimitReader(r, int64(limit)+1))
		close(read)
	}()
	select {
	case <-read:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if err == nil && len(data) > limit {
		return nil, fmt.Errorf("more than %d bytes", limit)
	}
	return data, err
}

// checkText returns an error unless text is valid UTF-8.
func checkText(text string) error {
	if !utf8.ValidString(text) {
		return errors.New("not valid UTF-8")
	}
	return nil
}

// feed calls send in a goroutine, and returns a channel that is closed when send has returned. Nothing must wait for
// that alone: a read from a terminal cannot be interrupted, and ends with the process.
func feed(send func()) (done <-chan struct{}) {
	fed := make(chan struct{})
	go func() {
		defer close(fed)
		send()
	}()
	return fed
}
