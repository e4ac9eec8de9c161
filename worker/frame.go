package worker

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

const (
	// Version is the version of the protocol.
	Version = 1
	// MaxFrame is the maximum size of a frame in bytes, without the 4 bytes of its
	// length.
	MaxFrame = 16 << 20
	// Env is the environment variable in which the node passes its [Version] to
	// the worker.
	Env = "TANDEM_WORKER"
)

// A Kind is the kind of a frame.
type Kind string

// The kinds of frames; see the package comment.
const (
	KindHello    Kind = "hello"
	KindCall     Kind = "call"
	KindMessage  Kind = "message"
	KindResult   Kind = "result"
	KindError    Kind = "error"
	KindCancel   Kind = "cancel"
	KindCanceled Kind = "canceled"
	KindPing     Kind = "ping"
	KindPong     Kind = "pong"
)

// A Frame is one message of the protocol. Its Kind decides which fields are set; see
// the package comment.
type Frame struct {
	Kind Kind   `json:"frame"`
	ID   uint64 `json:"id,omitempty"` // of the job

	Version   int        `json:"version,omitempty"`
	Endpoints []Declared `json:"endpoints,omitempty"`

	Endpoint    string          `json:"endpoint,omitempty"`
	Arg         json.RawMessage `json:"arg,omitempty"`
	Traceparent string          `json:"traceparent,omitempty"`
	Baggage     string          `json:"baggage,omitempty"`
	DeadlineMS  int64           `json:"deadline_ms,omitempty"`
	Mark        string          `json:"mark,omitempty"`
	JobID       string          `json:"job_id,omitempty"` // see [Info]
	Node        string          `json:"node,omitempty"`
	Caller      string          `json:"caller,omitempty"`
	CallerID    string          `json:"caller_id,omitempty"`

	Value json.RawMessage `json:"value,omitempty"`
	End   bool            `json:"end,omitempty"` // no more messages come

	Type    string `json:"type,omitempty"`
	Message string `json:"message,omitempty"`
	Trace   string `json:"trace,omitempty"`

	Canceller string `json:"canceller,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Declared describes an endpoint of a worker. If Streams is true, callers open the
// endpoint and exchange messages with it; otherwise they call it.
type Declared struct {
	Name    string `json:"name"`
	Streams bool   `json:"streams,omitempty"`
}

// A BadFrame is the error for input that is not a valid frame. The other side is at
// fault.
type BadFrame struct{ Why string }

// Error returns why the frame is invalid.
func (e *BadFrame) Error() string { return "bad frame: " + e.Why }

// A Conn reads and writes frames. One goroutine may read while many write.
type Conn struct {
	r *bufio.Reader

	mu  sync.Mutex // guards what follows
	w   io.Writer
	buf bytes.Buffer
	cut error // of a frame that was written in part: nothing can follow
}

// NewConn returns a Conn that reads from r and writes to w.
func NewConn(r io.Reader, w io.Writer) *Conn {
	return &Conn{r: bufio.NewReaderSize(r, 16<<10), w: w}
}

// Read returns the next frame. If the input ends between two frames, the error is
// [io.EOF]. If the input is not a frame, the error is a [*BadFrame], and nothing more
// can be read.
func (c *Conn) Read() (*Frame, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.r, head[:]); err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = &BadFrame{"it ends within its length"}
		}
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > MaxFrame {
		return nil, &BadFrame{fmt.Sprintf("its length is %d bytes, more than %d; does something else write to this descriptor? It begins with %q", size, MaxFrame, head)}
	}
	body, err := c.body(int(size))
	if err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
			err = &BadFrame{fmt.Sprintf("it ends within its %d bytes", size)}
		}
		return nil, err
	}
	f := new(Frame)
	if err := json.Unmarshal(body, f); err != nil {
		return nil, &BadFrame{fmt.Sprintf("%v: %.80q", err, body)}
	}
	return f, nil
}

// body reads size bytes. It allocates as the bytes arrive, since size may be wrong.
func (c *Conn) body(size int) ([]byte, error) {
	const trusted = 1 << 20
	if size <= trusted {
		body := make([]byte, size)
		_, err := io.ReadFull(c.r, body)
		return body, err
	}
	var b bytes.Buffer
	b.Grow(trusted)
	_, err := io.CopyN(&b, c.r, int64(size))
	return b.Bytes(), err
}

// Write sends f. If f is too long or holds invalid JSON, Write returns an error and
// sends nothing. If only a part of f could be written, every later Write fails, too.
func (c *Conn) Write(f *Frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut != nil {
		return c.cut
	}
	defer func() {
		if c.buf.Cap() > 1<<20 { // One large frame does not hold memory for ever.
			c.buf = bytes.Buffer{}
		}
	}()
	c.buf.Reset()
	c.buf.Write(make([]byte, 4))
	e := json.NewEncoder(&c.buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(f); err != nil {
		return fmt.Errorf("%s frame: %w", f.Kind, err)
	}
	frame := c.buf.Bytes()[:c.buf.Len()-1] // Without the newline of Encode.
	size := len(frame) - 4
	if size > MaxFrame {
		return fmt.Errorf("%s frame: its length is %d bytes, more than %d", f.Kind, size, MaxFrame)
	}
	binary.BigEndian.PutUint32(frame, uint32(size))
	if _, err := c.w.Write(frame); err != nil {
		c.cut = fmt.Errorf("%s frame: %w", f.Kind, err)
		return c.cut
	}
	return nil
}
