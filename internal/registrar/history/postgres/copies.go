package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// This file has the table by which stateless copies find each other. No safety depends on it, so its writes do not wait
// for the disk, and a row that is lost comes back with the next renewal.

// A CopyRow is the row of one copy.
type CopyRow struct {
	Name string
	Data []byte        // JSON.
	Age  time.Duration // Since its last renewal, by the clock of the database.
	// IsInherited says that it was written before this start of PostgreSQL, or into other tables. So it may be from a
	// backup, and name a copy that serves the original.
	IsInherited bool
}

// ageOfCopy is in microseconds. A row from the future is old, too, because the clock has been set back.
const ageOfCopy = `abs(date_part('epoch', clock_timestamp() - renewed) * 1e6)::bigint`

// RenewCopy writes the row of a copy, and returns those of all others, sorted by their names.
func (s *Store) RenewCopy(ctx context.Context, name string, data []byte) (others []CopyRow, err error) {
	const write = `
		INSERT INTO tandem_copies VALUES ($1, $2::text::jsonb, ` + thisServer + `, clock_timestamp())
		ON CONFLICT (name) DO UPDATE SET data = excluded.data, server = excluded.server, renewed = excluded.renewed`
	const read = `SELECT name, data::text, ` + ageOfCopy + `, server <> ` + thisServer + ` FROM tandem_copies WHERE name <> $1 ORDER BY name`
	err = s.changeCopies(ctx, func(b *pgx.Batch) {
		b.Queue(write, name, string(data))
		b.Queue(read, name).Query(func(rows pgx.Rows) error {
			var row CopyRow
			var text string
			var microseconds int64
			_, err := pgx.ForEachRow(rows, []any{&row.Name, &text, &microseconds, &row.IsInherited}, func() error {
				row.Data, row.Age = []byte(text), time.Duration(microseconds)*time.Microsecond
				others = append(others, row)
				return nil
			})
			return err
		})
	})
	return others, err
}

// RemoveCopy removes the row of a copy, unless that has renewed it within minAge.
func (s *Store) RemoveCopy(ctx context.Context, name string, minAge time.Duration) error {
	return s.changeCopies(ctx, func(b *pgx.Batch) {
		b.Queue(`DELETE FROM tandem_copies WHERE name = $1 AND `+ageOfCopy+` >= $2`, name, minAge.Microseconds())
	})
}

// changeCopies runs the statements that add queues, if the tables are those of this cluster.
func (s *Store) changeCopies(ctx context.Context, add func(*pgx.Batch)) error {
	ctx, stop := context.WithTimeout(ctx, s.cfg.Timeout)
	defer stop()
	if err := s.checkUsable(ctx); err != nil {
		return err
	}
	return s.cfg.Address.wrapError(s.background.with(asyncCommit).send(ctx, add))
}
