package driver

import (
	"context"

	"github.com/tandem-actors/tandem/internal/base/work"
)

// init sets [work.Divert]. The messages that wait already go to the sink first.
func init() {
	work.Divert = func(ctx context.Context, sink func([]byte)) func() {
		s := ctx.Value(CurrentKey{}).(*Side)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, payload := range s.box.waiting {
			sink(payload)
		}
		s.box.waiting, s.box.sink = nil, sink
		return s.took
	}
}

// IsDiverted reports whether [work.Divert] was called for the stream of s. From then on, s keeps no payload of a
// message, so its memory may be reused.
func (s *Side) IsDiverted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream != nil && s.box.sink != nil
}
