package postgres

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	maxIndexed = 512 // Bytes of a text in an index. Readers check the entry itself.
	maxText    = 4096
	tailDigits = 6 // Of an id in the indexes. No shorter text counts as an id.
	// routineAccount is the account of routine ends. No owner has it.
	routineAccount = "/"
	// keptState is the state of a note that is not released.
	keptState = "kept"
)

// A row is an entry on its way into tandem_entries.
type row struct {
	*store.Entry
	follows pgtype.Int8 // The version that the table must still have. If null, the entry needs nothing of an earlier one.
	age     time.Duration
	isEnd   bool // Writing it ends a run.
}

// columns are those that a write sets, in the order of [row.addTo].
var columns = [...]struct{ name, typ string }{
	{"id", "uuid"},
	{"version", "bigint"},
	{"follows", "bigint"},
	{"pinned", "boolean"},
	{"keyed", "boolean"},
	{"restored", "boolean"},
	{"kind", "text"},
	{"state", "text"},
	{"account", "text"},
	{"subaccount", "text"},
	{"label", "text"},
	{"batch", "uuid"},
	{"node", "uuid"},
	{"key", "bytea"},
	{"run", "uuid"},
	{"subjects", "text"},
	{"owner", "text"},
	{"actor", "text"},
	{"endpoint", "text"},
	{"node_name", "text"},
	{"group_name", "text"},
	{"priority", "bigint"},
	{"requested", "timestamptz"},
	{"begun", "timestamptz"},
	{"ended", "timestamptz"},
	{"exit_status", "bigint"},
	{"reason", "text"},
	{"ancestors", "text"},
	{"call_words", "text"},
	{"sort_id", "uuid"},
	{"head", "bytea"},
	{"body", "bytea"},
}

// addTo adds to t the values that store r in tandem_entries, in the order of columns. The last two, head and body,
// encode the entry. The others serve indexes and people, and are NULL where they do not apply to its kind.
func (r row) addTo(t *table) {
	var kind, state, words string
	var run journal.Run
	var claimed identity.UUID
	var key []byte
	var requested time.Time
	var exit int
	switch {
	case r.Record != nil:
		kind = "run"
		state = r.State()
		run = r.Record.Run
		requested = identity.Born(r.SortKey())
		// The id has no valid time. The column must be set anyway, or the index of id suffixes would omit the run.
		if !isPlausible(requested) {
			requested = time.Unix(0, 0)
		}
		if run.Exit != nil {
			exit = *run.Exit
		}
		if r.Record.Key != (journal.Hash{}) {
			key = r.Record.Key[:]
		}
	case r.Event != nil:
		kind = "event"
	case r.Claim != nil:
		kind = "claim"
		// A claim reserves an idempotency key for a run. Once released, it must not be found by that key.
		if !r.Released {
			key, claimed = r.Claim.Key[:], r.Claim.Run
		}
	case r.KeptCancel != nil:
		kind, run.Node = "cancel", r.KeptCancel.Node
	default:
		kind = "note"
		// Notes are the remaining records, such as schedules. By this state, a new leader finds those that the queue
		// still needs.
		if r.IsPinned() {
			state = keptState
		}
		// A failed call is stored as a note, and is found by its search terms.
		if r.IsCall() {
			words = strings.Join(r.CallWords(), " ")
		}
	}
	head, body := encode(r.Entry)
	// follows is the version that the stored row must still have, or NULL for any. IsPinned exempts the row from
	// removal, and HasKey keeps it for as long as idempotency keys last. Restored warns that the run may have begun or
	// ended since this record, as after a restore from a backup.
	t.bytes(new(r.ID())[:])
	t.number(int64(r.Version()), true)
	t.number(r.follows.Int64, r.follows.Valid)
	for _, is := range [...]bool{r.IsPinned(), r.HasKey(), r.Restored} {
		t.boolean(is)
	}
	t.validText(kind)
	t.text(state, maxIndexed)
	t.validText(accountOf(r.Entry))
	t.text(subaccountOf(run.By), maxText)
	t.text(run.Label, maxIndexed)
	t.id(run.Batch)
	t.id(run.Node.UUID)
	t.bytes(key)
	t.id(claimed)
	for _, s := range [...]string{subjectsOf(r.Entry), run.By, run.Actor.Name, run.Endpoint, run.Node.Name, run.Group} {
		t.text(s, maxText)
	}
	t.number(int64(run.Priority), r.Record != nil)
	t.time(requested)
	t.time(run.Begun)
	t.time(run.Ended)
	t.number(int64(exit), run.Exit != nil)
	for _, s := range [...]string{run.Reason, string(run.Ancestors), words} {
		t.text(s, maxText)
	}
	t.id(r.SortID)
	t.bytes(head)
	t.bytes(body)
}

// subjectsOf returns the ids by which an event, or the summary of a cancel, can be looked up.
func subjectsOf(e *store.Entry) (subjects string) {
	for _, id := range e.Subjects() {
		subjects += hex.EncodeToString(id[:]) + " "
	}
	return subjects
}

// sanitizeText returns the start of s as a text that PostgreSQL takes.
func sanitizeText(s string, size int) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s[:min(len(s), size)], "\uFFFD"), "\x00", "\uFFFD")
}

// isPlausible reports whether t is fit for a timestamp column. The zero time is not.
func isPlausible(t time.Time) bool { return t.Year() >= 1970 && t.Year() <= 9999 }

// timeOrNull returns t for a timestamp column, or nil (NULL) if t is zero or implausible.
func timeOrNull(t time.Time) any {
	if !isPlausible(t) {
		return nil
	}
	return t
}

func uuid(id identity.UUID) pgtype.UUID { return pgtype.UUID{Bytes: id, Valid: true} }

// uuidOrNull returns nil (NULL) for the zero id.
func uuidOrNull(id identity.UUID) any {
	if id == (identity.UUID{}) {
		return nil
	}
	return uuid(id)
}

// uuids converts ids for use as a uuid[] argument.
func uuids(ids []identity.UUID) []pgtype.UUID {
	all := make([]pgtype.UUID, len(ids))
	for i, id := range ids {
		all[i] = uuid(id)
	}
	return all
}

// account returns the account of an owner.
func account(owner string) string {
	first, _, _ := strings.Cut(owner, "/")
	return sanitizeText(first, maxIndexed)
}

// accountOf returns the name under which the size of e is counted, which is usually that of its owner. Failed calls and
// routine ends, such as the event that an idle actor stopped, are counted apart, because they are evicted separately.
func accountOf(e *store.Entry) string {
	if e.IsRoutine() {
		return routineAccount
	}
	if e.Expiry() == store.ExpiresAsCall {
		return callAccount + account(e.Owner())
	}
	return account(e.Owner())
}

// subaccountOf returns the first two parts of an owner's name, such as alice/bob for alice/bob/x. It returns "" if the
// name has only one part.
func subaccountOf(owner string) string {
	first, rest, ok := strings.Cut(owner, "/")
	if !ok {
		return ""
	}
	second, _, _ := strings.Cut(rest, "/")
	return sanitizeText(first+"/"+second, maxIndexed)
}

// A head is an entry without its body. The limit on the size removes a body, and leaves the head as it is.
type head struct {
	Entry *store.Entry `cbor:"1,keyasint"`
	// These are the fields of the record once its body is gone.
	NoArgs   bool `cbor:"2,keyasint,omitempty"`
	NoResult bool `cbor:"3,keyasint,omitempty"`
}

// A body is the large part of a record, or the data of a part.
type body struct {
	Args    []byte             `cbor:"1,keyasint,omitempty"`
	Result  []byte             `cbor:"2,keyasint,omitempty"`
	Details []byte             `cbor:"3,keyasint,omitempty"`
	Output  []journal.RunFrame `cbor:"4,keyasint,omitempty"`
	Data    []byte             `cbor:"5,keyasint,omitempty"`
}

// encode splits e into the columns head and body. The body has the large data, which lists skip and the size limit may
// delete; it is nil if there is none. The head already says what the record will lack then, so that deleting the body
// needs no rewrite.
func encode(e *store.Entry) (encodedHead, encodedBody []byte) {
	var h head
	if e.Record != nil {
		h.Entry = e.Stripped()
	} else {
		h.Entry = new(*e)
	}
	lean := h.Entry
	// The age is derived from the column changed on each read.
	lean.Age = 0
	switch r := e.Record; {
	case r != nil:
		if len(r.Args)+len(r.Result)+len(r.Details)+len(r.Output) > 0 {
			encodedBody = store.Marshal(body{Args: r.Args, Result: r.Result, Details: r.Details, Output: r.Output})
		}
		// While the row has its body, the record has its own flags.
		h.NoArgs, h.NoResult = lean.Record.NoArgs, lean.Record.NoResult
		lean.Record.NoArgs, lean.Record.NoResult = r.NoArgs, r.NoResult
		lean.Record.Cut = r.Cut
	// A note holds other data, such as a schedule. Only a part of a large request, or a piece of a large content, goes
	// into the body.
	case (e.IsNote(store.NotePart) || e.IsNote(store.NotePiece)) && len(e.Note.Data) > 0:
		n := *e.Note
		encodedBody = store.Marshal(body{Data: n.Data})
		lean.Note, n.Data = &n, nil
	}
	return store.Marshal(h), encodedBody
}

// Lists of columns for [stored.targets], from a table with the name e.
const (
	entryColumns = `e.id, e.sort_id, e.version, e.body IS NOT NULL, e.pinned AND e.epoch < (SELECT epoch FROM tandem_meta),
		CASE WHEN e.pinned THEN 0 ELSE greatest(date_part('epoch', now() - e.changed), 0.001) END, `
	headColumns  = entryColumns + `e.head, NULL::bytea`
	wholeColumns = entryColumns + `e.head, e.body`
	// partColumns has the body only of a note.
	partColumns = entryColumns + `e.head, CASE WHEN e.kind = 'note' THEN e.body END`
)

// A stored is a row as it was read.
type stored struct {
	id, sortID pgtype.UUID
	version    int64
	hasBody    bool
	isRestored bool
	seconds    float64 // Its age.
	head, body []byte
}

func (s *stored) targets() []any {
	return []any{&s.id, &s.sortID, &s.version, &s.hasBody, &s.isRestored, &s.seconds, &s.head, &s.body}
}

// entry decodes a row. Its head has the entry itself, and its body the large data, which may have been deleted to save
// space. A run's record then says which parts are missing.
func (s *stored) entry() (*store.Entry, error) {
	var h head
	var b body
	hasValidHead := store.Unmarshal(s.head, &h) == nil && h.Entry != nil && h.Entry.IsValid()
	if !hasValidHead || s.body != nil && store.Unmarshal(s.body, &b) != nil {
		return nil, fmt.Errorf("the row %v of tandem_entries is damaged", identity.UUID(s.id.Bytes))
	}
	e := h.Entry
	// The cap of about 30 years keeps the Duration from overflowing.
	e.Age = time.Duration(min(s.seconds, 1e9) * float64(time.Second))
	switch r := e.Record; {
	case r != nil:
		// Restored warns that the run may have begun or ended since this record. After a restore or a loss of commits,
		// it is set for all open runs at once, in a column outside the head.
		e.Restored = e.Restored || s.isRestored
		if s.sortID.Valid { // The report of a node replaces the head, and lacks it.
			e.SortID = s.sortID.Bytes
		}
		r.Args = b.Args
		r.Result = b.Result
		r.Details = b.Details
		r.Output = b.Output
		// hasBody describes the table; s.body is also nil if the query just did not ask for it.
		if !s.hasBody {
			// These flags were saved in the head in advance, to say what would be lost with the body.
			r.NoArgs = h.NoArgs
			r.NoResult = h.NoResult
			// Cut says that the output lacks its beginning, and there is no output left.
			r.Cut = false
		}
	case e.Note != nil && b.Data != nil:
		e.Note.Data = b.Data
	}
	e.Upgrade()
	return e, nil
}

// eachEntry calls yield for the entry in each row of a query.
func eachEntry(query pending, yield func(*store.Entry)) error {
	var s stored
	return query.each(s.targets(), func() error {
		e, err := s.entry()
		if err == nil {
			yield(e)
		}
		return err
	})
}
