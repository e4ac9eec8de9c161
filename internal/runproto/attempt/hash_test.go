package attempt

import (
	"net/netip"
	"reflect"
	"testing"
	"time"
)

func TestCodeHash_changesWithANestedField(t *testing.T) {
	t.Parallel()
	hashOf := func(arg any) string { return CodeHash(map[string]uint64{"scan": TypeHash(reflect.TypeOf(arg))}) }
	type page struct{ Next *page }
	before := hashOf([]page{})
	{
		type page struct {
			Next *page
			Due  time.Time
		}
		if after := hashOf([]page{}); before == "" || after == "" || after == before {
			t.Errorf("the hashes are %q and %q, want two different ones", before, after)
		}
	}
	if got := hashOf(struct{ From netip.Addr }{}); got != "" {
		t.Errorf("a type that decodes itself has the hash %q", got)
	}
}
