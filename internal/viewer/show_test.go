package viewer

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestShow_findsRecordsAtAnyDepthAndLeavesTheOriginal(t *testing.T) {
	t.Parallel()
	type embedded struct{ journal.Run }
	type page struct {
		embedded
		List  []journal.Run
		Array [1]*journal.Run
		Map   map[string]any
		Next  *page
	}
	const places = 5
	run := journal.Run{
		By: "ann/x", Label: "LABEL", Summary: "ARGUMENT", Reason: "ERROR",
		Progress: &journal.Progress{Text: "STEP"}, Attempts: &[]journal.Attempt{{Reason: "EARLIER"}},
	}
	var document any = &page{embedded{run}, []journal.Run{run}, [1]*journal.Run{&run}, map[string]any{"": run}, &page{embedded: embedded{run}}}
	const all = "LABEL ERROR STEP EARLIER ARGUMENT"
	for _, tt := range []struct { // The later viewers would miss what an earlier one had removed from the original.
		viewer Viewer
		sees   string
	}{
		{Viewer{}, "LABEL"},
		{Viewer{name: "ann"}, "LABEL"},
		{Viewer{name: "an", readsOwn: true}, "LABEL"},
		{Viewer{name: "x", readsOwn: true}, "LABEL"},
		{Viewer{name: "ann", readsOwn: true}, all},
		{Viewer{others: content}, all},
	} {
		text, _ := json.Marshal(Show(tt.viewer, document))
		for word := range strings.FieldsSeq(all) {
			if got, want := strings.Count(string(text), word), places*strings.Count(tt.sees, word); got != want {
				t.Errorf("%+v sees %s %d times, want %d", tt.viewer, word, got, want)
			}
		}
	}
}

func TestShow_givesACancellerOnlyItsOwnReason(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ state, canceller, want string }{
		{journal.RunCanceled, "bob/x", "why"},
		{journal.RunCanceled, "ann", ""},
		{journal.RunFailed, "bob", ""},
	} {
		run := journal.Run{By: "ann", State: tt.state, Canceller: identity.ActorID{Name: tt.canceller}, Reason: "why", Summary: "arguments"}
		if got := Show(Viewer{name: "bob"}, run); got.Reason != tt.want || got.Summary != "" {
			t.Errorf("%+v: bob sees %q and %q", tt, got.Reason, got.Summary)
		}
	}
}

func TestShow_hidesEveryFieldThatIsNotListed(t *testing.T) {
	t.Parallel()
	var hidden []string
	for record, lists := range shown {
		for name := range strings.FieldsSeq(lists.status + " " + lists.reasons) {
			if _, ok := record.FieldByName(name); !ok {
				t.Errorf("%v has no field %s", record, name)
			}
		}
		for _, f := range fieldsOf(record) {
			if f.level == content {
				hidden = append(hidden, record.Name()+"."+f.name)
			}
			if part := partIn(record.Field(f.index).Type); part != nil && shown[part].status == "" {
				t.Errorf("%v.%s would show all of %v; list its fields in fields.go", record, f.name, part)
			}
		}
	}
	slices.Sort(hidden)
	if want := []string{"ActiveJob.Summary", "EndedTerm.Why", "Progress.Text", "Run.Summary"}; !slices.Equal(hidden, want) {
		t.Errorf("only owners and admins see %q, want %q; list a new field in fields.go if others may see it, and otherwise here", hidden, want)
	}
}

// partIn returns the struct in a field of the type t, or nil if that has none but times and ids.
func partIn(t reflect.Type) reflect.Type {
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, t.Kind()) {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.PkgPath() == "time" || strings.HasSuffix(t.PkgPath(), "/identity") {
		return nil
	}
	return t
}
