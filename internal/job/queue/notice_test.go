package queue_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestNotice_splitsIntoMessagesThatFit(t *testing.T) {
	t.Parallel()
	whole := queue.Notice{AsksPosition: true}
	for i := range 64 {
		whole.Offers = append(whole.Offers, queue.Offer{Endpoints: []string{fmt.Sprintf("%0200d", i)}})
		whole.Expected = append(whole.Expected, queue.Return{Run: identity.New()})
		whole.Cancels = append(whole.Cancels, queue.Cancel{ID: identity.New(), Reason: strings.Repeat("x", 1000)})
		whole.Recalls = append(whole.Recalls, queue.Subqueue{Owner: fmt.Sprint(i)})
	}
	const limit = 4 << 10
	var got queue.Notice
	whole.Split(limit, func(data []byte) {
		var part queue.Notice
		if err := queue.Unmarshal(data, &part); err != nil || len(data) > limit {
			t.Fatalf("a message has %d bytes: %v", len(data), err)
		}
		got.Offers, got.Expected = append(got.Offers, part.Offers...), append(got.Expected, part.Expected...)
		got.Cancels, got.Recalls = append(got.Cancels, part.Cancels...), append(got.Recalls, part.Recalls...)
		got.AsksPosition = got.AsksPosition || part.AsksPosition
	})
	if !bytes.Equal(queue.Marshal(got), queue.Marshal(whole)) {
		t.Error("the messages do not add up to the notice")
	}
}
