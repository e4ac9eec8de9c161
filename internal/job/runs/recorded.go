package runs

import (
	"encoding/json"

	"github.com/tandem-actors/tandem/journal"
)

// RecordedEnd returns what record has of the end of its run.
func RecordedEnd(record *journal.RunRecord) End {
	var d details
	_ = json.Unmarshal(record.Details, &d) // Most runs have none.
	end := d.end(record.Run)
	end.Result, end.NoResult = record.Result, record.NoResult
	return end
}
