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
	"sync/atomic"
)

// large is the size above which a Conn avoids copying a value, and keeps no buffer for the next frame.
const large = 64 << 10

// spare is the unused capacity of raw bytes that were read. A pool puts a header before them, and then needs no copy.
const spare = 16

// A Conn reads and writes frames. One goroutine may read while many write.
type Conn struct {
	r    *bufio.Reader
	head [4]byte // the length of the frame that is being read

	maxRead, maxWrite atomic.Int64 // limits of raw bytes in a frame; 0 means no binary frames

	mu  sync.Mutex // guards what follows
	w   io.Writer
	buf bytes.Buffer
	cut error // set after a frame was written only in part, because no frame can follow it
}

// A header is the JSON of a frame. At most one of Size and Text is set, and says how many
// raw bytes follow.
type header struct {
	*Frame
	Size *int `json:"bytes,omitempty"`
	Text *int `json:"text,omitempty"`
}

// NewConn returns a Conn that reads from r and writes to w.
func NewConn(r io.Reader, w io.Writer) *Conn {
	return &Conn{r: bufio.NewReaderSize(r, 16<<10), w: w}
}

// SetMaxBytes allows binary frames with up to n raw bytes in both directions, and JSON
// frames that are long enough for as many bytes in base64. A new Conn allows no binary
// frames. SetMaxBytes may be called while c is in use.
func (c *Conn) SetMaxBytes(n int) {
	c.maxRead.Store(int64(n))
	c.maxWrite.Store(int64(n))
}

// maxJSON returns the limit of a frame's JSON, given the limit of raw bytes.
func maxJSON(maxBytes int64) int64 {
	return min(max(MaxFrame, maxBytes*4/3+64<<10), 1<<31-1)
}

// Read returns the next frame. If the input ends between two frames, the error is
// [io.EOF]. If the input is not a frame, the error is a [*BadFrame], and nothing more
// can be read.
func (c *Conn) Read() (*Frame, error) {
	f, _, err := c.ReadSized()
	return f, err
}

// ReadSized returns the next frame (see [Conn.Read]) and its size: the length of its JSON plus its raw bytes. That is
// what a message costs in flow control.
func (c *Conn) ReadSized() (f *Frame, size int, err error) {
	f = new(Frame)
	if size, err = c.ReadDiverting(f, nil); err != nil {
		return nil, 0, err
	}
	return f, size, nil
}

// ReadDiverting reads the next frame into f and returns its size. It first offers the raw bytes to divert, unless that
// is nil or they are few. f then has its other members. If divert reports true, f gets no Bytes, and those that divert
// has not read are discarded. Otherwise divert must read none.
func (c *Conn) ReadDiverting(f *Frame, divert func(raw io.Reader, size int) bool) (size int, err error) {
	if _, err := io.ReadFull(c.r, c.head[:]); err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = &BadFrame{"it ends within its length"}
		}
		return 0, err
	}
	length, maxBytes := binary.BigEndian.Uint32(c.head[:]), c.maxRead.Load()
	if limit := maxJSON(maxBytes); int64(length) > limit {
		return 0, &BadFrame{fmt.Sprintf("its length is %d bytes, more than %d; "+
			"does something else write to this descriptor? It begins with %q", length, limit, c.head)}
	}
	body, err := c.readJSON(int(length))
	if err != nil {
		return 0, err
	}
	h, err := decode(body, f)
	if err != nil {
		return 0, &BadFrame{fmt.Sprintf("%v: %.80q", err, body)}
	}
	if maxBytes == 0 { // Without the feature, bytes and text are unknown members.
		return len(body), nil
	}
	switch {
	case h.Size != nil:
		size = *h.Size
		if divert != nil && size > large && int64(size) <= maxBytes {
			if raw := (&io.LimitedReader{R: c.r, N: int64(size)}); divert(raw, size) {
				err = c.skip(int(raw.N), size)
				break
			}
		}
		h.Bytes, err = c.readRaw(size, maxBytes, 0)
	case h.Text != nil:
		size = *h.Text
		if h.Value, err = c.readRaw(size, maxJSON(maxBytes), 1); err == nil {
			h.Value = quote(h.Value)
		}
	}
	if err != nil {
		return 0, err
	}
	return len(body) + size, nil
}

// readRaw reads the size raw bytes of a frame. The result has margin unused bytes on both sides.
func (c *Conn) readRaw(size int, limit int64, margin int) ([]byte, error) {
	if size < 0 || int64(size) > limit {
		return nil, &BadFrame{fmt.Sprintf("it announces %d raw bytes, and the limit is %d", size, limit)}
	}
	data := make([]byte, size+2*margin, size+2*margin+spare)
	return data, c.fill(data[margin:margin+size], size)
}

// readJSON reads the JSON of a frame. Stray output can look like a large size, so readJSON
// allocates a large buffer only after the first bytes have arrived.
func (c *Conn) readJSON(size int) ([]byte, error) {
	start := make([]byte, min(size, large))
	if err := c.fill(start, size); err != nil || size <= large {
		return start, err
	}
	data := make([]byte, size)
	return data, c.fill(data[copy(data, start):], size)
}

// fill reads len(data) bytes. They belong to a part of a frame that has size bytes.
func (c *Conn) fill(data []byte, size int) error {
	_, err := io.ReadFull(c.r, data)
	return endsEarly(err, size)
}

// skip discards n bytes of a part of a frame that has size bytes.
func (c *Conn) skip(n, size int) error {
	_, err := c.r.Discard(n)
	return endsEarly(err, size)
}

// endsEarly returns the error of a read within a part of a frame that has size bytes.
func endsEarly(err error, size int) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return &BadFrame{fmt.Sprintf("it ends within its %d bytes", size)}
	}
	return err
}

// Write sends f. If f is too long or holds invalid JSON, Write returns an error and
// sends nothing. If only a part of f could be written, every later Write fails, too.
func (c *Conn) Write(f *Frame) error {
	_, err := c.WriteSized(f)
	return err
}

// WriteSized sends f (see [Conn.Write]) and returns its size, as [Conn.ReadSized] does on the other side.
func (c *Conn) WriteSized(f *Frame) (size int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut != nil {
		return 0, c.cut
	}
	defer func() {
		if c.buf.Cap() > 2*large {
			c.buf = bytes.Buffer{}
		}
	}()
	parts, size, err := c.encode(f)
	if err != nil {
		return 0, fmt.Errorf("%s frame: %w", f.Kind, err)
	}
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		if _, err := c.w.Write(part); err != nil {
			c.cut = fmt.Errorf("%s frame: %w", f.Kind, err)
			return 0, c.cut
		}
	}
	return size, nil
}

// encode returns the bytes of f and its size. The first part is in c.buf. A large value
// is a part of its own, so that it is not copied.
func (c *Conn) encode(f *Frame) (parts [3][]byte, size int, err error) {
	h, maxBytes := header{Frame: f}, c.maxWrite.Load()
	if f.Bytes != nil {
		if maxBytes == 0 {
			return parts, 0, errors.New("the other side takes no raw bytes")
		}
		if int64(len(f.Bytes)) > maxBytes {
			return parts, 0, fmt.Errorf("it has %d raw bytes, more than %d", len(f.Bytes), maxBytes)
		}
		h.Size = new(len(f.Bytes))
	}
	var name string
	var text []byte
	h.Frame, name, text = withoutText(f)
	c.buf.Reset()
	c.buf.Write(make([]byte, 4))
	if err := c.writeJSON(h); err != nil {
		return parts, 0, err
	}
	if text != nil { // It becomes the last member.
		c.buf.Truncate(c.buf.Len() - 1)
		c.buf.WriteString(`,"` + name + `":`)
		parts[1], parts[2] = text, []byte("}")
	}
	length := c.buf.Len() - 4 + len(parts[1]) + len(parts[2])
	if limit := maxJSON(maxBytes); int64(length) > limit {
		return parts, 0, fmt.Errorf("its length is %d bytes, more than %d", length, limit)
	}
	binary.BigEndian.PutUint32(c.buf.Bytes(), uint32(length))
	if len(f.Bytes) > large {
		parts[1] = f.Bytes
	} else {
		c.buf.Write(f.Bytes)
	}
	parts[0] = c.buf.Bytes()
	return parts, length + len(f.Bytes), nil
}

// writeJSON writes h to c.buf.
func (c *Conn) writeJSON(h header) error {
	if text, ok := appendPlain(c.buf.AvailableBuffer(), h); ok {
		c.buf.Write(text)
		return nil
	}
	e := json.NewEncoder(&c.buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(h); err != nil {
		return err
	}
	c.buf.Truncate(c.buf.Len() - 1) // Encode has added a newline.
	return nil
}
