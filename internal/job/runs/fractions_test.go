package runs

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestRequestOf_hasTheWholeFloatsOfGo(t *testing.T) {
	t.Parallel()
	const arg = `[1.0,2,10.0]`
	cut := StoredRequest{Spec: job.Spec{Arg: []byte(`[1,2,10]`)}, Format: tagged.FormatGo, Fractions: []byte{2, 5}}
	add := (&Addition{Actor: "pool", Spec: job.Spec{Arg: []byte(arg), Format: tagged.FormatGo}}).Inline(t.Context())
	for form, request := range map[string][]byte{"whole": add.Waiting.Request, "cut": queue.Marshal(cut)} {
		if got, err := RequestOf(t.Context(), nil, &queue.Waiting{Request: request}); err != nil || string(got.Spec.Arg) != arg {
			t.Errorf("the %s form gives %s, %v; want %s", form, got.Spec.Arg, err, arg)
		}
	}
	for _, places := range []string{"\x02", "\x80"} {
		damaged := queue.Marshal(StoredRequest{Spec: job.Spec{Arg: []byte("3")}, Fractions: []byte(places)})
		if got, err := RequestOf(t.Context(), nil, &queue.Waiting{Request: damaged}); err == nil {
			t.Errorf("the damaged places %q give %s", places, got.Spec.Arg)
		}
	}
}

func TestRequestOf_findsTheFormatOfARequestWithoutOne(t *testing.T) {
	t.Parallel()
	for arg, want := range map[string]string{
		`{"a":{"$tuple":[1]},"$exact":1}`:                 tagged.FormatTags,
		`{"a":{"$tuple":[1]}}`:                            tagged.FormatPlain,
		`"iVRBTkRFTQABAAAAEVt7IiRleGFjdCI6MX0sW11d"`:      tagged.FormatTags,
		`"\u0069VRBTkRFTQABAAAAEVt7IiRleGFjdCI6MX0sW11d"`: tagged.FormatPlain,
	} {
		request := queue.Marshal(StoredRequest{Spec: job.Spec{Arg: []byte(arg)}})
		if got, err := RequestOf(t.Context(), nil, &queue.Waiting{Request: request}); err != nil || got.Spec.Format != want {
			t.Errorf("%s has the format %q, %v; want %s", arg, got.Spec.Format, err, want)
		}
	}
}
