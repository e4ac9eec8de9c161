package mcpserver

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestResult_longOutputKeepsBothEnds(t *testing.T) {
	r := result{tool: &mcptool.Prepared{}}
	for i := range 100_000 {
		r.message(fmt.Appendf(nil, `"%d"`, i))
	}
	got := r.answer().Content[0].(*mcp.TextContent).Text
	r.value = fmt.Appendf(nil, `{"text": %q}`, strings.Repeat("x", 1<<20))
	if text, _ := json.Marshal(r.answer()); len(text) > 2*maxOutput {
		t.Errorf("with a long result, the answer has %d bytes", len(text))
	}
	if len(got) > maxOutput+100 || !strings.HasPrefix(got, "0\n1\n") || !strings.HasSuffix(got, "\n99999\n") || !strings.Contains(got, "are left out") {
		t.Errorf("%d bytes: %.20q … %q", len(got), got, got[len(got)-20:])
	}
}

func TestRecent_isBounded(t *testing.T) {
	var r recent[int]
	now := time.Unix(1e9, 0)
	first := identity.New()
	last := identity.New()
	has := func(id identity.UUID, after time.Duration) bool { _, ok := r.take(id, now.Add(after)); return ok }
	r.add(first, 1, now)
	for range maxRecent {
		r.add(identity.New(), 2, now)
	}
	r.add(last, 3, now)
	if len(r.byID) > maxRecent || has(first, 0) || !has(last, 0) || has(last, 0) {
		t.Errorf("%d are kept; want only the newest, until they are taken", len(r.byID))
	}
	r.add(last, 4, now)
	if has(last, recentTime) {
		t.Error("an old value still counts")
	}
}

// A countingRoom always has room.
type countingRoom struct {
	runs.Room
	sizes []int
}

func (r *countingRoom) Reserve(_ context.Context, size int) error {
	r.sizes = append(r.sizes, size)
	return nil
}

func TestStatusRoom_reservesOnceForGrowingOutput(t *testing.T) {
	for record, want := range map[int][]int{0: {maxWhole}, 8 << 20: {8 << 20}} {
		counted := new(countingRoom)
		room := &statusRoom{Room: counted}
		err := room.Reserve(t.Context(), record) // The history has all of the output, or none.
		room.least = maxWhole
		for size := 1 << 20; size <= 8<<20 && err == nil; size += 1 << 20 {
			err = room.Reserve(t.Context(), size)
		}
		if err != nil || !slices.Equal(counted.sizes, want) {
			t.Errorf("after a record of %d bytes, it has reserved %v, want %v; %v", record, counted.sizes, want, err)
		}
	}
}
