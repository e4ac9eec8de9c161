package failures

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A question asks a registrar for a report, for the runs to retry, or for the retries of runs.
type question struct {
	// ID is the same in all copies of a question, which a node sends while it waits. They share one answer.
	ID    identity.UUID `cbor:"1,keyasint"`
	Query Query         `cbor:"2,keyasint"`
	// OpenBefore asks for the page of runs at this cursor. The zero id stands for the first page.
	OpenBefore *identity.UUID `cbor:"3,keyasint"`
	// RetryIDs asks for the retries of runs, by [queue.RetryID].
	RetryIDs []identity.UUID `cbor:"4,keyasint,omitempty"`
	// SkipsDrained leaves the runs that a drain has ended out of the page, so that no canceled run has to be read.
	SkipsDrained bool `cbor:"5,keyasint,omitempty"`
}

type answer struct {
	Refusal string        `cbor:"1,keyasint,omitempty"`
	Report  Report        `cbor:"2,keyasint"`
	Open    []journal.Run `cbor:"3,keyasint,omitempty"`
	Retried int           `cbor:"4,keyasint,omitempty"` // How many runs of the page were left out of Open.
	Next    identity.UUID `cbor:"5,keyasint,omitzero"`

	RetriedAs []identity.UUID `cbor:"6,keyasint,omitempty"` // The new run or zero, for each of RetryIDs.

	Unwanted int `cbor:"7,keyasint,omitempty"` // How many runs were read for the page that somebody has canceled.
}

// maxQuestions is how many questions a registrar works on at a time. Further ones wait in its connection.
const maxQuestions = 16

var topic = runs.Topic{Name: "failures", Slow: 3 * time.Second, Timeout: time.Minute}

// Serve answers the questions of nodes until stop is called.
func (s *Source) Serve(bus journal.Bus, realm string) (stop func(), err error) {
	return topic.Serve(bus, realm, maxQuestions, s.answer)
}

// answer returns the encoded answer to a question, or nil to leave it to another registrar.
func (s *Source) answer(ctx context.Context, data []byte) []byte {
	var q question
	if queue.Unmarshal(data, &q) != nil {
		return nil
	}
	if len(q.RetryIDs) > 0 {
		return queue.Marshal(s.retriedAs(q.RetryIDs))
	}
	// Decoding may add nanoseconds, which would select the runs of another millisecond.
	q.Query.Until = q.Query.Until.Round(time.Microsecond)
	if q.OpenBefore != nil {
		return queue.Marshal(s.openRuns(q.Query, *q.OpenBefore, q.SkipsDrained))
	}
	report, err := s.Report(ctx, q.Query)
	if err != nil {
		return nil
	}
	return queue.Marshal(answer{Report: report})
}

// Refusal returns the encoded answer to a question that the sender may not ask.
func Refusal(why string) []byte { return queue.Marshal(answer{Refusal: why}) }

// OwnerAsked returns the owner to whose failures an encoded question is limited, or "".
func OwnerAsked(data []byte) string {
	var q question
	if queue.Unmarshal(data, &q) != nil || len(q.RetryIDs) > 0 {
		return ""
	}
	return q.Query.By
}

// NamesOnlyIDs reports whether an encoded question is about runs that it names by their whole ids.
func NamesOnlyIDs(data []byte) bool {
	var q question
	return queue.Unmarshal(data, &q) == nil && len(q.RetryIDs) > 0
}

// A Client asks the registrars through a node. It checks no rights.
type Client struct{ Node *cluster.Node }

// Report groups the failures that q selects.
func (c Client) Report(ctx context.Context, q Query) (Report, error) {
	a, err := c.ask(ctx, question{Query: q})
	// Times are decoded in the local zone, and from floating point numbers.
	r := &a.Report
	r.Until = r.Until.UTC().Round(time.Millisecond)
	for _, g := range r.Groups {
		g.First, g.Last = g.First.UTC(), g.Last.UTC()
		for i := range g.Runs {
			g.Runs[i].InUTC()
		}
	}
	return *r, err
}

func (c Client) ask(ctx context.Context, q question) (a answer, err error) {
	q.ID, q.Query.Reach = identity.New(), grant.ReachOf(ctx)
	if err := topic.Ask(ctx, queue.ClientOf(c.Node.Internal(door.Key{}).Journal()), q, &a); errors.Is(err, cluster.ErrUnreachable) {
		return answer{}, fmt.Errorf("%w; the servers are down", err)
	} else if err != nil {
		return answer{}, err
	}
	if a.Refusal != "" || slices.Contains(a.Report.Groups, nil) {
		return answer{}, fmt.Errorf("%w: read the failures: %s", cluster.ErrUnreachable, cmp.Or(a.Refusal, "a registrar sent an empty group"))
	}
	return a, nil
}
