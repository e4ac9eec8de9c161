// Package formats finds out the format of a run that was stored without one, as by the releases up to 0.6. Only such runs are
// judged by their content. Package tagged has the formats.
package formats

import (
	"bytes"
	"encoding/json"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/journal"
)

// OfArgument returns the format of an argument that has none, as JSON or as packed bytes.
func OfArgument(arg []byte) string {
	if tagged.HasMark(arg) || hasMovedMark(arg) {
		return tagged.FormatTags
	}
	return tagged.FormatPlain
}

// hasMovedMark reports whether an object has the mark of Python's arguments anywhere among its members, as after a user has
// reformatted it. The workers of those releases have accepted that.
func hasMovedMark(arg []byte) bool {
	const mark = "$exact"
	var members map[string]json.RawMessage
	return bytes.Contains(arg, []byte(mark)) && json.Unmarshal(arg, &members) == nil && members[mark] != nil
}

// MayBeTagged reports whether the record of a run, which may be nil, fails to rule out that its values have tags.
func MayBeTagged(record *journal.RunRecord) bool {
	format := OfRecord(record)
	return format == "" || format == tagged.FormatTags
}

// OfRecord returns the format of the run of record. It is empty if record is nil, or has neither a format nor its arguments.
func OfRecord(record *journal.RunRecord) string {
	var options struct {
		Format string `json:"format"` // Registrars of release 0.6 have dropped it from the run, but not from here.
	}
	switch {
	case record == nil:
		return ""
	case record.Run.Format != "":
		return record.Run.Format
	case json.Unmarshal(record.Options, &options) == nil && options.Format != "":
		return options.Format
	case record.Args == nil && (record.NoArgs || record.Partial):
		return ""
	}
	return OfArgument(record.Args)
}

// OfAnswer returns the format of an answer whose run has neither a format nor its argument. As in the Python
// package of those releases, the answer has tags if it is packed, or has one that is known.
func OfAnswer(answer []byte) string {
	if tagged.HasMagicText(answer) || hasKnownTag(answer) {
		return tagged.FormatTags
	}
	return tagged.FormatPlain
}

func hasKnownTag(text []byte) bool {
	for _, tag := range []string{"tuple", "set", "frozenset", "dict", "date", "datetime", "time", "timedelta", "decimal", "uuid", "complex", "float"} {
		if bytes.Contains(text, []byte(`{"$`+tag+`":`)) {
			return true
		}
	}
	return bytes.Contains(text, []byte(`{"$is:`)) || bytes.Contains(text, []byte(`"$fields.note":`))
}
