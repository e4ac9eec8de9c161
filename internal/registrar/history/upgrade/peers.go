// Package upgrade speaks to registrars of release 0.4, which copy from each other and agree on the queue in rounds. The
// next release does not need it.
//
// While they are a majority, they keep the history, and a registrar of this release only copies from them. Then the
// founder of a group ends their tenures, and takes their last decisions.
package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of questions.
const (
	askTimeout = 2 * time.Second
	maxChanges = 1024
	// awaitLeader is how long a registrar that has copied all waits for the others to elect a leader.
	awaitLeader = 15 * time.Second
)

// A Config configures [Peers].
type Config struct {
	File   *store.Store
	Bus    journal.Bus
	Prefix string // Of the subjects of registrars.
	Self   identity.UUID
	// Sync waits until File is current.
	Sync func(context.Context) error
}

// Peers are the registrars of release 0.4. They are safe for concurrent use.
type Peers struct {
	cfg Config

	copying sync.Mutex // Guards cursors, and is held for a whole copy.
	cursors map[identity.UUID]cursor

	mu      sync.Mutex    // Guards what follows.
	file    identity.UUID // To which the rest applies.
	copied  time.Time     // When it first had all that they have.
	isWhole bool          // As in Past.
}

// New returns peers of which none is known yet.
func New(cfg Config) *Peers { return &Peers{cfg: cfg} }

// A cursor is a position among the changes of a file.
type cursor struct {
	File   identity.UUID `cbor:"1,keyasint,omitzero"`
	Change uint64        `cbor:"2,keyasint,omitempty"`
}

type question struct {
	Changes  *cursor           `cbor:"1,keyasint,omitempty"`
	Get      []identity.UUID   `cbor:"2,keyasint,omitempty"`
	Runs     *journal.RunQuery `cbor:"3,keyasint,omitempty"`
	Whole    string            `cbor:"4,keyasint,omitempty"`  // The runs whose ids end like this.
	Has      []store.Change    `cbor:"16,keyasint,omitempty"` // It asks for later versions of these runs.
	HasQueue bool              `cbor:"25,keyasint,omitempty"` // The sender is not of a release before 0.4.
}

type answer struct {
	Entries  []*store.Entry `cbor:"1,keyasint,omitempty"`
	Changes  []store.Change `cbor:"2,keyasint,omitempty"`
	Next     cursor         `cbor:"3,keyasint,omitzero"`
	More     bool           `cbor:"4,keyasint,omitempty"`
	Doubt    string         `cbor:"6,keyasint,omitempty"`
	Reach    time.Duration  `cbor:"7,keyasint,omitempty"`
	Trimmed  bool           `cbor:"8,keyasint,omitempty"`
	Later    []*store.Entry `cbor:"16,keyasint,omitempty"` // The answer to Has.
	HasQueue bool           `cbor:"25,keyasint,omitempty"`
	Leads    bool           `cbor:"26,keyasint,omitempty"`
	HasLog   bool           `cbor:"32,keyasint,omitempty"` // The registrar is of this release.
}

// request sends q to a service of a registrar, and decodes the answer into a.
func (p *Peers) request(ctx context.Context, service string, id identity.UUID, q, a any) error {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	data, err := p.cfg.Bus.Request(ctx, p.cfg.Prefix+service+"."+id.String(), store.Marshal(q))
	if err != nil {
		return fmt.Errorf("ask a registrar of release 0.4: %w", err)
	}
	return store.Unmarshal(data, a)
}

func (p *Peers) ask(ctx context.Context, id identity.UUID, q question) (a answer, err error) {
	q.HasQueue = true
	err = p.request(ctx, "history", id, q, &a)
	return a, err
}

// Answers reports whether a registrar answers as one of release 0.4 with a file.
func (p *Peers) Answers(ctx context.Context, id identity.UUID) bool {
	a, err := p.ask(ctx, id, question{})
	return err == nil && a.HasQueue && !a.HasLog
}

// Copy passes all to write that the registrars with those ids have, and the file lacks. The cluster has size registrars.
func (p *Peers) Copy(ctx context.Context, ids []identity.UUID, size int, write func(context.Context, []*store.Entry) error) error {
	p.copying.Lock()
	defer p.copying.Unlock()
	p.mu.Lock()
	if file := p.cfg.File.File(); file != p.file || p.cursors == nil {
		p.file, p.cursors = file, make(map[identity.UUID]cursor)
		p.copied, p.isWhole = time.Time{}, false
	}
	p.mu.Unlock()
	hasLeader := false
	for _, id := range ids {
		last, err := p.copyFrom(ctx, id, write)
		if err != nil {
			return err
		}
		hasLeader = hasLeader || last.Leads && last.Doubt == ""
		if last.Reach > p.cfg.File.Status().Reach+time.Second {
			if err := p.cfg.File.Copied(ctx, last.Reach, last.Doubt == ""); err != nil {
				return err
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copied = cmp.Or(p.copied, time.Now())
	p.isWhole = p.isWhole || hasLeader && 2*len(ids) > size
	return nil
}

// copyFrom copies the changes of one registrar to their end, and returns its last answer.
func (p *Peers) copyFrom(ctx context.Context, id identity.UUID, write func(context.Context, []*store.Entry) error) (page answer, err error) {
	for more := true; more; more = page.More {
		if page, err = p.ask(ctx, id, question{Changes: new(p.cursors[id])}); err != nil {
			return page, err
		}
		var ids []identity.UUID
		for _, c := range page.Changes {
			if !p.cfg.File.Has(c.ID, c.Version) {
				ids = append(ids, c.ID)
			}
		}
		for len(ids) > 0 {
			a, err := p.ask(ctx, id, question{Get: ids})
			if err != nil {
				return page, err
			}
			entries, read := store.Valid(a.Entries), len(ids)
			if a.More && len(entries) > 0 {
				read = max(slices.Index(ids, entries[len(entries)-1].ID()), 0) + 1
			}
			if err := write(ctx, entries); err != nil {
				return page, err
			}
			ids = ids[read:]
		}
		p.cursors[id] = page.Next
	}
	return page, nil
}

// HasLeader reports whether one of the registrars leads others.
func (p *Peers) HasLeader(ctx context.Context, ids []identity.UUID) bool {
	return slices.ContainsFunc(ids, func(id identity.UUID) bool {
		a, err := p.ask(ctx, id, question{})
		return err == nil && a.Leads
	})
}

// HasCaughtUp reports whether the next registrar may stop.
func (p *Peers) HasCaughtUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isWhole || !p.copied.IsZero() && time.Since(p.copied) >= awaitLeader
}
