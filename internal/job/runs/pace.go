package runs

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Large is how many bytes of output a reader gets without asking for them. A manager announces a message that would
// exceed this, and sends it when the reader has answered. So a slow reader holds little memory on both nodes, or one
// larger message for which it has made room.
const Large = 128 << 10

// A Room is the memory of a reader for messages of more than [Large] bytes.
type Room interface {
	// Reserve returns when the reader may hold a message of that size. If it fails, the reader leaves. If ctx is
	// done, it still succeeds if it need not wait.
	Reserve(ctx context.Context, size int) error
	// Passed says that the reader has passed on its frames. It is not called for a result, which the caller of
	// [Attacher.Attach] holds.
	Passed()
}

// reserve waits until the reader has memory for a message of that size. Messages up to Large need no reservation, and a
// nil Room means that memory is not limited.
func (a Attacher) reserve(ctx context.Context, size int) error {
	if a.Room == nil || size <= Large {
		return nil
	}
	return a.Room.Reserve(ctx, size)
}

// accept waits until the reader has memory for a large message that the run's node has announced. It then sends an
// empty message, which tells the node to go ahead.
func (a Attacher) accept(ctx context.Context, send func(context.Context, cluster.None) error, size int) error {
	if err := a.reserve(ctx, size); err != nil {
		return err
	}
	return send(ctx, cluster.None{})
}

// makeRoom reserves the reader's memory for the output and the result in record. It first tries without waiting, by
// means of a canceled ctx. If it must wait, it drops the record, so that a waiting reader holds no memory. It then
// calls beforeWait, in which the caller can tell the reader the run's state. After the wait, it fetches the record
// again by id.
func (a Attacher) makeRoom(ctx context.Context, id identity.UUID, record *journal.RunRecord, beforeWait func() error) (err error) {
	run, size := record.Run, len(record.Result)
	for _, f := range record.Output {
		size += len(f.Data)
	}
	done, stop := context.WithCancel(ctx)
	stop()
	// reserve always succeeds if the record is small or a.Room is nil, which means that memory is not limited.
	if a.reserve(done, size) == nil {
		return nil
	}
	*record = journal.RunRecord{}
	if err = beforeWait(); err != nil {
		return err
	}
	if err = a.Room.Reserve(ctx, size); err == nil {
		*record, err = a.Client().recordAt(ctx, id, run)
	}
	return err
}
