package store

import (
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// IsStep reports whether e is an open run that waits for other work, or has done so, or retries such a run. It may read
// the results of that work until it ends.
func (e *Entry) IsStep() bool {
	var none identity.UUID
	return e.IsOpen() && (e.Record.Run.After != none || queue.InputsIn(e.Record).ID != none)
}

// Needs says what open steps need. No limit of a store removes that (S26).
type Needs struct {
	Entries map[identity.UUID]bool // Runs, and the notes that describe lists, batches and trees.
	Batches map[identity.UUID]bool
	Trees   map[identity.UUID]bool // By their roots.

	lists, links map[identity.UUID]string // The owners of the notes that Follow has yet to read.
	roots        map[identity.UUID]root   // Of the first pages among links.
	// retries has the owners of further notes to read: those that name retries, and the lists whose members may have one.
	retries  map[identity.UUID]string
	followed map[identity.UUID]bool // What has ever been in retries.
}

// A root is what has links to the runs that it shares: a tree, or the size of a batch.
type root struct {
	id    identity.UUID
	owner string
}

// NewNeeds returns the needs of no step.
func NewNeeds() *Needs {
	return &Needs{
		Entries: make(map[identity.UUID]bool), Batches: make(map[identity.UUID]bool), Trees: make(map[identity.UUID]bool),
		lists: make(map[identity.UUID]string), links: make(map[identity.UUID]string), roots: make(map[identity.UUID]root),
		retries: make(map[identity.UUID]string), followed: make(map[identity.UUID]bool),
	}
}

// Add adds the work whose results the run e reads, if any. [Needs.Follow] must be called after the last one.
func (n *Needs) Add(e *Entry) {
	after, owner := e.Record.Run.After, spread.OwnerOf(e.Record.Run.By)
	if after == (identity.UUID{}) {
		n.addInputs(queue.InputsIn(e.Record), owner)
		return
	}
	if runopt.IsList(after) {
		list := queue.ListRecordID(after, owner)
		n.Entries[list], n.lists[list] = true, owner
		return
	}
	n.Entries[after] = true
	// Only a step that has not begun says what kind of work its After is.
	w := e.Waiting
	if w == nil || w.IsAfterBatch {
		n.addBatch(after, owner)
	}
	if w == nil || w.Plan != nil && w.Plan.AfterTree {
		n.addTree(root{after, owner})
	}
}

// addInputs adds what the retry of a step reads. That includes the retries of the runs among it.
func (n *Needs) addInputs(in queue.Inputs, owner string) {
	switch {
	case in.ID == identity.UUID{}:
		return
	case runopt.IsList(in.ID):
		n.addRetryNote(queue.ListRecordID(in.ID, owner), owner)
		return
	case in.IsTree:
		n.addTree(root{in.ID, owner})
	default: // Its id does not tell a batch from a run.
		n.addBatch(in.ID, owner)
	}
	n.addWithRetries(in.ID, owner)
}

func (n *Needs) addWithRetries(run identity.UUID, owner string) {
	n.Entries[run] = true
	n.addRetryNote(queue.RetryID(run, owner), owner)
}

func (n *Needs) addRetryNote(id identity.UUID, owner string) {
	if !n.followed[id] {
		n.Entries[id], n.followed[id] = true, true
		n.retries[id] = owner
	}
}

func (n *Needs) addBatch(batch identity.UUID, owner string) {
	size := queue.SizeID(batch, owner)
	n.Batches[batch], n.Entries[size] = true, true
	n.addLinks(root{size, owner})
}

func (n *Needs) addTree(r root) {
	n.Entries[r.id], n.Trees[r.id] = true, true
	n.addLinks(r)
}

func (n *Needs) addLinks(r root) {
	if first := LinksID(r.id, r.owner, 0); !n.Entries[first] {
		n.Entries[first], n.links[first] = true, r.owner
		n.roots[first] = r
	}
}

// Follow adds the members of the lists, the retries of inputs, and the runs that the batches and trees share. get returns
// the entry for each id, or nil.
func (n *Needs) Follow(get func([]identity.UUID) ([]*Entry, error)) error {
	for len(n.lists)+len(n.links)+len(n.retries) > 0 {
		ids := slices.AppendSeq(slices.Collect(maps.Keys(n.lists)), maps.Keys(n.links))
		ids = slices.AppendSeq(ids, maps.Keys(n.retries))
		for some := range slices.Chunk(ids, idsPerPage) {
			found, err := get(some)
			if err != nil {
				return err
			}
			for i, id := range some {
				n.follow(id, found[i])
			}
		}
	}
	return nil
}

// follow adds the runs that the note id names. e is nil if the store lacks it.
func (n *Needs) follow(id identity.UUID, e *Entry) {
	owner, isPage := n.links[id]
	retrier, hasRetries := n.retries[id]
	delete(n.retries, id)
	delete(n.links, id)
	delete(n.lists, id)
	if e == nil || e.Note == nil {
		return
	}
	if !isPage {
		var list journal.RunRecord
		_ = queue.Unmarshal(e.Note.Data, &list)              // A damaged list counts as missing.
		for _, member := range queue.SplitIDs(list.Result) { // The note of a retry is a list of one.
			n.Entries[member] = true
			if hasRetries {
				n.addWithRetries(member, retrier)
			}
		}
		return
	}
	shared := e.Links()
	for _, run := range shared {
		n.addTree(root{run, owner})
	}
	if r, isFirst := n.roots[id]; isFirst && len(shared) >= FirstLinks {
		for bucket := range LinkBuckets {
			page := LinksID(r.id, owner, 1+bucket)
			n.Entries[page], n.links[page] = true, owner
		}
	}
}

// Has reports whether a step needs e.
func (n *Needs) Has(e *Entry) bool {
	switch {
	case e.Record != nil:
		return n.hasRun(LineageOf(&e.Record.Run))
	case e.Note == nil:
		return false
	case e.Note.ResultOf != nil:
		return n.hasRun(e.Note.ResultOf)
	}
	return n.Entries[e.Note.ID]
}

func (n *Needs) hasRun(r *Lineage) bool {
	isRoot := func(id identity.UUID) bool { return n.Trees[id] }
	return n.Entries[r.Run] || n.Batches[r.Batch] || slices.ContainsFunc(r.Ancestors.IDs(), isRoot)
}

// A Lineage has the ids by which a step may wait for a run.
type Lineage struct {
	Run       identity.UUID   `cbor:"1,keyasint"`
	Batch     identity.UUID   `cbor:"2,keyasint,omitzero"`
	Ancestors journal.Lineage `cbor:"3,keyasint,omitempty"`
}

// LineageOf returns the lineage of r.
func LineageOf(r *journal.Run) *Lineage { return &Lineage{r.ID, r.Batch, r.Ancestors} }

// NeededBytes says how much room the needs of open steps take, by [AccountOf] their owners.
type NeededBytes map[Account]int64

// An Account stands for an owner, with all names below it.
type Account = owner

// AccountOf returns the account of an owner.
func AccountOf(name string) Account { return ownerOf(name) }

// Sum returns the bytes of all owners.
func (b NeededBytes) Sum() (sum int64) {
	for _, n := range b {
		sum += n
	}
	return sum
}
