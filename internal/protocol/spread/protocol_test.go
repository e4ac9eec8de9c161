package spread

import (
	"reflect"
	"strings"
	"testing"
)

// Released nodes know the fields by these names. Their pools decode strictly: with a further field in what a caller
// sends, they would keep no item for it.
func TestProtocol_hasTheFieldsThatReleasedNodesKnow(t *testing.T) {
	t.Parallel()
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[Demand]():   "jobs waited replies muted modest last only recall",
		reflect.TypeFor[Reply]():    "call caller",
		reflect.TypeFor[Ask]():      "lines waited single",
		reflect.TypeFor[Status]():   "calls rival pass early jobs full refusal ahead callers busy of soon endpoints",
		reflect.TypeFor[AskReply](): "called ahead busy of",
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
