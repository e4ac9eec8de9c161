package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A stream counts as cut off after this many checks without a byte, although gateways send a heartbeat every 3 seconds.
// A single timer would also fire when this process was suspended.
const (
	maxIdleChecks     = 6
	idleCheckInterval = 5 * time.Second
)

// maxFrame limits the raw bytes of a frame.
const maxFrame = 1 << 30

// A Frame is a message of a [Stream]; see [api.Frame].
type Frame struct {
	Type     string
	Context  string
	Seq      uint64
	Dropped  uint64
	Log      bool
	Node     string
	Value    json.RawMessage
	Result   json.RawMessage
	Problem  *web.Problem
	Run      *journal.Run
	Waiting  *api.Waiting
	Progress *journal.Progress
	Exit     *job.Exit
	Size     *int
	Bytes    []byte // The output of a program.
}

// isKeepAlive reports whether f only shows that the connection works.
func (f *Frame) isKeepAlive() bool {
	hasNews := f.Waiting != nil || f.Progress != nil || f.Seq > 0
	return f.Type == "heartbeat" && !hasNews && f.Node == ""
}

// A Stream reads the frames of an answer. It skips heartbeats that say nothing.
type Stream struct {
	ID string // The id of the request's work, if it has any.

	host       string
	body       io.ReadCloser
	in         *bufio.Reader
	cancel     context.CancelCauseFunc
	release    func() // If not nil, it lets requests about the work go to any gateway again.
	hasEnd     bool
	idleChecks atomic.Int32 // The checks since the current wait for the gateway began, or -1 while nothing waits.
	timer      *time.Timer
}

var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 64<<10) }}

// stream sends r, and returns the frames of the answer. The caller must close the result.
func (c *Client) stream(ctx context.Context, r request) (*Stream, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	s := &Stream{cancel: cancel}
	s.timer = time.AfterFunc(time.Hour, func() {
		if n := s.idleChecks.Load(); n >= 0 && s.idleChecks.CompareAndSwap(n, n+1) && n+1 >= maxIdleChecks {
			cancel(fmt.Errorf("it was silent for %v", maxIdleChecks*idleCheckInterval))
		}
		if ctx.Err() == nil {
			s.timer.Reset(idleCheckInterval)
		}
	})
	s.timer.Reset(idleCheckInterval) // Only now may the function use s.timer.
	r.header.Set("Accept", web.Frames)
	r.header.Set("X-Tandem-Max-Pause", "1h") // The output may go to a pager.
	resp, base, err := c.send(lag.Watch(ctx, s.uploaded), r)
	if err == nil && mediaType(resp) != web.Frames {
		_ = resp.Body.Close() // Nothing was written.
		err = c.notGatewayError(resp)
	}
	if err != nil {
		cancel(nil)
		s.timer.Stop()
		return nil, err
	}
	s.idleChecks.Store(-1)
	s.ID = resp.Header.Get(headerContext)
	if r.method == http.MethodPost && s.ID != "" { // Any gateway can read the events of a run.
		s.release = c.hold(s.ID, base)
	}
	s.host = resp.Request.URL.Host
	s.body = resp.Body
	s.in = readers.Get().(*bufio.Reader)
	s.in.Reset(watchedBody{s})
	return s, nil
}

// uploaded restarts the count of idle checks, because the gateway has taken more of the request.
func (s *Stream) uploaded(time.Duration) {
	if n := s.idleChecks.Load(); n > 0 {
		s.idleChecks.CompareAndSwap(n, 0)
	}
}

// mediaType returns the type of the body of resp, without parameters.
func mediaType(resp *http.Response) string {
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	return kind
}

// A watchedBody reads the body of a stream, and marks the time in which the stream waits for the gateway.
type watchedBody struct{ s *Stream }

// Read implements [io.Reader].
func (b watchedBody) Read(data []byte) (int, error) {
	b.s.idleChecks.Store(0)
	defer b.s.idleChecks.Store(-1)
	return b.s.body.Read(data[:min(len(data), maxStep)])
}

// Next returns the next frame. It must not be called after the frame "end". The error is a [*ConnectionError].
func (s *Stream) Next() (Frame, error) {
	for {
		f, err := s.read()
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("it was closed")
		}
		if err != nil {
			return f, &ConnectionError{Err: fmt.Errorf("the connection to the gateway at %s was lost: %w", s.host, err), MayHaveArrived: true}
		}
		s.hasEnd = f.Type == "end"
		if !f.isKeepAlive() {
			return f, nil
		}
	}
}

// read reads one frame. Output is then in Bytes, and all other values are JSON.
func (s *Stream) read() (f Frame, err error) {
	line, err := s.in.ReadBytes('\n')
	if err == nil {
		f, err = decodeFrame(line)
	}
	if err != nil || f.Size == nil {
		return f, err
	}
	if *f.Size < 0 || *f.Size > maxFrame {
		return f, fmt.Errorf("a frame of %d bytes", *f.Size)
	}
	f.Bytes = make([]byte, *f.Size)
	if _, err := io.ReadFull(s.in, f.Bytes); err != nil {
		return f, err
	}
	switch f.Type {
	case "stdout", "stderr", "files":
		return f, nil
	case "end":
		f.Result, err = json.Marshal(f.Bytes)
	default:
		f.Value, err = json.Marshal(f.Bytes)
	}
	return f, err
}

// decodeFrame decodes the line of a frame. Most frames have only the members of a small type. Preparing package json
// for the others would slow down each short command.
func decodeFrame(line []byte) (f Frame, err error) {
	var s struct {
		Type, Context, Node    string
		Seq, Dropped           uint64
		Log                    bool
		Value, Result          json.RawMessage
		Problem, Run, Progress json.RawMessage
		Waiting                *api.Waiting
		Exit                   *job.Exit
		Size                   *int
		Bytes                  []byte
	}
	if err := json.Unmarshal(line, &s); err != nil {
		return f, err
	}
	f = Frame{
		Type: s.Type, Context: s.Context, Node: s.Node, Seq: s.Seq, Dropped: s.Dropped, Log: s.Log,
		Value: s.Value, Result: s.Result, Waiting: s.Waiting, Exit: s.Exit, Size: s.Size, Bytes: s.Bytes,
	}
	return f, errors.Join(decodeMember(s.Problem, &f.Problem), decodeMember(s.Run, &f.Run), decodeMember(s.Progress, &f.Progress))
}

func decodeMember(text json.RawMessage, into any) error {
	if text == nil {
		return nil
	}
	return json.Unmarshal(text, into)
}

// HasMore reports whether a part of another frame has arrived already.
func (s *Stream) HasMore() bool { return s.in.Buffered() > 0 }

// Close ends the stream. Before the frame "end", that closes the connection, which cancels work that is not a run.
func (s *Stream) Close() {
	if s.hasEnd { // A connection is used again only if its answer was read to the end.
		_, _ = s.in.Peek(1)
	}
	_ = s.body.Close() // Nothing was written.
	if s.release != nil {
		s.release()
	}
	s.cancel(nil)
	s.timer.Stop()
	s.in.Reset(nil)
	readers.Put(s.in)
}
