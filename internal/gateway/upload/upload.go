// Package upload passes the body of a request to running work, while the body arrives.
//
// [Bytes] and [Lines] cut a body into messages. A [Work] takes them. If the work runs through another gateway, a
// [Relay] carries them there. A [Spool] holds the answer back for proxies that cannot send and receive at once.
//
// The end of the input is a message of its own. So a connection or a link that breaks never looks like that end.
package upload

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

type (
	// Messages is a sequence that ends at its first error.
	Messages = iter.Seq2[job.Input, error]
	// A Work calls send with the sink of running work. The context of send is also done when the work ends.
	//
	// isPartial says that the messages are pieces of one stream of bytes. If send then fails, nobody knows how much of
	// the stream has arrived. So the work gets no more input, and is canceled.
	Work func(ctx context.Context, isPartial bool, send func(context.Context, job.Sink) error) error
)

// IsClosed reports whether err says that the work takes no more input.
func IsClosed(err error) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return ok && p.Code == string(job.CodeNoStream) || job.IsNoStream(err)
}

// A Count says how much was sent.
type Count struct {
	Messages int
	Bytes    int64 // of the messages that are bytes
}

// Send passes all messages to sink and counts them. Then it ends the input if end is set, but never after an error.
func (c *Count) Send(ctx context.Context, sink job.Sink, all Messages, end bool) error {
	for m, err := range all {
		if err == nil {
			err = sink(ctx, m)
		}
		// The work may return as soon as its input has ended. Reading on would then fail, although all was sent.
		if err != nil || m.End {
			return err
		}
		c.Messages, c.Bytes = c.Messages+1, c.Bytes+int64(len(m.Bytes))
	}
	if end {
		return sink(ctx, job.Input{End: true})
	}
	return nil
}

// maxPiece is how many bytes a piece of a stream has at most. Runs get each piece in a call, and an argument of more
// than 64 KiB would take several round trips.
const maxPiece = 60 << 10

// Bytes returns what arrives on r, in pieces.
func Bytes(r io.Reader) Messages {
	return func(yield func(job.Input, error) bool) {
		for buf := make([]byte, maxPiece); ; {
			n, err := r.Read(buf)
			if n > 0 && !yield(job.Input{Bytes: bytes.Clone(buf[:n])}, nil) {
				return
			}
			if err != nil {
				if err != io.EOF {
					yield(job.Input{}, err)
				}
				return
			}
		}
	}
}

// Lines returns the JSON value in each line of r, and skips blank lines. A line that an error cuts is left out. Before
// a line outgrows the buffer, Lines calls grow with its length so far, and grow may refuse it.
func Lines(r io.Reader, grow func(length int) error) Messages {
	return func(yield func(job.Input, error) bool) {
		in := bufio.NewReaderSize(r, 32<<10)
		for number := 1; ; number++ {
			line, err := readLine(in, grow)
			isLast := err == io.EOF //nolint:errorlint // Readers do not wrap it.
			if err != nil && !isLast {
				yield(job.Input{}, err)
				return
			}
			if number == 1 {
				line = bytes.TrimPrefix(line, []byte("\uFEFF"))
			}
			if len(bytes.TrimSpace(line)) > 0 {
				v, err := value.ParseJSON(line)
				if err != nil {
					err = NotJSON(fmt.Errorf("line %d: %w", number, err))
				}
				if !yield(job.Input{Value: v}, err) || err != nil {
					return
				}
			}
			if isLast {
				return
			}
		}
	}
}

// readLine returns the next line of in, which is valid until the next read.
func readLine(in *bufio.Reader, grow func(length int) error) ([]byte, error) {
	var start []byte
	for {
		part, err := in.ReadSlice('\n')
		if start == nil && !errors.Is(err, bufio.ErrBufferFull) {
			return part, err
		}
		if err := grow(len(start) + len(part)); err != nil {
			return nil, err
		}
		start = append(start, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return start, err
		}
	}
}

// Whole returns data as one message: bytes, or else a JSON value. A blank body has no JSON value.
func Whole(data []byte, isBytes bool) Messages {
	var m job.Input
	var err error
	switch {
	case isBytes:
		m.Bytes = data
	case len(bytes.TrimSpace(data)) == 0:
		return func(func(job.Input, error) bool) {}
	default:
		if m.Value, err = value.ParseJSON(data); err != nil {
			err = NotJSON(err)
		}
	}
	return func(yield func(job.Input, error) bool) { yield(m, err) }
}

// NotJSON returns the problem for a body that could not be parsed.
func NotJSON(err error) error {
	return web.Problemf(http.StatusBadRequest, "json", "%v", err).WithHint(`send one JSON value: a string needs its quotes, like "hello"`)
}
