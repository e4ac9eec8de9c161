package postgres

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file finds the rows that open steps need, and that no limit removes (P6).

const (
	// mayBeStep spares the reading of most other runs. The first bytes are how a head begins the field After: its key, and
	// the length of an id. The others are in the options of a step's retry.
	mayBeStep = `(position('\x182650'::bytea IN head) > 0 OR position('"inputs":'::bytea IN head) > 0)`
	isOpenRun = `state IN ('queued', 'running', 'unknown')`
	// hasJustFailed selects the runs that have ended without success since $1. Pruning pauses for at most an hour. The
	// column ended is asked too, because a step changes again when it is renewed as the input of a step.
	hasJustFailed = `state IN ('error', 'canceled', 'deadline', 'lost') AND changed > $1 AND ended > now() - interval '2 hours'`
	// isUnneeded is the condition that a row is not among $3. PostgreSQL hashes a subquery, but searches an array.
	isUnneeded = `e.id NOT IN (SELECT unnest($3::uuid[]))`
)

// neededRows are the rows that open steps need.
type neededRows struct {
	ids   []pgtype.UUID     // Never nil. They include those of open runs, which may end at any moment.
	usage map[string]*usage // By account, without open runs.
}

// findNeeds returns what the steps need that meet the condition, which has the parameters args.
func (s *Store) findNeeds(ctx context.Context, condition string, args ...any) (*store.Needs, error) {
	needs := store.NewNeeds()
	steps := s.background.Query(ctx, `SELECT `+headColumns+` FROM tandem_entries e WHERE `+condition+` AND `+mayBeStep, args...)
	if err := eachEntry(steps, needs.Add); err != nil {
		return nil, err
	}
	return needs, needs.Follow(func(ids []identity.UUID) ([]*store.Entry, error) {
		return get(ctx, s.background, ids, false /* no bodies */)
	})
}

// findNeeded returns the rows of [Store.findNeeds].
func (s *Store) findNeeded(ctx context.Context, condition string, args ...any) (*neededRows, error) {
	rows := &neededRows{ids: []pgtype.UUID{}, usage: make(map[string]*usage)}
	needs, err := s.findNeeds(ctx, condition, args...)
	if err != nil || len(needs.Entries) == 0 {
		return rows, err
	}
	ids := slices.Collect(maps.Keys(needs.Entries))
	const pieces = `SELECT ` + headColumns + ` FROM tandem_entries e WHERE kind = 'note' AND NOT pinned AND body IS NOT NULL`
	err = eachEntry(s.background.Query(ctx, pieces), func(e *store.Entry) {
		if needs.Has(e) {
			ids = append(ids, e.ID())
		}
	})
	if err != nil {
		return nil, err
	}
	roots := []string{}
	for root := range needs.Trees {
		roots = append(roots, idtext.Digits(root.String()))
	}
	query := s.background.Query(ctx, `
		SELECT id, account, pinned, `+bodySize+`, CASE WHEN keyed AND `+withinKeyAge("e")+` THEN 0 ELSE 512 + octet_length(head) END
		FROM tandem_entries e WHERE id = ANY (ARRAY (
			SELECT unnest($1::uuid[])
			UNION SELECT id FROM tandem_entries WHERE batch = ANY ($2)
			UNION SELECT d.id FROM unnest($3::text[]) root, LATERAL (
				SELECT id FROM tandem_entries WHERE ancestors IS NOT NULL AND string_to_array(rtrim(ancestors), ' ') @> ARRAY[root] OFFSET 0
			) d
		))`, uuids(ids), uuids(slices.Collect(maps.Keys(needs.Batches))), roots)
	var id pgtype.UUID
	var row usage
	var isPinned bool
	return rows, query.each([]any{&id, &row.Account, &isPinned, &row.Bodies, &row.Plain}, func() error {
		rows.ids = append(rows.ids, id)
		if isPinned {
			return nil
		}
		if rows.usage[row.Account] == nil {
			rows.usage[row.Account] = new(usage)
		}
		rows.usage[row.Account].Bodies += row.Bodies
		rows.usage[row.Account].Plain += row.Plain
		return nil
	})
}

// renewInputs makes new what those steps have needed that failed since its last call. In a full history, that would
// otherwise be the first to go, before anybody could retry them. It revives no idempotency key.
func (s *Store) renewInputs(ctx context.Context, usages []*usage) error {
	var total int64
	for _, u := range usages {
		total += u.Total
	}
	if total <= s.cfg.Size/2 {
		return nil
	}
	var next time.Time // A commit may show later than its time says.
	if err := s.background.Query(ctx, `SELECT now() - interval '10 seconds'`).Scan(&next); err != nil {
		return err
	}
	rows, err := s.findNeeded(ctx, hasJustFailed, s.renewedUntil)
	if err != nil {
		return err
	}
	_, err = s.background.Exec(ctx, `
		UPDATE tandem_entries SET changed = now() WHERE id = ANY (ARRAY (
			SELECT id FROM tandem_entries e WHERE id = ANY ($1) AND NOT pinned
				AND (`+withinKeyAge("e")+` OR NOT keyed AND NOT EXISTS (SELECT FROM tandem_entries c WHERE c.run = e.id OFFSET 0))
			FOR UPDATE SKIP LOCKED
		))`, rows.ids)
	if err == nil {
		s.renewedUntil = next
	}
	return err
}

// spare takes the rows out of what usages count as removable.
func (rows *neededRows) spare(usages []*usage) {
	for _, u := range usages {
		if needed := rows.usage[u.Account]; needed != nil {
			u.Bodies, u.Plain = max(0, u.Bodies-needed.Bodies), max(0, u.Plain-needed.Plain)
		}
	}
}

// countNeeded updates what [Store.Needed] returns. Any registrar may become the dispatcher, so each counts.
// A history that is half empty refuses no run, and needs no count.
func (s *Store) countNeeded(ctx context.Context) error {
	var size int64
	if err := s.background.Query(ctx, `SELECT bytes FROM tandem_meta`).Scan(&size); err != nil {
		return err
	}
	needed := make(store.NeededBytes)
	if size > s.cfg.Size/2 {
		rows, err := s.findNeeded(ctx, isOpenRun)
		if err != nil {
			return err
		}
		for account, u := range rows.usage {
			needed[store.AccountOf(account)] = u.Bodies + u.Plain
		}
	}
	s.needed.Store(&needed)
	return nil
}

// Needed returns how many bytes the limits spare for open steps. The caller must not change the result.
func (s *Store) Needed() store.NeededBytes {
	if needed := s.needed.Load(); needed != nil {
		return *needed
	}
	return nil
}
