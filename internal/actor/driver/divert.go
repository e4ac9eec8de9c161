package driver

import (
	"context"
)

// Divert passes the payload of each message of the stream in which ctx runs to sink, in place of its readers. That takes
// neither memory nor a goroutine. sink runs on the reader of a link, so it must not block, and must not keep the payload.
// The messages that wait already go to the sink first.
//
// The stream must make its sender wait, and must not have been read. A message counts as unread until took is called
// for it.
func Divert(ctx context.Context, sink func(payload []byte)) (took func()) {
	s := ctx.Value(CurrentKey{}).(*Side)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, payload := range s.box.waiting {
		sink(payload)
	}
	s.box.waiting, s.box.sink = nil, sink
	return s.took
}

// IsDiverted reports whether [Divert] was called for the stream of s. From then on, s keeps no payload of a
// message, so its memory may be reused.
func (s *Side) IsDiverted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream != nil && s.box.sink != nil
}
