package mcpserver

import (
	"bytes"
	"fmt"
	"sync"
)

const (
	// maxOutput is how many bytes of output a call returns: half from its start, and half from its end. The limit
	// is low because all of it goes into the context of a model.
	// Limit (mcp): Output that a tool returns: {bytes}. The middle is left out; `run_status` returns a run's output in
	// pages.
	maxOutput = 64 << 10

	// maxProgress limits the bytes of a line that is sent as progress.
	maxProgress = 1 << 10
)

// An output collects what the work of one call prints, and keeps its start and its end. The zero output is ready
// for use. It is safe for concurrent use.
type output struct {
	mu         sync.Mutex // guards the fields below
	head, tail []byte
	size       int    // bytes added, including the dropped ones
	progress   string // the latest line, until takeProgress returns it
}

// add appends text. Its last line becomes the progress message.
func (o *output) add(text []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if line := bytes.TrimSpace(text); len(line) > 0 {
		line = line[bytes.LastIndexAny(line, "\r\n")+1:] // Progress bars end their lines with \r.
		o.progress = string(line[:min(len(line), maxProgress)])
	}
	o.size += len(text)
	n := min(len(text), maxOutput/2-len(o.head)) // The head is filled first. The tail keeps the newest of the rest.
	o.head, o.tail = append(o.head, text[:n]...), append(o.tail, text[n:]...)
	o.tail = o.tail[max(0, len(o.tail)-maxOutput/2):]
}

// setProgress sets the progress message without adding it to the output.
func (o *output) setProgress(message string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.progress = message
}

// takeProgress returns the progress message, or "" if there is no new one since the last call.
func (o *output) takeProgress() (message string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	message, o.progress = o.progress, ""
	return message
}

// String returns the output. If bytes were dropped from its middle, a line in their place says how many.
func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	gap := ""
	if dropped := o.size - len(o.head) - len(o.tail); dropped > 0 {
		gap = fmt.Sprintf("\n[%d bytes of output are left out]\n", dropped)
	}
	return string(o.head) + gap + string(o.tail)
}

// shorten returns text, without its middle if it is longer than maxOutput.
func shorten(text []byte) string {
	var o output
	o.add(text)
	return o.String()
}
