package machines

import (
	"slices"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// This file says what every machine may ask registrars (M1). It gets the ids of its own work with that work, and cannot
// guess others.
//
// Each rule copies the fields that a machine may set, and refuses a question that differs from the copy. So a new field
// is refused until it is listed here. Unknown keys are harmless, because the handlers drop
// them, too.

// whyRefused is what a program hears that uses the key of its machine for more.
const whyRefused = runapi.RefusedToMachine + ", but only questions about work by its whole id; use a token from: tandem token login"

// A rule decides on the questions about one topic.
type rule struct {
	allows  func(question []byte) bool // If nil, it allows all.
	refusal func(why string) []byte    // Returns the encoded answer to the others.
}

// queueTopic stands for the requests to the queue, whose subjects are not below api.
const queueTopic = "queue"

// rules returns queueTopic, and the topics below api on which a machine may publish. The broker denies all others.
var rules = sync.OnceValue(func() map[string]rule {
	return map[string]rule{
		"find": {}, "list": {}, "directory": {}, "lease": {}, "holder": {}, // Where actors are.
		"dashboard": {}, "token": {}, "no-queue": {},

		// A program learns why it gets nothing, unless it asks about an owner for which it works; see owners.go.
		"owned":    {never, refuseSearch},
		"work":     {never, refuseWork},
		"batches":  {never, batches.Refusal},
		"failures": {failures.NamesOnlyIDs, failures.Refusal},
		"explain":  {never, journal.ExplainRefusal},

		"locate":  {func(id []byte) bool { return isWholeID(string(id)) }, refuseSearch},
		"history": {decoded(allowsHistory), journal.HistoryRefusal},
		"ids":     {decoded(allowsID), runs.IDRefusal},

		queueTopic: {allowsQueue, refuseQueue},
	}
})

func refuseSearch(why string) []byte { return queue.Marshal(journal.Located{Doubt: why}) }

func refuseWork(why string) []byte { return queue.Marshal(work.List{Doubt: why}) }

func refuseQueue(why string) []byte {
	return queue.Marshal(queue.Answer{Refusal: queue.NotAllowed, Why: why})
}

// Topics returns the kinds of requests that a worker machine may send to the registrars, each as the last part of its
// message subject. Each is also listed with the suffix that addresses all registrars instead of one.
func Topics() (all []string) {
	for topic := range rules() {
		if topic != queueTopic {
			all = append(all, topic, topic+hedge.ToAll)
		}
	}
	return all
}

func never([]byte) bool { return false }

// narrowed returns an allowed query in place of a history query that a machine may not make, or nil if there is none.
// It drops the question why runs wait, whose answer would reveal the ids of other runs. Nodes also ask for any one run,
// only to learn which nodes keep runs; that query gets a filter that matches no run.
func narrowed(topic string, data []byte) []byte {
	if topic != "history" {
		return nil
	}
	if q := decodeOrZero[journal.HistoryQuestion](data); q.Runs != nil && narrow(q.Runs) && allowsHistory(&q) {
		return queue.Marshal(q)
	}
	return nil
}

// narrow changes q as narrowed says, and reports whether a machine may then ask it.
func narrow(q *journal.RunQuery) bool {
	q.Waits = false
	if *q == (journal.RunQuery{Limit: 1}) {
		q.Batch = identity.New() // No run has this batch.
	}
	return allowsRuns(q)
}

// decoded returns a function that applies allows to an encoded question.
func decoded[Q any](allows func(*Q) bool) func([]byte) bool {
	return func(data []byte) bool {
		var q Q
		return queue.Unmarshal(data, &q) == nil && allows(&q)
	}
}

// allowsHistory reports whether a machine may ask q. It may ask for a record by its full id, and
// for runs of a fully named run, tree or batch. q is compared with a copy of the allowed fields, so any other field
// causes a refusal.
func allowsHistory(q *journal.HistoryQuestion) bool {
	allowed := journal.HistoryQuestion{Record: q.Record}
	if q.Runs != nil && allowsRuns(q.Runs) {
		allowed.Runs = q.Runs
	}
	return *q == allowed
}

// allowsRuns reports whether a machine may make the query q. It must name a run, a tree or a batch by its full id,
// which a machine cannot guess. q is compared with a copy of the allowed fields, so any other field causes a refusal.
// That includes asking why a run waits, because the answer has the ids of other runs.
func allowsRuns(q *journal.RunQuery) bool {
	allowed := journal.RunQuery{
		ID: q.ID, Tree: q.Tree, Batch: q.Batch,
		By: q.By, Active: q.Active, States: q.States, Label: q.Label, Since: q.Since, Until: q.Until,
		Before: q.Before, Limit: q.Limit, Private: q.Private,
	}
	// Calls adds failed calls to the result. A machine may see one only by that call's own id.
	if isWholeID(q.ID) {
		allowed.Calls = q.Calls
	}
	namesWork := isWholeID(q.ID) || q.Tree != identity.UUID{} || q.Batch != identity.UUID{}
	return namesWork && *q == allowed
}

// allowsID allows the question whether a whole id is that of a run or of a batch.
func allowsID(q *runs.IDQuestion) bool {
	allowed := runs.IDQuestion{ID: q.ID, RunOwner: q.RunOwner, BatchOwner: q.BatchOwner, Owns: q.Owns}
	return isWholeID(q.ID) && *q == allowed
}

func isWholeID(id string) bool { return journal.IsID(id) && len(strings.ReplaceAll(id, "-", "")) == 32 }

// allowsQueue reports whether a machine may make the request in a message to the queue. A message that cannot be
// decoded is refused.
func allowsQueue(message []byte) bool { return allowsRequest(requestIn(message)) }

// requestIn returns the request in a message to the queue, or nil if the dispatcher would not carry out any.
func requestIn(message []byte) queue.Request {
	r, _, err := queue.DecodeRequest(message)
	if err != nil {
		return nil
	}
	return r
}

// allowsRequest allows what a node needs to do runs, and what its jobs need to start and cancel others. A new kind of
// request is refused until it is listed here.
func allowsRequest(r queue.Request) bool {
	switch r := r.(type) {
	case queue.Ping, queue.Declare, queue.DeclareActors, *queue.Exchange, queue.Fetch, *queue.Gone, *queue.Piece: // Doing runs.
		return true
	case *queue.Add, *queue.Part, *queue.Share: // Starting runs.
		return true
	case *queue.Adds:
		return !slices.ContainsFunc(r.All, func(data queue.EncodedAdd) bool {
			add := new(queue.Add)
			return queue.Unmarshal(data, add) == nil && !allowsRequest(add) // The dispatcher refuses one that it cannot read.
		})
	case *queue.Await, *queue.Watch, *queue.Tree, queue.Forecast, queue.FetchPiece, *queue.NameQuestion: // Work that is named by its whole id.
		return true
	// The cancel must name a run or a batch. Otherwise it would select all work of an owner.
	case queue.CancelRuns:
		return r.Cancel.Run != identity.UUID{} || r.Cancel.Batch != identity.UUID{}
	}
	return false
}
