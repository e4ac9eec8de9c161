package journal

import (
	"context"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A narrowBus has the least max_payload. It takes requests of up to most bytes, and keeps the last.
type narrowBus struct {
	cannedBus
	most int
}

func (*narrowBus) MaxPayload() int { return 64_000 }

func (b *narrowBus) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	if len(data) > b.most {
		return nil, &fault.TooLarge{Size: len(data), Limit: b.most}
	}
	b.published = data
	return nil, nil
}

func TestReportCall_isNotShortenedForASmallBroker(t *testing.T) {
	t.Parallel()
	const size = 60_000
	n, bus := NewNode(fuzzNode), &narrowBus{most: oversize.MaxRequest}
	n.bus = bus
	err := n.sendCalls(t.Context(), &callReport{Records: []*RunRecord{{Run: fuzzRun, Args: make([]byte, size), Result: make([]byte, size)}}})
	if got := len(bus.published); err != nil || got <= 2*size {
		t.Errorf("a call has %d bytes: %v", got, err)
	}
}

func TestAnswer_isShortenedOnlyForRegistrarsThatTakeNoPieces(t *testing.T) {
	t.Parallel()
	n, bus := NewNode(fuzzNode), new(narrowBus)
	k := &countingKeeper{runs: make(map[identity.UUID]Run)}
	for range MaxPage {
		id := identity.New()
		k.runs[id] = Run{ID: id, Reason: strings.Repeat("x", maxText)}
	}
	n.bus = bus
	n.KeepRuns(k)
	for reply, isWhole := range map[string]bool{"_INBOX.a" + oversize.Mark: true, "_INBOX.a": false} {
		n.answer("", reply, must.Get(encoder.Marshal(question{Runs: &RunQuery{Limit: MaxPage}})))
		if got := len(bus.published); got > bus.MaxPayload() != isWhole {
			t.Errorf("the answer on %s has %d bytes", reply, got)
		}
	}
}
