package runs

import (
	"context"
	"encoding/json"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/journal"
)

// FormatOf returns the format of the answers of run; see package tagged. It is empty if an earlier release has stored
// the run without its arguments.
func (c Client) FormatOf(ctx context.Context, run journal.Run) (string, error) {
	if run.Format != "" {
		return run.Format, nil
	}
	record, err := c.Record(ctx, run)
	if err != nil {
		return "", err
	}
	return formatIn(&record), nil
}

// formatIn is [Client.FormatOf] for a record, which may be nil.
func formatIn(record *journal.RunRecord) string {
	var o options
	switch {
	case record == nil:
		return ""
	case record.Run.Format != "":
		return record.Run.Format
	case json.Unmarshal(record.Options, &o) == nil && o.Format != "":
		return o.Format
	case record.Args == nil && (record.NoArgs || record.Partial):
		return ""
	}
	return tagged.EarlierFormat(record.Args)
}

// MayBeTagged reports whether the record of a run, which may be nil, fails to rule out that its values have tags.
func MayBeTagged(record *journal.RunRecord) bool {
	format := formatIn(record)
	return format == "" || format == tagged.FormatTags
}
