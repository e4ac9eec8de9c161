package runs

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/stored/formats"
)

func TestFormat_isInferredOnlyForEarlierReleases(t *testing.T) {
	t.Parallel()
	const marked = `{"a":1,"$exact":1}`
	for _, c := range []struct {
		name, format, arg string
		isPrivate         bool
		want              string
	}{
		{"plain with the mark", tagged.FormatPlain, marked, false, tagged.FormatPlain},
		{"from Go", tagged.FormatGo, `5`, false, tagged.FormatGo},
		{"private", tagged.FormatTags, marked, true, tagged.FormatTags},
		{"earlier Python", "", marked, false, tagged.FormatTags},
		{"earlier Python, reformatted", "", `{"$exact": 1, "a": 1}`, false, tagged.FormatTags},
		{"earlier plain with such a text", "", `{"a":{"$exact":1},"b":"$exact"}`, false, tagged.FormatPlain},
		{"earlier plain", "", `{"$tuple":[1]}`, false, tagged.FormatPlain},
		{"earlier private", "", marked, true, ""},
	} {
		record := RecordOf(identity.New(), identity.ActorID{}, "alice", &job.Spec{Arg: []byte(c.arg), Format: c.format}, c.isPrivate)
		if got := formats.OfRecord(record); got != c.want {
			t.Errorf("%s: the format is %q, want %q", c.name, got, c.want)
		}
		record.Run.Format, record.Options = "", []byte(`{"format":"`+c.format+`"}`) // As a registrar of release 0.6 has kept it.
		if spec, err := SpecOf(record, nil, true); !c.isPrivate && (err != nil || spec.Format != c.want) {
			t.Errorf("%s: a retry has the format %q, %v; want %q", c.name, spec.Format, err, c.want)
		}
	}
}
