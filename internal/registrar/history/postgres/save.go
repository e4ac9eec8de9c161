package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// errDeposed is the error of a leader term that another has followed.
var errDeposed = errors.New("another tenure has begun, or the database has changed without this one")

// A saver merges entries into tandem_entries (P1).
type saver struct {
	db          executor
	leaderTerm  *leaderTerm        // Unless it is nil, nothing is written once this leader term is over.
	holdsQueued bool               // Each queued run that save adds or changes is put on hold.
	onEnd       func(*journal.Run) // It may be nil.
}

// save stores entries, whose ids differ. It reads the table first, so entries that are there already cost no write.
func (s saver) save(ctx context.Context, entries []*store.Entry) error {
	// write returns the entries whose rows another registrar changed in between. These are merged again.
	for len(entries) > 0 {
		rows, err := s.merge(ctx, entries)
		if err != nil || len(rows) == 0 {
			return err
		}
		if entries, err = s.write(ctx, rows, entries); err != nil {
			return err
		}
	}
	return nil
}

// saveNew stores entries that are probably new. It writes without reading first, unless an entry must inherit fields
// from the stored one. Entries that conflict with a stored version are then read, merged and written again. The first
// write happens even without rows, because a leader must learn from it whether it still leads.
func (s saver) saveNew(ctx context.Context, entries []*store.Entry) (err error) {
	rows := make([]row, len(entries))
	for i, e := range entries {
		// An entry copied from another store keeps its age, the time since its last change.
		rows[i] = row{Entry: e, age: e.Age, isEnd: e.IsFirstEnd(nil)}
	}
	if slices.ContainsFunc(entries, needsEarlier) {
		if rows, err = s.merge(ctx, entries); err != nil {
			return err
		}
	}
	if entries, err = s.write(ctx, rows, entries); err != nil {
		return err
	}
	return s.save(ctx, entries)
}

// needsEarlier reports whether a merge would take something from an earlier entry into e.
func needsEarlier(e *store.Entry) bool { return e.Record != nil && e.Source != store.FromReport }

// readEarlier leaves out the encoding of a row that the new entry cannot change. A lost run may only be a verdict.
const readEarlier = `
SELECT ` + entryColumns + `CASE WHEN matters THEN e.head END, CASE WHEN matters AND n.needs THEN e.body END
FROM unnest($1::uuid[], $2::bigint[], $3::boolean[]) n (id, version, needs) JOIN tandem_entries e USING (id),
	LATERAL (SELECT e.version < n.version OR e.state = 'lost') m (matters)`

// merge reads the stored versions of entries, and returns the merged rows that differ from them. Each row names the
// version that it is based on, so that the write detects a concurrent change.
func (s saver) merge(ctx context.Context, entries []*store.Entry) (changed []row, err error) {
	ids := make([]pgtype.UUID, len(entries))
	versions := make([]int64, len(entries))
	needsBody := make([]bool, len(entries))
	for i, e := range entries {
		ids[i] = uuid(e.ID())
		versions[i] = int64(e.Version())
		// Only a node's report is a complete record. Any other inherits from the stored one, so its body (arguments,
		// result and output) is read, too.
		needsBody[i] = needsEarlier(e)
	}
	earlier := make(map[identity.UUID]stored)
	var found stored
	query := s.db.Query(ctx, readEarlier, ids, versions, needsBody)
	if err := query.each(found.targets(), func() error { earlier[found.id.Bytes] = found; return nil }); err != nil {
		return nil, err
	}
	for i, next := range entries {
		was, exists := earlier[ids[i].Bytes]
		// head is the encoded entry without its body. The query omits it if next cannot change the row.
		if exists && was.head == nil {
			continue
		}
		// old is nil if the row is absent or damaged. The new entry then takes its place.
		old, _ := was.entry()
		// Merge returns old itself if next adds nothing.
		if e := store.Merge(old, next); e != old {
			// An imported queued run may have run elsewhere, so it waits for an operator.
			if s.holdsQueued && e.IsUnbegun() {
				e = e.Held()
			}
			changed = append(changed, row{e, pgtype.Int8{Int64: was.version, Valid: true}, next.Age, e.IsFirstEnd(old)})
		}
	}
	return changed, nil
}

// upsert writes rows. It writes nothing if the leader term $1 is over, and returns the ids that it has written.
//
// A row that follows none replaces the table's only where [store.Merge] would surely take it as it is. The bits of a
// version above the eighth are the moves of a run, and those of a restored run may still rise below the fourth. Nor does
// such a row replace one end of a run by another, because its writer would count the run again. Only a leader term replaces
// a row by one of another kind, which is a run or its withdrawal.
//
// For a few rows, starting the plan costs more than writing them. So the statement has no step that stores its rows, as
// WITH, ORDER BY and an unnest in FROM would.
var upsert = sync.OnceValue(func() string {
	var names, arrays, updates []string
	for i, c := range columns {
		names = append(names, c.name)
		arrays = append(arrays, fmt.Sprintf("unnest($%d::%s[])", i+3, c.typ))
		value := "excluded." + c.name
		if c.name == "sort_id" || c.name == "requested" { // The reports of nodes lack the sort id, and so its time.
			value = fmt.Sprintf("CASE WHEN e.sort_id IS NULL THEN %s ELSE e.%s END", value, c.name)
		}
		updates = append(updates, c.name+" = "+value)
	}
	return fmt.Sprintf(`
		INSERT INTO tandem_entries AS e (changed, epoch, tails, %[1]s)
		SELECT now() - age, (SELECT epoch FROM tandem_meta),
			CASE WHEN subjects IS NOT NULL THEN ARRAY (SELECT right(unnest(string_to_array(rtrim(subjects), ' ')), %[4]d)) END, %[1]s
		FROM (SELECT unnest($2::interval[]), %[2]s) n (age, %[1]s)
		WHERE $1::uuid IS NULL OR EXISTS (SELECT FROM tandem_term WHERE id = $1 FOR KEY SHARE)
		ON CONFLICT (id) DO UPDATE SET %[3]s, epoch = excluded.epoch,
			changed = CASE WHEN e.pinned THEN excluded.changed ELSE greatest(e.changed, excluded.changed) END
		WHERE e.version = excluded.follows OR excluded.follows IS NULL AND e.kind = excluded.kind AND e.state IS DISTINCT FROM 'lost'
			AND excluded.version > (e.version | CASE WHEN e.epoch < excluded.epoch THEN 15 ELSE 0 END)
			AND (e.node IS NOT DISTINCT FROM excluded.node OR excluded.version >> 8 > e.version >> 8)
			AND (e.key IS NULL OR excluded.key IS NOT NULL)
			AND (e.kind <> 'run' OR e.pinned OR excluded.pinned)
			OR $1 IS NOT NULL AND excluded.follows IS NULL AND e.kind <> excluded.kind AND excluded.version > e.version
		RETURNING id`,
		strings.Join(names, ", "), strings.Join(arrays, ", "), strings.Join(updates[1:], ", "), tailDigits)
})

// write upserts rows, which were made from entries, in one transaction. It returns the entries that conflicted with a
// stored version and must be merged again. If s writes for the leading registrar (leaderTerm is set), the same
// transaction checks that it still leads and that no idempotency key changed hands.
func (s saver) write(ctx context.Context, rows []row, entries []*store.Entry) (left []*store.Entry, err error) {
	// All writers lock rows in the order of their ids, so that they do not deadlock.
	slices.SortFunc(rows, func(a, b row) int { return bytes.Compare(new(a.ID())[:], new(b.ID())[:]) })
	ages := make(pgtype.FlatArray[pgtype.Interval], len(rows))
	values := newTable()
	defer tables.Put(values)
	for i, r := range rows {
		// Leave out what the queue no longer needs, such as the request of a run that has started.
		r.Entry = r.WithoutSpent()
		// The age is the time since the entry's last change, and is zero for a new entry.
		ages[i] = pgtype.Interval{Microseconds: max(r.age, 0).Microseconds(), Valid: true}
		r.addTo(values)
	}
	// The first argument is the id of the leader term. NULL writes without checking one.
	args := append([]any{nil, ages}, values.arguments()...)
	isWritten := make(map[identity.UUID]bool, len(rows))
	statements := func(b *pgx.Batch) {
		if s.leaderTerm != nil {
			// Number the commit, so that registrars notice if the database loses it. This fails if the term is over.
			s.leaderTerm.addStamp(b)
			args[0] = uuid(s.leaderTerm.id)
		}
		b.Queue(upsert(), args...).Query(func(ids pgx.Rows) error {
			clear(isWritten) // An earlier try was rolled back.
			var id pgtype.UUID
			_, err := pgx.ForEachRow(ids, []any{&id}, func() error { isWritten[id.Bytes] = true; return nil })
			return err
		})
	}
	if err := retryOnLockError(ctx, s.db, func() error { return s.db.send(ctx, statements) }); err != nil {
		return nil, err
	}
	isLeft := make(map[identity.UUID]bool)
	for _, r := range rows {
		if id := r.ID(); !isWritten[id] {
			isLeft[id] = true
		} else if r.isEnd && s.onEnd != nil {
			s.onEnd(&r.Record.Run)
		}
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e *store.Entry) bool { return len(isLeft) == 0 || !isLeft[e.ID()] }), nil
}

// A batch has at most one entry for each id.
type batch map[identity.UUID]*store.Entry
