package machines

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/hedge"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// This file says what a machine may ask registrars (M1). It gets the ids of its own work with that work, and cannot guess
// others.

// whyRefused is what a program hears that uses the key of its machine for more.
const whyRefused = "the key of a machine does not allow this, but only questions about work by its whole id; use a token from: tandem token login"

// A rule decides on the questions about one topic.
type rule struct {
	allows  func(question []byte) bool // If nil, it allows all.
	refusal any                        // The answer to the others.
}

// rules has the topics below api on which a machine may publish. The broker denies all others. A refusal that is a map
// stands for an unexported answer of package journal, runs or batches: its keys are the CBOR keys that express a doubt.
var rules = map[string]rule{
	"find": {}, "list": {}, "diff": {}, "lease": {}, "holder": {}, // Where actors are.
	"dashboard": {}, "token": {},

	// These are here so that a program learns why it gets nothing.
	"owned":       {never, journal.Located{Doubt: whyRefused}},
	"work":        {never, work.List{Doubt: whyRefused}},
	"batches":     {never, map[int]any{3: whyRefused}},
	"explain":     {never, map[int]any{2: whyRefused, 5: true}},
	"explain-for": {never, map[int]any{2: whyRefused, 5: true}},

	"locate":  {func(id []byte) bool { return isWholeID(string(id)) }, journal.Located{Doubt: whyRefused}},
	"runs":    {decoded(allowsRuns), journal.RunList{Doubt: whyRefused}},
	"history": {decoded(allowsHistory), map[int]any{1: journal.RunList{Doubt: whyRefused}}},
	"ids":     {decoded(func(q *idQuestion) bool { return isWholeID(q.ID) }), map[int]any{3: 1, 4: whyRefused}}, // A doubt.
	"queue":   {decoded(allowsQueue), queue.Answer{Refusal: queue.NotAllowed, Why: whyRefused, Level: queue.Level}},
}

// Topics returns the last tokens of the subjects below api on which a machine may publish.
func Topics() (all []string) {
	for topic := range rules {
		all = append(all, topic, topic+hedge.ToAll)
	}
	return all
}

func never([]byte) bool { return false }

// narrowed returns a question that a machine may ask in place of one about topic that it may not, or nil. Nodes ask for
// one run to learn which nodes keep runs. They get that list without the run. Nor do they learn why a run waits, which
// would give them the ids of other runs.
func narrowed(topic string, data []byte) []byte {
	var q historyQuestion
	if topic != "history" || queue.Unmarshal(data, &q) != nil || q.Runs == nil {
		return nil
	}
	q.Runs.Waits = false
	if *q.Runs == (journal.RunQuery{Limit: 1}) {
		q.Runs.Batch = identity.New() // No run has this batch.
	}
	if !allowsRuns(q.Runs) {
		return nil
	}
	return queue.Marshal(q)
}

// decoded returns a function that applies allows to an encoded question.
func decoded[Q any](allows func(*Q) bool) func([]byte) bool {
	return func(data []byte) bool {
		var q Q
		return queue.Unmarshal(data, &q) == nil && allows(&q)
	}
}

// These are the parts of the questions of packages journal and runs that select runs.
type (
	historyQuestion struct {
		Runs *journal.RunQuery `cbor:"1,keyasint"`
	}
	idQuestion struct {
		ID string `cbor:"1,keyasint"`
	}
)

// allowsHistory also allows the questions for a record and for a key, which have a whole id or a hash.
func allowsHistory(q *historyQuestion) bool { return q.Runs == nil || allowsRuns(q.Runs) }

// allowsRuns allows a query that names a run, a tree or a batch by its whole id. A failed call must be named by its own
// id. No query may ask why a run waits, because the answer has the ids of other runs.
func allowsRuns(q *journal.RunQuery) bool {
	return !q.Waits && (isWholeID(q.ID) || !q.Calls && (q.Tree != identity.UUID{} || q.Batch != identity.UUID{}))
}

func isWholeID(id string) bool { return journal.IsID(id) && len(strings.ReplaceAll(id, "-", "")) == 32 }

// allowsQueue allows what a node needs to do runs, and what its jobs need to start and cancel others.
func allowsQueue(r *queue.Request) bool {
	isManaging := r.Batch != nil || r.Release != nil || r.Status || r.Size != nil || r.Loss != nil || r.Schedule != nil
	return !isManaging && r.Waiters == nil && (r.Cancel == nil || r.Cancel.Run != identity.UUID{} || r.Cancel.Batch != identity.UUID{})
}
