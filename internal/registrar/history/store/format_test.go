package store

import (
	"bytes"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/internal/base/must"
)

func TestMarshal_encodesIDsAsEarlierReleasesDo(t *testing.T) {
	t.Parallel()
	earlier := must.Get(cbor.EncOptions{Time: cbor.TimeUnixMicro}.EncMode())
	run := queued("red", 10)
	c := Command{Entries: []*Entry{run, claimOf(run), canceledBy(run.Record.Run.Actor, "why")}}
	if got, want := Marshal(c), must.Get(earlier.Marshal(c)); !bytes.Equal(got, want) {
		t.Errorf("the encoding is\n%x, want\n%x", got, want)
	}
}
