package runs

import (
	"encoding/json"

	"github.com/tandem-actors/tandem/internal/journal"
)

// A RecordedLog is the end of what readers with [View].Logs get of a function that has printed. It is a part of
// [Details], so that other readers never take the text for messages.
type RecordedLog struct {
	Frames uint64 `json:"frames"`         // The number of the last frame.
	Data   []byte `json:"data,omitempty"` // The last frames, as in a [Block].
	Cut    bool   `json:"cut,omitempty"`  // The first of them lacks its beginning.
}

// LogOf packs as many of the newest frames as a record may have. last is the number of the last one.
func LogOf(last uint64, frames []journal.RunFrame) *RecordedLog {
	record := &journal.RunRecord{Frames: last, Output: frames}
	record.Trim()
	log := &RecordedLog{Frames: record.Frames, Cut: record.Cut}
	for _, f := range record.Output {
		log.Data = AppendFrame(log.Data, Kind(f.Kind), f.Data)
	}
	return log
}

// useLog replaces the output of record with the log in its details, which also has what a function printed. It reports
// whether there is such a log.
func useLog(record *journal.RunRecord) bool {
	var d Details
	if json.Unmarshal(record.Details, &d) != nil || d.Log == nil {
		return false
	}
	d.Log.copyTo(record)
	return true
}

// copyTo replaces the output of record with l.
func (l *RecordedLog) copyTo(record *journal.RunRecord) {
	record.Frames, record.Cut = l.Frames, l.Cut
	record.Output = nil
	for f := range (Block{Data: l.Data}).Frames() {
		record.Output = append(record.Output, journal.RunFrame{Kind: byte(f.Kind), Data: f.Data})
	}
}
