package mcpworker

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
)

// These are error codes of JSON-RPC.
const (
	codeNoMethod      = -32601
	codeInvalidParams = -32602
)

const (
	// maxQueued is how many messages may wait for a server that does not read. Then calls wait, and other messages are
	// dropped. A call holds as many reports of progress for a slow caller, and drops further ones.
	maxQueued = 64
	// maxLogLine is how many bytes of a line are logged.
	maxLogLine = 4 << 10
)

// errEnded is matched by the error of a call that the server can no longer answer.
var errEnded = errors.New("its output has ended")

// An rpcError is an error with which the server has answered a request.
type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e *rpcError) Error() string { return fmt.Sprintf("%.2000s (error %d of MCP)", e.Message, e.Code) }

// ErrorType returns the type of the error for callers and in telemetry.
func (*rpcError) ErrorType() string { return "mcp_protocol" }

// A message is a request, a notification or a response of the server.
type message struct {
	JSONRPC string
	ID      json.RawMessage
	Method  string
	Params  json.RawMessage
	Result  json.RawMessage
	Error   *rpcError
}

// A progress says how far a call is.
type progress struct {
	Progress float64 `json:"progress"`
	Total    float64 `json:"total,omitempty"`
	Message  string  `json:"message,omitempty"`
}

// A request waits for its response.
type request struct {
	answered func(message) // is called at most once, and does not block
	progress chan progress // nil if nobody wants any
}

// A conn speaks JSON-RPC with a server, one message on each line.
type conn struct {
	stdin  io.WriteCloser
	stdout io.ReadCloser
	log    io.Writer
	wg     sync.WaitGroup // read and write

	outbox     chan []byte
	closing    chan struct{} // closed by closeInput
	closeInput func()        // closes the server's standard input after the queued messages
	ended      chan struct{} // closed when failure is set
	failure    error         // why the output has ended

	lastID  atomic.Int64
	waiting sync.Map     // the request of each id, as JSON
	changes atomic.Int64 // how often the server has said that its tools have changed
}

// newConn starts the goroutines that speak JSON-RPC over a server's standard streams. Incoming messages may have up to
// maxMessage bytes, and other output goes to log. The caller must close the conn.
func newConn(stdin io.WriteCloser, stdout io.ReadCloser, maxMessage int, log io.Writer) *conn {
	c := &conn{stdin: stdin, stdout: stdout, log: log, outbox: make(chan []byte, maxQueued), closing: make(chan struct{}), ended: make(chan struct{})}
	c.closeInput = sync.OnceFunc(func() { close(c.closing) })
	c.wg.Go(c.write)
	c.wg.Go(func() {
		defer close(c.ended)
		c.failure = c.read(maxMessage)
	})
	return c
}

// close closes both streams, and waits for the goroutines of c.
func (c *conn) close() {
	c.closeInput()
	_, _ = c.stdin.Close(), c.stdout.Close()
	c.wg.Wait()
}

// write copies queued messages to the server's standard input. Once c is closing and the queue is empty, it closes that
// input and returns. Write errors are ignored, because the end of the server's output shows that it exited.
func (c *conn) write() {
	for {
		select {
		case line := <-c.outbox:
			_, _ = c.stdin.Write(line)
		case <-c.closing:
			if len(c.outbox) == 0 {
				_ = c.stdin.Close()
				return
			}
		}
	}
}

// encode returns a message with these members as a line.
func encode(members object) []byte {
	members["jsonrpc"] = "2.0"
	line, _ := json.Marshal(members) // All values are ours, or were decoded from JSON.
	return append(line, '\n')
}

// trySend queues a message, unless the queue is full.
func (c *conn) trySend(members object) {
	select {
	case c.outbox <- encode(members):
	default:
	}
}

func (c *conn) notify(method string, params object) {
	c.trySend(object{"method": method, "params": params})
}

// probe sends a request, and calls answered if it ever gets a response.
func (c *conn) probe(method string, params object, answered func()) {
	id := c.lastID.Add(1)
	c.waiting.Store(strconv.FormatInt(id, 10), request{answered: func(message) { answered() }})
	c.trySend(object{"id": id, "method": method, "params": params})
}

// call sends a request, and returns its result. If report is not nil, it gets the progress, and params must have _meta.
// When ctx is done, call returns at once.
//
// Only a call with report, which runs a tool, is canceled at the server, and only if its request was sent. The other
// calls (the handshake, pings and lists of tools) start no work that needs stopping. A response that arrived just
// before the server's output ended still counts.
func (c *conn) call(ctx context.Context, method string, params object, report func(progress)) (json.RawMessage, error) {
	id, response := c.lastID.Add(1), make(chan message, 1)
	r := request{answered: func(m message) { response <- m }}
	if report != nil {
		r.progress, params["_meta"].(object)["progressToken"] = make(chan progress, maxQueued), id
	}
	key := strconv.FormatInt(id, 10)
	c.waiting.Store(key, r)
	defer c.waiting.Delete(key)
	// A nil outbox blocks, so the request is sent once.
	for outbox, line := c.outbox, encode(object{"id": id, "method": method, "params": params}); ; {
		select {
		case outbox <- line:
			outbox, line = nil, nil
		case p := <-r.progress:
			report(p)
		case m := <-response:
			for len(r.progress) > 0 {
				report(<-r.progress)
			}
			if m.Error != nil {
				return nil, m.Error
			}
			return m.Result, nil
		case <-c.ended:
			if len(response) == 0 {
				return nil, fmt.Errorf("%w: %w", errEnded, c.failure)
			}
		case <-ctx.Done():
			if outbox == nil && report != nil {
				c.notify("notifications/cancelled", object{"requestId": id, "reason": context.Cause(ctx).Error()}) //nolint:misspell // So MCP spells it.
			}
			return nil, context.Cause(ctx)
		}
	}
}

// read handles the server's messages, one on each line, and returns why its output ended. Lines that are not JSON-RPC,
// and error responses that no call awaits, go to the log.
func (c *conn) read(maxMessage int) error {
	lines := bufio.NewScanner(c.stdout)
	lines.Buffer(nil, maxMessage)
	for lines.Scan() {
		// Tolerate invalid UTF-8 and a byte order mark.
		line := bytes.TrimSpace(bytes.TrimPrefix(bytes.ToValidUTF8(lines.Bytes(), []byte("\uFFFD")), []byte("\uFEFF")))
		if len(line) == 0 {
			continue
		}
		var m message
		isMessage := json.Unmarshal(line, &m) == nil && m.JSONRPC != ""
		if !isMessage || !c.handle(m) {
			c.print(line)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("it sent a message of more than %d bytes; limits.max_message sets that limit", maxMessage)
	}
	return cmp.Or(lines.Err(), io.EOF)
}

func (c *conn) print(line []byte) { fmt.Fprintf(c.log, "%s\n", line[:min(len(line), maxLogLine)]) }

// handle dispatches a message of the server without blocking. A response, which has no method, goes to the waiting
// call. Of the server's requests, which have an id, only ping is supported. Progress is dropped if the caller is slow.
// handle returns false for an error response that no call awaits, so that it gets logged.
func (c *conn) handle(m message) bool {
	switch {
	case m.Method == "":
		r, ok := c.waiting.LoadAndDelete(string(m.ID))
		if ok {
			r.(request).answered(m)
		}
		// The late result of a canceled call is private to its caller, so it is not logged.
		return ok || m.Error == nil
	case m.Method == "ping" && m.ID != nil:
		c.trySend(object{"id": m.ID, "result": object{}})
	case m.ID != nil:
		c.trySend(object{"id": m.ID, "error": rpcError{codeNoMethod, "a pool of Tandem does not support " + m.Method}})
	case m.Method == "notifications/progress":
		var p struct {
			progress
			ProgressToken json.RawMessage
		}
		_ = json.Unmarshal(m.Params, &p) // An invalid notification finds no request.
		if r, ok := c.waiting.Load(string(p.ProgressToken)); ok {
			select {
			case r.(request).progress <- p.progress:
			default:
			}
		}
	case m.Method == "notifications/tools/list_changed":
		// The count shows whether the tools changed while they were being listed.
		c.changes.Add(1)
	case m.Method == "notifications/message":
		c.print(m.Params)
	}
	return true
}
