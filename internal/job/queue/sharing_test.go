package queue_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A slowQueue is a bus whose dispatcher takes a millisecond for each request. It refuses starts with the label "bad",
// and loses a lone one with the label "lost".
type slowQueue struct {
	journal.Bus
	maxPayload int

	mu     sync.Mutex
	counts []int // Of the starts in each message that it has understood.
}

func (q *slowQueue) MaxPayload() int { return q.maxPayload }

func (q *slowQueue) Request(ctx context.Context, _ string, data []byte) ([]byte, error) {
	time.Sleep(time.Millisecond)
	r, _, err := queue.DecodeRequest(data)
	if err != nil || ctx.Err() != nil {
		return nil, errors.New("no answer")
	}
	if len(data) > q.maxPayload {
		return nil, &fault.TooLarge{Size: len(data), Limit: q.maxPayload}
	}
	if add, ok := r.(*queue.Add); ok && add.Record.Run.Label == "lost" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	a := queue.Answer{}
	if add, ok := r.(*queue.Add); ok {
		a.Run, q.counts = new(add.Queued()), append(q.counts, 1)
	}
	if adds, ok := r.(*queue.Adds); ok {
		q.counts = append(q.counts, len(adds.All))
		for _, data := range adds.All {
			var add queue.Add
			if queue.Unmarshal(data, &add) != nil || add.Record.Run.Label == "bad" {
				a.Added = append(a.Added, queue.Added{Refusal: queue.Invalid})
			} else {
				a.Added = append(a.Added, queue.Added{ID: add.Record.Run.ID})
			}
		}
	}
	return queue.Marshal(a), nil
}

// startOn begins a start, and returns when it waits.
func startOn(ctx context.Context, c *queue.Client, label string) (result func() error) {
	add := &queue.Add{Record: journal.RunRecord{Run: journal.Run{ID: identity.New(), Label: label}}}
	add.Waiting.Request = make([]byte, 200)
	done := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		a, err := c.Ask(ctx, add)
		if err == nil && (a.Run == nil || a.Run.ID != add.Record.Run.ID) {
			err = errors.New("the answer lacks the run")
		}
		done <- err
	})
	synctest.Wait()
	return func() error { return <-done }
}

// maxAlone is how many starts go before others gather.
const maxAlone = 16

// crowd begins so many starts that the next ones gather. The result has the errors of all.
func crowd(ctx context.Context, c *queue.Client, label string) (result func() error) {
	var results []func() error
	for range maxAlone {
		results = append(results, startOn(ctx, c, label))
	}
	return func() (err error) {
		for _, result := range results {
			err = errors.Join(err, result())
		}
		return err
	}
}

func clientOf(t *testing.T, q *slowQueue) *queue.Client {
	c := &queue.Client{Bus: q}
	if err := c.Find(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestStarts_shareMessagesAsFarAsTheyMay(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		maxPayload  int
		least, most int // Starts in the largest message.
	}{
		"a usual bus": {1 << 20, queue.MaxAdds, queue.MaxAdds},
		"a small bus": {32 << 10, 2, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &slowQueue{maxPayload: tt.maxPayload}
			c := clientOf(t, q)
			var results []func() error
			for range 300 {
				results = append(results, startOn(t.Context(), c, ""))
			}
			for _, result := range results {
				if err := result(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			sum := 0
			for _, n := range q.counts {
				sum += n
			}
			if largest := slices.Max(q.counts); sum != 300 || largest < tt.least || largest > tt.most {
				t.Errorf("%s: the messages have %v starts", name, q.counts)
			}
		})
	}
}

func TestStarts_thatShareAMessageFailAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := &slowQueue{maxPayload: 1 << 20}
		c := clientOf(t, q)
		ctx, cancel := context.WithCancel(t.Context())
		lone, canceled := crowd(t.Context(), c, ""), startOn(ctx, c, "")
		bad, good := startOn(t.Context(), c, "bad"), startOn(t.Context(), c, "")
		cancel()
		if err := canceled(); !errors.Is(err, queue.ErrUnanswered) {
			t.Errorf("the canceled start gets %v", err)
		}
		if err := bad(); !queue.IsRefused(err, queue.Invalid) {
			t.Errorf("the bad start gets %v", err)
		}
		if err := errors.Join(lone(), good()); err != nil || !slices.Equal(q.counts, append(slices.Repeat([]int{1}, maxAlone), 3)) {
			t.Errorf("the others get %v, in messages with %v starts", err, q.counts)
		}
	})
}

func TestStarts_doNotWaitForALostRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clientOf(t, &slowQueue{maxPayload: 1 << 20})
		ctx, stop := context.WithTimeout(t.Context(), queue.AnswerTimeout/2)
		defer stop()
		first, leave := context.WithCancel(ctx)
		lost := crowd(ctx, c, "lost")
		opener := startOn(first, c, "")
		next := startOn(ctx, c, "")
		leave()
		if err := next(); err != nil {
			t.Errorf("the start behind the lost one gets %v", err)
		}
		for i := range 100 { // They would run out of time if each waited.
			if err := startOn(ctx, c, "")(); err != nil {
				t.Errorf("start %d of a loop gets %v", i, err)
				break
			}
		}
		if lost() == nil || opener() == nil {
			t.Error("a start without an answer has succeeded")
		}
	})
}
