package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// read flushes the buffered writes and then calls query, so that a registrar reads its own writes. The error is safe to
// show to clients.
func (s *Store) read(ctx context.Context, query func(context.Context) error) error {
	return s.readUnflushed(ctx, func(ctx context.Context) error {
		if s.outbox.Usage().Bytes > 0 {
			// A write without entries waits until all earlier ones are committed.
			if err := s.Write(ctx, nil); err != nil {
				return err
			}
		}
		return query(ctx)
	})
}

// readUnflushed calls query with a timeout, without flushing buffered writes. Clients must not learn where the database
// is, so errors are replaced by general ones, and unexpected ones are logged. A failure triggers a health check, unless
// the caller gave up or the database is already known to be unusable.
func (s *Store) readUnflushed(ctx context.Context, query func(context.Context) error) error {
	limited, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	// Skip the query if the store is closed, or the last health check failed.
	if s.checkUsable(limited) != nil {
		return errUnusable
	}
	switch err := query(limited); {
	case err == nil:
		return nil
	case errors.Is(err, errUnusable) || ctx.Err() != nil:
		return errUnusable
	case limited.Err() != nil:
		chans.Signal(s.health.checkNow)
		return errors.New("the database of the history does not answer in time")
	default:
		chans.Signal(s.health.checkNow)
		// Log: The database has refused a read, or has a damaged row. The client is told that its answer may be
		// incomplete.
		s.cfg.Logger.Warn("history is not read", slog.Any("error", s.cfg.Address.wrapError(err)))
		return errors.New("the database of the history cannot be read; the log of the registrar says why")
	}
}

// collect returns the entries of a query.
func collect(ctx context.Context, db executor, sql string, args ...any) (found []*store.Entry, err error) {
	if err := eachEntry(db.Query(ctx, sql, args...), func(e *store.Entry) { found = append(found, e) }); err != nil {
		return nil, err
	}
	return found, nil
}

// readHeads returns the entries that a WHERE clause selects, without their bodies (arguments, results and output).
func (s *Store) readHeads(ctx context.Context, where string, args ...any) (found []*store.Entry, err error) {
	err = s.read(ctx, func(ctx context.Context) (err error) {
		found, err = collect(ctx, s.readers, `SELECT `+headColumns+` FROM tandem_entries e `+where, args...)
		return err
	})
	return found, err
}

// Get returns the entry for each id, or nil. A run includes its arguments, result and output only if whole is set.
func (s *Store) Get(ctx context.Context, ids []identity.UUID, whole bool) (found []*store.Entry, err error) {
	err = s.read(ctx, func(ctx context.Context) (err error) {
		found, err = get(ctx, s.readers, ids, whole)
		return err
	})
	return found, err
}

// get returns the entry for each id in the same order, with nil for a missing one. Runs include their arguments, result
// and output only if whole is set.
func get(ctx context.Context, db executor, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	wanted := partColumns
	if whole {
		wanted = wholeColumns
	}
	all, err := collect(ctx, db, `SELECT `+wanted+` FROM tandem_entries e WHERE id = ANY ($1)`, uuids(ids))
	if err != nil {
		return nil, err
	}
	byID := make(batch, len(all))
	for _, e := range all {
		byID[e.ID()] = e
	}
	found := make([]*store.Entry, len(ids))
	for i, id := range ids {
		found[i] = byID[id]
	}
	return found, nil
}

// Runs returns the newest runs that match q and selects, at most q.Limit, and whether there are more.
func (s *Store) Runs(ctx context.Context, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
	return s.RunsOfTrees(ctx, nil, q, selects)
}

// RunsOfTrees returns the newest runs that match q and selects, at most q.Limit, and whether there are more. If there
// are roots, only they and their descendants count. SQL yields only candidates, so pages are read until enough pass
// selects. A zero id ends the search, because as q.Before it would mean no bound.
func (s *Store) RunsOfTrees(ctx context.Context, roots []identity.UUID, q journal.RunQuery, selects func(*store.Entry) bool) (found []*store.Entry, more bool, err error) {
	// A text that is neither an id nor the end of one matches no run.
	if q.ID != "" && !journal.IsID(q.ID) {
		return nil, false, nil
	}
	err = s.read(ctx, func(ctx context.Context) error {
		// One extra row shows whether there are more. If selects rejects some, the following pages have the full size.
		for size := q.Limit + 1; ; size = max(size, journal.MaxPage) {
			sql, args := candidates(&q, size, roots...)
			page, err := collect(ctx, s.readers, sql, args...)
			if err != nil {
				return err
			}
			for _, e := range page {
				q.Before = e.SortKey()
				if !selects(e) {
					continue
				}
				if more = len(found) == q.Limit; more {
					return nil
				}
				found = append(found, e)
			}
			if len(page) < size || q.Before == (identity.UUID{}) {
				return nil
			}
		}
	})
	if err != nil {
		return nil, false, err
	}
	return found, more, nil
}

// A filter is a WHERE clause with its arguments.
type filter struct {
	conditions []string
	args       []any
}

// add adds a condition, in which ? stands for arg.
func (f *filter) add(condition string, arg any) {
	f.args = append(f.args, arg)
	f.conditions = append(f.conditions, strings.ReplaceAll(condition, "?", fmt.Sprint("$", len(f.args))))
}

// addTrees adds the condition that a run is one of roots, or has one in its lineage. Without roots, it adds none.
func (f *filter) addTrees(roots []identity.UUID) {
	if len(roots) == 0 {
		return
	}
	var texts []string
	for _, root := range roots {
		texts = append(texts, idtext.Digits(root.String()))
	}
	f.args = append(f.args, uuids(roots))
	isRoot := fmt.Sprintf(`id = ANY ($%d) AND kind = 'run'`, len(f.args))
	// The column ancestors holds ids without dashes, separated by spaces. && tests whether two arrays overlap.
	f.add(`(ancestors IS NOT NULL AND string_to_array(rtrim(ancestors), ' ') && ?::text[] OR `+isRoot+`)`, texts)
}

// candidates returns the query for the newest runs that q may select. roots and q.Tree, where set, each limit it to the
// runs that they name and their descendants.
//
// The query is shaped to use an index. If q filters by state (Active selects the unfinished states), or by nothing that
// has an index, each state gets a subquery, and the results are merged.
func candidates(q *journal.RunQuery, limit int, roots ...identity.UUID) (sql string, args []any) {
	f := &filter{args: []any{limit}}
	f.addTrees(roots)
	// Owners are indexed by the first part of their name (account, alice) and the first two (subaccount, alice/bob).
	if sub := subaccountOf(q.By); sub != "" {
		f.add(`subaccount = ?`, sub)
	} else if q.By != "" {
		f.add(`kind = 'run' AND account = ?`, account(q.By))
	}
	if q.Label != "" {
		f.add(`label = ?`, sanitizeText(q.Label, maxIndexed))
	}
	if q.Batch != (identity.UUID{}) {
		f.add(`batch = ?`, uuid(q.Batch))
	}
	if q.Tree != (identity.UUID{}) {
		const isBelow = `ancestors IS NOT NULL AND string_to_array(rtrim(ancestors), ' ') @> ARRAY[?::text]`
		f.add(`(`+isBelow+` OR id = ?::text::uuid AND kind = 'run')`, idtext.Digits(q.Tree.String()))
	}
	// q.ID may be just the end of an id. An index has the last six digits of all rows with requested set, that is,
	// runs.
	if whole := new(identity.UUID); whole.UnmarshalText([]byte(idtext.Digits(q.ID))) == nil {
		f.add(`kind = 'run' AND id = ?`, uuid(*whole)) // All ids of version 1 from one machine have the same end.
	} else if q.ID != "" {
		f.add(`requested IS NOT NULL AND right(id::text, 6) = right(?, 6) AND replace(id::text, '-', '') LIKE '%' || ?`, idtext.Digits(q.ID))
	}
	hasIndex := len(f.conditions) > 0
	// Sort keys begin with their time in milliseconds, so a range of times is a range of keys.
	if q.Before != (identity.UUID{}) {
		f.add(sortKey+` < ?`, uuid(q.Before))
	}
	if !q.Since.IsZero() {
		f.add(sortKey+` >= ?`, uuid(store.FirstID(q.Since)))
	}
	if !q.Until.IsZero() {
		f.add(sortKey+` <= ?`, uuid(store.FirstID(q.Until.Add(time.Millisecond))))
	}
	const from, newest = `SELECT ` + headColumns + ` FROM (`, ` ORDER BY ` + sortKey + ` DESC LIMIT $1`
	selected := `SELECT * FROM tandem_entries WHERE ` + f.String()
	// OFFSET 0 makes the planner find the few matches first and sort them, instead of scanning all ids in order.
	if q.ID != "" {
		return from + selected + ` OFFSET 0) e` + newest, f.args
	}
	conditions := []string{"true"}
	if !hasIndex || q.States != "" || q.Active {
		conditions = stateConditions(q)
	}
	var parts []string
	for _, is := range conditions {
		for _, r := range sortRanges {
			parts = append(parts, strings.ReplaceAll(`(`+selected+` AND `+is+` AND `+r.has+newest+`)`, sortKey, r.key))
		}
	}
	return from + strings.Join(parts, ` UNION ALL `) + `) e` + newest, f.args
}

// sortKey is [store.Entry.SortKey] in SQL.
const sortKey = `coalesce(sort_id, id)`

// sortRanges divides all runs between the indexes by id and those by sort key. Most random ids are higher than any time
// before the year 2109. The bound saves a list from skipping these in an index by id.
//
// A new column has no statistics. With IS NULL, the planner would then expect few rows, and read all to sort them.
var sortRanges = [...]struct{ has, key string }{
	{`num_nulls(sort_id) <> 0 AND id < ` + firstHighID, `id`},
	{hasSortIndex, sortKey},
}

// stateConditions returns a condition for each state that q may select. An index has the runs of each state in order.
func stateConditions(q *journal.RunQuery) (all []string) {
	// onNodes are the states in which only runs that are assigned to a node can match.
	states, onNodes := statesOf(q)
	for _, state := range states {
		is := `state = '` + state + `'`
		// This matches the partial index of open (pinned) runs on nodes, and so skips the runs in the queue.
		if slices.Contains(onNodes, state) {
			is += ` AND pinned AND node IS NOT NULL`
		}
		all = append(all, is)
	}
	// No state can match. The query must still be valid, and use all its arguments.
	if len(all) == 0 {
		return []string{"false"}
	}
	return all
}

// String returns the conditions.
func (f *filter) String() string {
	return strings.Join(append([]string{"true"}, f.conditions...), " AND ")
}

// statesOf returns the stored states that q must search. An open run is shown as unknown while its node is silent, so a
// query for unknown runs needs all open states. Those that are needed only for this reason are also in onNodes, because
// they apply only to runs that have a node. q.Active excludes the states of finished runs.
func statesOf(q *journal.RunQuery) (states, onNodes []string) {
	wanted := journal.RunStates
	if q.States != "" {
		wanted = strings.Split(q.States, ",")
	}
	for _, state := range journal.RunStates {
		switch isOpen := !(&journal.Run{State: state}).IsOver(); {
		case slices.Contains(wanted, state) && (isOpen || !q.Active):
			states = append(states, state)
		case isOpen && slices.Contains(wanted, journal.RunUnknown):
			states, onNodes = append(states, state), append(onNodes, state)
		}
	}
	return states, onNodes
}

// Covers returns how far back the database has all runs of owner, or of all owners if that is "". trimmed says that the
// age or size limit removed entries.
func (s *Store) Covers(ctx context.Context, owner string) (oldest time.Time, trimmed bool, err error) {
	// The full write buffer recently refused a run, and its node may not have repeated the report yet.
	if time.Since(s.outbox.Usage().RefusedAt) < settleTime {
		return oldest, false, errors.New("the database of the history has not got all reports yet")
	}
	// The history is complete after the latest of its start, the expiry cutoff, and the newest evicted entry.
	const sql = `
		SELECT greatest(since, expired, interval '1ms' + CASE WHEN $1 THEN evicted ELSE (SELECT evicted FROM tandem_accounts WHERE account = $2) END),
			` + isTrimmed + ` FROM tandem_meta`
	err = s.readUnflushed(ctx, func(ctx context.Context) error {
		return s.readers.Query(ctx, sql, owner == "", account(owner)).Scan(&oldest, &trimmed)
	})
	return oldest, trimmed, err
}

// Events returns the newest events about an id, or about the ids that end with these digits; at most limit.
func (s *Store) Events(ctx context.Context, id string, limit int) ([]*store.Entry, error) {
	if !journal.IsID(id) {
		return nil, nil
	}
	// subjects lists the ids that an event is about, each followed by a space, and tails indexes their last six digits.
	// OFFSET 0 makes the planner use that index first. Only ids are sorted, because a cancel may have very many events.
	return s.readHeads(ctx, `WHERE id = ANY (ARRAY (
		SELECT id FROM (SELECT id FROM tandem_entries WHERE tails @> ARRAY[right($1, 6)] AND strpos(subjects, $1 || ' ') > 0 OFFSET 0) m
		ORDER BY id DESC LIMIT $2)) ORDER BY id DESC`, idtext.Digits(id), limit)
}

// Tallies calls yield for each count of runs that q selects. Runs are grouped by batch, label, owner, actor, state, and
// the earlier run that they repeat, if any. A label is a text that a client gives its runs to find them by. Runs
// without a batch are found only that way. yield must not keep its argument.
func (s *Store) Tallies(ctx context.Context, q queue.TallyQuery, yield func(*queue.Tally)) error {
	var f filter
	if q.Label != "" {
		f.add(`label = ?`, sanitizeText(q.Label, maxIndexed))
	} else {
		// Runs without a batch have the zero id, and are left out.
		f.add(`batch > ?`, uuid(identity.UUID{}))
	}
	if q.Batch != (identity.UUID{}) {
		f.add(`batch = ?`, uuid(q.Batch))
	}
	// Digits is the end of a batch id. Its last six digits are indexed.
	if q.Digits != "" {
		f.add(`right(batch::text, 6) = right(?, 6) AND replace(batch::text, '-', '') LIKE '%' || ?`, idtext.Digits(q.Digits))
	}
	// A count may be spread over several rows, which cancel out when no run is left. The year 1 is Go's zero time.
	sql := `SELECT batch, label, repeats, owner, actor, state, sum(runs), max(newest)::uuid, min(since), coalesce(max(ended), '0001-01-01Z')
		FROM tandem_tallies WHERE ` + f.String() + ` GROUP BY 1, 2, 3, 4, 5, 6 HAVING sum(runs) <> 0`
	var t queue.Tally
	targets := []any{(*[16]byte)(&t.Batch), &t.Label, (*[16]byte)(&t.Repeats), &t.By, &t.Actor, &t.State, &t.Runs, (*[16]byte)(&t.Newest), &t.Since, &t.Ended}
	return s.read(ctx, func(ctx context.Context) error {
		return s.readers.Query(ctx, sql, f.args...).each(targets, func() error { yield(&t); return nil })
	})
}

// ids returns the result of a query for ids.
func (s *Store) ids(ctx context.Context, sql string, args ...any) (ids []identity.UUID, err error) {
	err = s.read(ctx, func(ctx context.Context) error {
		var id [16]byte
		return s.readers.Query(ctx, sql, args...).each([]any{&id}, func() error { ids = append(ids, id); return nil })
	})
	if err != nil {
		return nil, err
	}
	return ids, nil
}

// OpenOn returns the newest unfinished runs of a node, at most limit.
func (s *Store) OpenOn(ctx context.Context, node identity.UUID, limit int) ([]*store.Entry, error) {
	return s.readHeads(ctx, `WHERE pinned AND kind = 'run' AND node = $1 ORDER BY id DESC LIMIT $2`, uuid(node), limit)
}

// BusyNodes returns the nodes that have unfinished runs.
func (s *Store) BusyNodes(ctx context.Context) (map[identity.UUID]bool, error) {
	ids, err := s.ids(ctx, `SELECT DISTINCT node FROM tandem_entries WHERE pinned AND node IS NOT NULL AND kind = 'run'`)
	nodes := make(map[identity.UUID]bool, len(ids))
	for _, id := range ids {
		nodes[id] = true
	}
	return nodes, err
}
