package spread

import (
	"reflect"
	"strings"
	"testing"
)

// Pools decode these values strictly. With a further field, a released pool would keep no place for the caller.
func TestProtocol_callersSendOnlyWhatReleasedPoolsKnow(t *testing.T) {
	t.Parallel()
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[Demand](): "jobs waited replies muted modest last only recall",
		reflect.TypeFor[Reply]():  "call caller",
		reflect.TypeFor[Ask]():    "lines waited single",
	} {
		var names []string
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("cbor"), ",")
			names = append(names, name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%v has the fields %q, want %q", typ, got, want)
		}
	}
}
