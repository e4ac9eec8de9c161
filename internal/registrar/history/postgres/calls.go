package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// callAccount precedes the account of an owner in that of its failed calls. No owner has a slash.
const callAccount = "/calls/"

// Calls returns the newest failed calls that q selects, at most q.Limit, and whether there are more. The index yields
// only candidates, so pages are read and filtered until enough match.
func (s *Store) Calls(ctx context.Context, q journal.RunQuery) (calls []journal.Run, more bool, err error) {
	within, ok := store.SearchCalls(&q)
	if !ok {
		return nil, false, nil
	}
	for size := min(q.Limit, maxWrites) + 1; ; size = max(size, journal.MaxPage) {
		f := &filter{args: []any{size}}
		f.add(`id >= ?`, uuid(within.From))
		f.add(`id < ?`, uuid(within.To))
		for _, words := range within.Words {
			f.add(`string_to_array(call_words, ' ') && ?::text[]`, words)
		}
		page, err := s.heads(ctx, `WHERE call_words IS NOT NULL AND `+f.String()+` ORDER BY id DESC LIMIT $1`, f.args...)
		if err != nil {
			return nil, false, err
		}
		for _, e := range page {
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

// evictCalls removes the failed calls that exceed their share, from the account that uses most.
func (s *Store) evictCalls(ctx context.Context, usages []*usage) error {
	usages = slices.DeleteFunc(slices.Clone(usages), func(u *usage) bool { return !u.isOfCalls() })
	excess := -store.CallShare(s.cfg.Size)
	for _, u := range usages {
		excess += u.Total
	}
	return s.remove(ctx, usages, excess, store.CallShare(s.cfg.Size)/16)
}
