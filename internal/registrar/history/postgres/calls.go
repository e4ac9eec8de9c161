package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// callAccount precedes the account of an owner in that of its failed calls. No owner has a slash.
const callAccount = "/calls/"

// Calls returns the newest failed calls that q selects, at most q.Limit, and whether there are more. The index yields
// only candidates, so pages are read and filtered until enough match.
func (s *Store) Calls(ctx context.Context, q journal.RunQuery) (calls []journal.Run, more bool, err error) {
	// Each call is indexed by words that stand for its id, ancestors, owner and state. within has a range of ids, and a
	// list of such words for each filter of q. ok is false if no failed call can match q.
	within, ok := store.SearchCalls(&q)
	if !ok {
		return nil, false, nil
	}
	// One extra row shows whether there are more, and maxWrites caps the rows of a statement. If the first page is not
	// enough, full pages follow.
	for size := min(q.Limit, maxWrites) + 1; ; size = max(size, journal.MaxPage) {
		f := &filter{args: []any{size}}
		f.add(`id >= ?`, uuid(within.From))
		f.add(`id < ?`, uuid(within.To))
		// A candidate needs one word of each list; && tests whether arrays overlap.
		for _, words := range within.Words {
			f.add(`string_to_array(call_words, ' ') && ?::text[]`, words)
		}
		page, err := s.readHeads(ctx, `WHERE call_words IS NOT NULL AND `+f.String()+` ORDER BY id DESC LIMIT $1`, f.args...)
		if err != nil {
			return nil, false, err
		}
		for _, e := range page {
			// The next page continues below this id.
			within.To = e.ID()
			call := e.Call()
			if !q.Selects(&call) {
				continue
			}
			if len(calls) == q.Limit {
				return calls, true, nil
			}
			calls = append(calls, call)
		}
		if len(page) < size {
			return calls, false, nil
		}
	}
}

// isOfCalls reports whether u counts the failed calls of an owner.
func (u *usage) isOfCalls() bool { return strings.HasPrefix(u.Account, callAccount) }

// evictCalls deletes records of failed calls until they fit into their share of the history's size. usages has the
// bytes of each account; the failed calls of an owner have an account of their own.
func (s *Store) evictCalls(ctx context.Context, usages []*usage) error {
	usages = slices.DeleteFunc(slices.Clone(usages), func(u *usage) bool { return !u.isOfCalls() })
	excess := -store.CallShare(s.cfg.Size)
	for _, u := range usages {
		excess += u.Total
	}
	// Each step takes up to a 16th of the share from the largest account. Without an excess, nothing is removed.
	return s.remove(ctx, usages, excess, store.CallShare(s.cfg.Size)/16, []pgtype.UUID{})
}
