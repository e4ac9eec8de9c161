package job

import (
	"context"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// A Stream is the client's end of a task or a program that has started. One goroutine may read while others send.
type Stream struct {
	Spec  Spec            // What the actor runs. Spec.Program is nil for a task.
	First value.Undecoded // The first value of a task.

	task    *cluster.Parent[value.Data, value.Undecoded, value.Undecoded]
	program *cluster.Parent[[]byte, Output, Exit]
	tail    tail
}

// A Message is a value of a task, or output of a program.
type Message struct {
	Value value.Undecoded
	Output
}

// Send gives input to the work, or ends its input. It waits while the work does not read. Exactly one of s.task and
// s.program is set.
func (s *Stream) Send(ctx context.Context, in Input) error {
	switch {
	case s.task != nil && in.End:
		return s.task.CloseSend(ctx)
	case s.task != nil:
		return s.task.Send(ctx, in.data())
	case in.End:
		return s.program.CloseSend(ctx)
	}
	return s.program.Send(ctx, in.stdin())
}

// Receive passes each message of the task or program to write, until the messages end. It returns the first error of
// the work, of write or of ctx. After an error of ctx, it may be called again.
func (s *Stream) Receive(ctx context.Context, write func(Message) error) error {
	if s.task != nil {
		return receive(s.task.All(ctx), func(v value.Undecoded) error { return write(Message{Value: v}) })
	}
	return receive(s.program.All(ctx), func(o Output) error {
		// The most recent output is kept for Job.LastOutput.
		s.tail.add(o)
		return write(Message{Output: o})
	})
}

// receive passes each message to write, until the messages end or there is an error.
func receive[Up any](messages iter.Seq2[Up, error], write func(Up) error) error {
	for v, err := range messages {
		if err == nil {
			err = write(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Wait waits for the end of the work, and returns its error. The work is either a task or a program, and its result is
// discarded.
func (s *Stream) Wait(ctx context.Context) (err error) {
	if s.task != nil {
		_, err = s.task.Result(ctx)
	} else {
		_, err = s.program.Result(ctx)
	}
	return err
}

// Copy passes all messages to write, and then waits for the end of the work, which may still read input after its last
// message.
func (s *Stream) Copy(ctx context.Context, write func(Message) error) error {
	if err := s.Receive(ctx, write); err != nil {
		return err
	}
	return s.Wait(ctx)
}

// CopyJSON passes the values of a task to write as JSON, and waits for the task's end. It begins with s.First, the
// value that the task sent when it started.
func (s *Stream) CopyJSON(ctx context.Context, write func(v value.JSON, isFirst bool) error) error {
	convert := func(v value.Undecoded, isFirst bool) error {
		text, err := s.JSON(v)
		if err != nil {
			return err
		}
		return write(text, isFirst)
	}
	if err := convert(s.First, true); err != nil {
		return err
	}
	return s.Copy(ctx, func(m Message) error { return convert(m.Value, false) })
}

// JSON converts a value of the task.
func (s *Stream) JSON(v value.Undecoded) (value.JSON, error) {
	return toJSON(v.JSON, "message", s.Spec.Endpoint)
}

// toJSON lets convert return a value from endpoint as JSON. what is "message" or "result", for the error.
func toJSON(convert func() (value.JSON, error), what, endpoint string) (value.JSON, error) {
	text, err := convert()
	if err != nil {
		return nil, &cluster.BadMessage{What: what, Endpoint: endpoint, Want: "bytes or JSON", Why: err.Error()}
	}
	return text, nil
}

// State returns the state of the task or the program, whichever s has.
func (s *Stream) State() cluster.State {
	if s.task != nil {
		return s.task.State()
	}
	return s.program.State()
}

// A RuneBuffer holds back the first bytes of a character until the others come. So a piece of a program's text is valid
// UTF-8, wherever the pipe has cut the text.
type RuneBuffer []byte

// Next returns the bytes held back so far and data, without an incomplete character at the end.
func (u *RuneBuffer) Next(data []byte) []byte {
	if len(*u) > 0 {
		data = append(*u, data...)
		*u = nil
	}
	// An incomplete character can begin only within the last three bytes.
	for i := max(0, len(data)-utf8.UTFMax+1); i < len(data); i++ {
		if !utf8.FullRune(data[i:]) {
			*u = slices.Clone(data[i:])
			return data[:i]
		}
	}
	return data
}
