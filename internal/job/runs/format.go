package runs

import (
	"context"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/stored/formats"
)

// FormatOf returns the format of the answers of run; see package tagged. It is empty if the run was stored
// with neither a format nor its arguments.
func (c Client) FormatOf(ctx context.Context, run journal.Run) (string, error) {
	if run.Format != "" {
		return run.Format, nil
	}
	record, err := c.Record(ctx, run)
	if err != nil {
		return "", err
	}
	return formats.OfRecord(&record), nil
}
