package journal

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// MaxPage is the most runs that one message lists.
const MaxPage = maxBatch

// A RunQuery selects runs, the newest first.
type RunQuery struct {
	ID     string        `cbor:"1,keyasint,omitempty"` // Only runs whose id ends with this text.
	By     string        `cbor:"2,keyasint,omitempty"` // Only runs of this owner; see [IsOwnedBy].
	Active bool          `cbor:"3,keyasint,omitempty"` // Only runs that are not over.
	Before identity.UUID `cbor:"4,keyasint,omitzero"`  // Only runs that are older than this one; the cursor of pages.
	Limit  int           `cbor:"5,keyasint,omitempty"` // The most runs to return. Zero returns none.

	States string        `cbor:"6,keyasint,omitempty"` // Only runs in one of these states, separated by commas.
	Label  string        `cbor:"7,keyasint,omitempty"` // Only runs with exactly this label.
	Batch  identity.UUID `cbor:"8,keyasint,omitzero"`  // Only runs of this batch.
	// Only runs that were requested in this range, which excludes Until. That time is part of the id of a run.
	Since time.Time `cbor:"9,keyasint,omitzero"`
	Until time.Time `cbor:"10,keyasint,omitzero"`
	// Private asks for the Summary of each run. The caller must remove it from runs that its client may not read.
	Private bool `cbor:"11,keyasint,omitempty"`
	// Tree selects the run with this id, and the descendants of that run or job.
	Tree identity.UUID `cbor:"12,keyasint,omitzero"`
	// Calls adds the failed calls that pass the other filters; see [Run].Call.
	Calls bool `cbor:"13,keyasint,omitempty"`
	// Waits asks why each queued run waits; see [Run].Waits. That costs a question to the dispatcher for each page.
	Waits bool `cbor:"20,keyasint,omitempty"`
}

// RunStates lists all states of a [Run].
var RunStates = []string{RunQueued, RunRunning, RunOK, RunFailed, RunCanceled, RunDeadline, RunLost, RunUnknown}

// Check returns an error if q names a state that does not exist.
func (q *RunQuery) Check() error {
	for state := range strings.SplitSeq(q.States, ",") {
		if q.States != "" && !slices.Contains(RunStates, state) {
			return fmt.Errorf("%.40q is not a state of runs; the states are %s", state, strings.Join(RunStates, ", "))
		}
	}
	return nil
}

// Selects reports whether r passes all filters of q.
func (q *RunQuery) Selects(r *Run) bool {
	if q.ID != "" && !matches(r.ID, q.ID) {
		return false
	}
	if q.By != "" && !IsOwnedBy(r.By, q.By) {
		return false
	}
	if q.Label != "" && r.Label != q.Label {
		return false
	}
	if q.Batch != (identity.UUID{}) && r.Batch != q.Batch {
		return false
	}
	return q.selectsState(r) && q.selectsTree(r) && q.selectsAge(r.ID)
}

// selectsState reports whether r passes the filters Active and States.
func (q *RunQuery) selectsState(r *Run) bool {
	if q.Active && r.IsOver() {
		return false
	}
	return q.States == "" || strings.Contains(","+q.States+",", ","+r.State+",")
}

// selectsTree reports whether r passes the filter Tree, which selects a run and its descendants.
func (q *RunQuery) selectsTree(r *Run) bool {
	return q.Tree == identity.UUID{} || r.ID == q.Tree || r.Ancestors.Has(q.Tree)
}

// selectsAge reports whether the run with that id passes the filters Since, Until and Before. An id begins with the time
// of its creation, in whole milliseconds.
func (q *RunQuery) selectsAge(id identity.UUID) bool {
	if !q.Since.IsZero() && identity.Born(id).Before(q.Since.Truncate(time.Millisecond)) {
		return false
	}
	if !q.Until.IsZero() && !identity.Born(id).Before(q.Until) {
		return false
	}
	return q.Before == identity.UUID{} || isOlder(id, q.Before)
}

// isOlder reports whether a was made before b. Ids begin with the time.
func isOlder(a, b identity.UUID) bool { return bytes.Compare(a[:], b[:]) < 0 }

// Page returns the newest runs that q selects, at most q.Limit and [MaxPage]. It modifies the slice all.
func (q *RunQuery) Page(all []Run) (page RunList) {
	all = slices.DeleteFunc(all, func(r Run) bool { return !q.Selects(&r) })
	slices.SortFunc(all, func(a, b Run) int { return bytes.Compare(b.ID[:], a.ID[:]) })
	n := max(0, min(len(all), q.Limit, maxBatch))
	return RunList{Runs: all[:n], More: n < len(all)}
}

// List calls next for one page after another and joins the pages, until it has q.Limit runs or there are no
// more.
func (q *RunQuery) List(next func(RunQuery) (RunList, error)) (RunList, error) {
	all, err := next(*q)
	for rest, page := *q, all; err == nil && page.More && len(all.Runs) < q.Limit; {
		if len(page.Runs) == 0 { // There is no run at which the next page could begin.
			break
		}
		rest.Before, rest.Limit = page.Runs[len(page.Runs)-1].ID, q.Limit-len(all.Runs)
		page, err = next(rest)
		all.Runs = append(all.Runs, page.Runs...)
		all.More = page.More
		if all.Doubt == "" {
			all.Doubt, all.IsRefused = page.Doubt, page.IsRefused
		}
		if page.Trimmed && page.Oldest.After(all.Oldest) { // The history has dropped more meanwhile.
			all.Oldest, all.Trimmed = page.Oldest, true
		}
	}
	if all.Runs == nil {
		all.Runs = []Run{} // JSON must show [] instead of null.
	}
	return all, err
}

// A RunList is the answer to a [RunQuery].
type RunList struct {
	Runs    []Run             `json:"runs" cbor:"1,keyasint,omitempty" doc:"The newest first."`
	More    bool              `json:"more,omitempty" cbor:"2,keyasint,omitempty" doc:"Whether the limit has left out older runs."`
	Doubt   string            `json:"doubt,omitempty" cbor:"3,keyasint,omitempty" doc:"Why runs may be missing."`
	Keepers []identity.NodeID `json:"-" cbor:"4,keyasint,omitempty"` // Some of the nodes that can keep runs.
	Oldest  time.Time         `json:"oldest,omitzero" cbor:"5,keyasint,omitzero" doc:"How far back the history reaches. Older runs may have existed."`
	Trimmed bool              `json:"trimmed,omitempty" cbor:"6,keyasint,omitempty" doc:"Whether a limit on the history's age or size has set oldest. Otherwise the history began then."`
	// IsRefused says that the asker may not list these runs, and Doubt why.
	IsRefused bool `json:"-" cbor:"9,keyasint,omitempty"`
}

// halve drops the older half of l. It reports false if l is nil or too short to halve.
func (l *RunList) halve() bool {
	if l == nil || len(l.Runs) < 2 {
		return false
	}
	l.Runs, l.More = l.Runs[:len(l.Runs)/2], true
	return true
}
