package transfer

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"sync"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

const (
	// maxSmall is the size up to which a file waits in memory.
	maxSmall = 32 << 10
	// maxGroup is how many entries are read while the ones before them are stored.
	maxGroup = 64
)

// readAhead passes the entries of the archive in r to each. It decodes small entries while each stores the earlier ones
// in another goroutine. The calls of each are in order, and never overlap.
func readAhead(ctx context.Context, r io.Reader, each func(*archive.Entry) error) error {
	var group []*archive.Entry
	var storing sync.WaitGroup
	var failure error // Valid after storing.
	// flush waits for the group that is being stored, and begins the next.
	flush := func() error {
		storing.Wait()
		if failure != nil {
			return failure
		}
		entries := group
		group = nil
		storing.Go(func() {
			for i := 0; failure == nil && i < len(entries); i++ {
				failure = each(entries[i])
			}
		})
		return nil
	}
	drain := func() error {
		_ = flush() // Its error is failure.
		storing.Wait()
		return failure
	}
	err := archive.Read(ctx, r, 0, func(e *archive.Entry) error {
		if e.Size > maxSmall { // Its content is valid only until this returns.
			group = append(group, e)
			return drain()
		}
		if e.Mode.IsRegular() {
			data := make([]byte, e.Size)
			if _, err := io.ReadFull(e.Content, data); err != nil {
				return err
			}
			e.Content = bytes.NewReader(data)
		}
		if group = append(group, e); len(group) < maxGroup {
			return nil
		}
		return flush()
	})
	return cmp.Or(err, drain()) // The files before an error still arrive.
}
