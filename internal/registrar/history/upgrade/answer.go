package upgrade

import (
	"cmp"
	"context"
	"crypto/subtle"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// syncTimeout is below the time for which a registrar of release 0.4 waits for an answer.
const syncTimeout = 800 * time.Millisecond

// Serve answers the registrars of release 0.4, so that their lists stay right, and a rollback keeps the history. This one
// never says that it leads. So if they get a majority again, they put the waiting runs on hold.
func (p *Peers) Serve() (stop func(), err error) {
	return p.cfg.Bus.Subscribe(p.cfg.Prefix+"history."+p.cfg.Self.String(), "", func(_, reply string, data []byte) {
		var q question
		if reply == "" || store.Unmarshal(data, &q) != nil {
			return
		}
		if !q.HasQueue { // It would store runs without their requests.
			q = question{}
		}
		_ = p.cfg.Bus.Publish(reply, "", p.answer(q).encode(p.cfg.Bus.MaxPayload())) // If it is lost, the registrar asks again.
	})
}

// answer answers q as a registrar of release 0.4 would. If the file may not be current, the answer has a doubt.
func (p *Peers) answer(q question) answer {
	file, status := p.cfg.File, p.cfg.File.Status()
	a := answer{HasQueue: true, HasLog: true, Reach: max(status.Reach, 1), Trimmed: status.IsTrimmed}
	ctx, stop := context.WithTimeout(context.Background(), syncTimeout)
	defer stop()
	var err error
	if q.Runs != nil || q.Has != nil || q.Changes != nil {
		err = p.cfg.Sync(ctx)
	}
	switch {
	case q.Changes != nil:
		err = cmp.Or(p.addChanges(&a, *q.Changes), err)
	case q.Runs != nil:
		a.Entries, a.More = p.runs(*q.Runs)
	case q.Whole != "":
		runs, _ := p.runs(journal.RunQuery{ID: q.Whole, Limit: 2})
		for _, e := range runs {
			q.Get = append(q.Get, e.ID())
		}
	}
	if len(q.Get) > 0 {
		var read int
		a.Entries, _, read = file.Copies(q.Get, 1<<20)
		a.More = read < len(q.Get)
	}
	for _, c := range q.Has[:min(len(q.Has), journal.MaxPage)] {
		if e := file.Head(c.ID); e != nil && e.Record != nil && e.Version() > c.Version {
			a.Later = append(a.Later, e.WithoutRequest())
		}
	}
	if err != nil {
		a.Doubt = err.Error()
	}
	return a
}

// addChanges adds to a the next page of changes after from, and the cursor that follows. A cursor of another file or start
// begins anew.
func (p *Peers) addChanges(a *answer, from cursor) (err error) {
	file := p.cfg.File.File()
	subtle.XORBytes(a.Next.File[:], file[:], p.cfg.Self[:]) // No cursor outlasts a restart, in which the file may go back in time.
	if from.File != a.Next.File {
		from.Change = 0
	}
	limit := min(maxChanges, p.cfg.Bus.MaxPayload()/64) // An encoded change has well below 64 bytes.
	a.Changes, a.Next.Change, err = p.cfg.File.Changes(from.Change, limit)
	a.More = len(a.Changes) == limit
	// Release 0.4 would keep failed calls forever, as it does all notes.
	a.Changes = slices.DeleteFunc(a.Changes, func(c store.Change) bool { return p.cfg.File.Head(c.ID).IsCall() })
	return err
}

// runs returns the runs that q may select. The registrar that asks knows which of them are unknown.
func (p *Peers) runs(q journal.RunQuery) (found []*store.Entry, more bool) {
	q.Limit = min(max(q.Limit, 0), journal.MaxPage)
	found, more = p.cfg.File.Runs(q, func(e *store.Entry) bool {
		unknown := e.Record.Run
		unknown.State = journal.RunUnknown
		return q.Selects(&e.Record.Run) || e.IsOpen() && !e.IsWaiting() && q.Selects(&unknown)
	})
	for i, e := range found {
		found[i] = e.WithoutRequest()
	}
	return found, more
}

// encode encodes a, with as many of its first entries as fit into size bytes.
func (a answer) encode(size int) []byte {
	data := store.Marshal(a)
	for ; len(data) > size && len(a.Entries) > 1; data = store.Marshal(a) {
		a.Entries, a.More = a.Entries[:len(a.Entries)/2], true
	}
	if len(data) <= size || len(a.Entries) == 0 || a.Entries[0].Record == nil {
		return data
	}
	e := *a.Entries[0] // The broker has taken larger messages before.
	e.Record = new(*e.Record)
	e.Record.Fit(size)
	a.Entries = []*store.Entry{&e}
	return store.Marshal(a)
}
