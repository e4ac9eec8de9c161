package journal

import (
	"context"
	"slices"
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

func TestReport_isNotShortenedForASmallBroker(t *testing.T) {
	t.Parallel()
	const size = 60_000
	for name, send := range map[string]func(*Node, *RunRecord) error{
		"run": func(n *Node, r *RunRecord) error {
			_, err := n.sendReport(t.Context(), []*letter{{Value: r}}, Report{})
			return err
		},
		"call": func(n *Node, r *RunRecord) error {
			return n.sendCalls(t.Context(), &callReport{Records: []*RunRecord{r}})
		},
	} {
		n, bus := NewNode(fuzzNode), &narrowBus{most: oversize.MaxRequest}
		n.bus = bus
		err := send(n, &RunRecord{Run: fuzzRun, Args: make([]byte, size), Result: make([]byte, size)})
		if got := len(bus.published); err != nil || got <= 2*size {
			t.Errorf("a %s has %d bytes: %v", name, got, err)
		}
	}
}

func TestKeepCancels_fitsLongReasonsIntoMessages(t *testing.T) {
	t.Parallel()
	n := NewNode(fuzzNode)
	n.bus = new(narrowBus)
	data, sent := n.encodeCancels(slices.Repeat([]KeptCancel{{Reason: strings.Repeat("x", maxText)}}, MaxCancels))
	if len(data) > n.bus.MaxPayload() || len(sent) == 0 {
		t.Errorf("%d cancels take %d bytes", len(sent), len(data))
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
	n.KeepRuns(k)
	n.bus = bus
	for reply, isWhole := range map[string]bool{"_INBOX.a" + oversize.Mark: true, "_INBOX.a": false} {
		n.answer("", reply, must.Get(encoder.Marshal(question{Runs: &RunQuery{Limit: MaxPage}})))
		if got := len(bus.published); got > bus.MaxPayload() != isWhole {
			t.Errorf("the answer on %s has %d bytes", reply, got)
		}
	}
}
