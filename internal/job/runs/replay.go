package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// logTimeout is how long a node may take to say whether it has the log of a run.
const logTimeout = time.Second

// Record returns what the history has of run. If it has nothing, the record is Partial. The caller decides who may read
// it. The error matches [cluster.ErrUnreachable] if no registrar answers.
func (c Client) Record(ctx context.Context, run journal.Run) (journal.RunRecord, error) {
	return c.recordAt(ctx, queue.RecordID(&run), run)
}

// recordAt fetches the record that the history keeps under id, which is that of run or of an earlier attempt. A missing
// record is no error: the result then has only run, and is Partial.
func (c Client) recordAt(ctx context.Context, id identity.UUID, run journal.Run) (journal.RunRecord, error) {
	record, err := c.Node.Internal(door.Key{}).Journal().FindRecord(ctx, id)
	switch {
	case err == nil:
		// An earlier attempt is stored under an id of its own, but readers know only that of the run.
		record.Run.ID = run.ID
		return record, nil
	case ctx.Err() != nil:
		return record, context.Cause(ctx)
	case errors.Is(err, journal.ErrNoHistory) && !c.needsHistory, errors.Is(err, cluster.ErrNotFound):
		return journal.RunRecord{Run: run, Partial: true}, nil
	}
	// Any other failure keeps its text, and counts as an unreachable history.
	return record, &refusalError{err.Error(), cluster.ErrUnreachable}
}

// replay gives r the output and returns the end of a run that its node no longer has in memory. It reads the history's
// record with that id, which stands for the run or for one of its earlier attempts. A record has only the last output,
// so if the reader wants more, replay looks for a node that has the log file.
//
// In the returned end, Run.Kept is false if the run's result is gone, or if it had only output and all of that is gone.
func (a Attacher) replay(ctx context.Context, id identity.UUID, run journal.Run, v View, r Reader) (End, error) {
	record, err := a.Client().recordAt(ctx, id, run)
	if err == nil {
		now, _ := recordedRun(run, record)
		// Reserve memory for the record. Before any wait, the reader gets the state, so that it can send heartbeats.
		err = a.makeRoom(ctx, id, &record, func() error { return r.Attached(now) })
	}
	if err != nil {
		return End{}, err
	}
	// If the reader wants what a function printed, and the record has that log, it replaces the record's output.
	inLog := v.Logs && useLog(&record)
	// hasEnd says that the record is the node's full report of the end, whose state then replaces run.
	run, hasEnd := recordedRun(run, record)
	frames, at, isCut := v.within(&record)
	lacksOutput := isCut || at.At+1 < frames.First
	isIncomplete := !hasEnd || record.NoResult || lacksOutput
	if isIncomplete && !run.Call { // No node has the log of a call.
		if node, ok := a.findLog(ctx, run, record.Partial); ok {
			return a.readLog(ctx, node, run, v, r)
		}
	}
	if err := r.Attached(run); err != nil {
		return End{}, err
	}
	if err := r.takeRecorded(frames, at, isCut, inLog); err != nil {
		return End{}, err
	}
	end := RecordedEnd(run, &record)
	end.Result = record.Result
	// NoResult says that a result existed and is gone. Without the node's report of the end, that is assumed.
	end.NoResult = record.NoResult || !hasEnd && mayHaveResult(&run)
	return end, nil
}

// mayHaveResult reports whether run has succeeded, and is no program, which has only its exit status.
func mayHaveResult(run *journal.Run) bool { return run.State == journal.RunOK && run.Exit == nil }

// within returns the output of record, and where v begins in it. isCut says that the reader misses the start of the
// first frame.
func (v View) within(record *journal.RunRecord) (frames Block, at Cursor, isCut bool) {
	// Output consists of numbered pieces, called frames, and record.Frames is the number of the last. The reader wants
	// the frames after at.At.
	frames = Block{First: record.Frames - uint64(len(record.Output)) + 1}
	for _, f := range record.Output {
		frames.Data = AppendFrame(frames.Data, Kind(f.Kind), f.Data)
	}
	at = v.Cursor(record.Frames, slices.Values([]Block{frames}))
	// record.Cut says that the record lacks the start of its first frame. A reader that wants this frame misses that
	// part, unless its first line begins later. That line begins at.skip bytes into the frame at.partial.
	skipsStart := at.partial == frames.First && at.skip != 0
	isCut = record.Cut && at.At < frames.First && !skipsStart
	return frames, at, isCut
}

// recordedRun returns the state of run for a reader of its record, and whether the record is the node's full report of
// the end. Only such a record overrides run. Kept is set if that record lost neither the result nor all that the run
// produced.
func recordedRun(run journal.Run, record journal.RunRecord) (_ journal.Run, hasEnd bool) {
	// A Partial record lacks the node's report. A run without an end time is merely presumed lost, as after a restore
	// from a backup.
	if hasEnd = !record.Partial && record.Run.IsOver() && !record.Run.Ended.IsZero(); hasEnd {
		run = record.Run
	}
	// The summary of the arguments is private, and the recorded number of readers is out of date.
	run.Summary = ""
	run.Attached = 0
	isAllDropped := record.Frames > 0 && len(record.Output) == 0 && record.Result == nil
	run.Kept = hasEnd && !record.NoResult && !isAllDropped
	return run, hasEnd
}

// takeRecorded passes on the frames of a record that follow the cursor. If isCut is set, the first one is incomplete.
// inLog says that the frames include what a function printed.
func (r *Reader) takeRecorded(frames Block, at Cursor, isCut, inLog bool) error {
	next := Update{Frames: frames.After(at.At), InLog: inLog}
	// The reader has the frames up to at.At. Those between there and the record's first frame are gone.
	if at.At+1 < frames.First {
		next.Dropped = frames.First - at.At - 1
	}
	// Report the missing start of the first frame as a gap with that frame's number, unless a gap precedes it anyway.
	if isCut && next.Dropped == 0 && r.Gap != nil {
		if err := r.Gap(frames.First, frames.First); err != nil {
			return err
		}
	}
	// A reader of the last lines may begin in the middle of a frame.
	at.CutFirst(&next.Frames)
	if err := r.take(next); err != nil {
		return err
	}
	return r.flush()
}

// findLog returns a node that has the log of run, or has it in memory after all. A node gets a new id when it restarts,
// and perhaps a new name, so findLog asks the nodes that have the run's actor now, and others that keep runs. isPartial
// says that the history lacks the node's report of the run, which suggests that the node cannot reach the registrars.
func (a Attacher) findLog(ctx context.Context, run journal.Run, isPartial bool) (node identity.NodeID, ok bool) {
	brief, stop := lag.WithTimeout(ctx, 2*logTimeout)
	defer stop()
	// The registrars name some of the nodes that keep runs. The search goes on even if they do not answer in time.
	nodes, listErr := a.Client().managerNodes(brief)
	// lag.Slack is the extra time that a slow link needs. A failed lookup only leaves fewer nodes to ask.
	looking, stopLooking := context.WithTimeout(ctx, logTimeout+lag.Slack(brief))
	defer stopLooking()
	actors, _ := a.Node.FindAll(looking, run.Actor.Name)
	for _, p := range actors {
		nodes = append(nodes, p.ID().Node)
	}
	ownNodeMayLive := run.State != journal.RunLost && run.Node != identity.NodeID{}
	// The run's own node may be missing from the lists because it is slow, or cut off from the registrars.
	if (isPartial || listErr != nil) && ownNodeMayLive {
		nodes = append(nodes, run.Node)
	}
	// Remove duplicates.
	nodes = oldestFirst(nodes)
	answers := make(chan identity.NodeID, len(nodes))
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() {
			// A node may be asked two questions, and logTimeout is the time for one.
			timeout := 2*logTimeout + lag.Slack(brief)
			// The likeliest node gets more time, as its link may be congested. If it is dead, the lost link ends the
			// wait.
			if node.Name == run.Node.Name {
				timeout += lag.MaxSlack
			}
			ctx, stop := context.WithTimeout(ctx, timeout)
			defer stop()
			// A node that fails to answer has no log to offer.
			has, err := HasLog.Call(ctx, a.Node.Internal(door.Key{}).Service(node, Service), LogID(&run))
			mayBeInMemory := ownNodeMayLive && node == run.Node
			if err == nil && !has && mayBeInMemory {
				has, _ = HasRun.Call(ctx, a.Node.Internal(door.Key{}).Service(node, Service), LogID(&run))
			}
			if has {
				answers <- node
			}
		})
	}
	wg.Wait()
	close(answers)
	node, ok = <-answers
	return node, ok
}

// readLog gives r the output of run from its log file on node, and returns the end. If the node was killed or its disk
// was full, the file lacks the run's final state, and what the node returns is unfinished or has no submitter (By). The
// state in run, which comes from the registrars, is then used instead.
func (a Attacher) readLog(ctx context.Context, node identity.NodeID, run journal.Run, v View, r Reader) (End, error) {
	// Kept tells the reader that the output is available. The reader gets this state instead of the file's.
	run.Kept = true
	attached := r.Attached
	r.Attached = func(journal.Run) error { return attached(run) }
	v.NoFollow = v.NoFollow || run.IsOver() // The node may never learn of the end that the registrars have stored.
	// Each attempt of a run has its own log. LogID names that of the current one.
	last, err := a.attachAt(ctx, node, journal.Run{ID: LogID(&run), By: run.By}, Attachment{View: v}, r)
	if err != nil {
		return End{}, fmt.Errorf("read the log on node %v: %w", node, err)
	}
	if last.End.Run.By == "" || !last.End.Run.IsOver() {
		last.End.Run = run
		last.End.NoResult = last.End.Result == nil && mayHaveResult(&run)
	}
	// If the log lacks the result, fetch it from the history.
	return a.withResult(ctx, *last.End)
}
