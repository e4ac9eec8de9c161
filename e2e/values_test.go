//go:build unix

package e2e_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// tripsAtOnce is how many values are on their way at a time.
const tripsAtOnce = 32

// orderTimeout bounds each order to a sender. It says nothing about speed.
const orderTimeout = 2 * time.Minute

func TestValues_arriveEqualOrAreRefusedInEveryLanguageAndWay(t *testing.T) {
	t.Parallel()
	rows := readValueRows(t)
	today := prepareValues(t, rows, "today", "..", bin)
	c := newValuesCluster(t, today)
	s := c.startSenders(today)
	c.startActors(today)
	trips := tripsOf(rows)
	faults := valueFaults{}
	for trip, got := range travelAll(trips, s.travel) {
		faults.add(trip, s.judge(trip, got))
	}
	faults.report(t)
	t.Logf("%d values have made %d trips", len(rows), len(trips))
}

func tripsOf(rows []*valueRow) (all []trip) {
	for _, row := range rows {
		all = append(all, row.trips()...)
	}
	return all
}

// A valueOrder tells a sender what to do. Each actor has three endpoints for each row: take describes its argument, give
// returns the row's value, and step describes the result of the run before it. A sender describes what give returns.
// So the program that has got a value says what it is, in the types of its own language.
type valueOrder struct {
	Verb     string `json:"verb"` // call, queue, schedule, tick, wait or describe.
	Sender   string `json:"sender"`
	Actor    string `json:"actor"`
	Endpoint string `json:"endpoint"`
	Row      string `json:"row"`
	Name     string `json:"name"`   // Of the schedule.
	ID       string `json:"id"`     // Of the run to wait for.
	After    string `json:"after"`  // The id of the run before a step.
	Source   string `json:"source"` // Of the value to describe.
}

// An arrival is a sender's answer: the description of a value, the id of a run, or an error.
type arrival struct {
	text    string
	isError bool
}

// senders are the programs that take orders.
type senders struct {
	*valuesCluster
	programs map[string]*program // By language.
	addrs    map[string]string
}

var orderClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: tripsAtOnce, IdleConnTimeout: time.Second}}

func (s *senders) ask(verb string, o valueOrder) arrival {
	o.Verb = verb
	got, err := s.post(o)
	if err != nil {
		s.Errorf("%+v: %v", o, err)
		return arrival{"no answer", true}
	}
	return got
}

func (s *senders) post(o valueOrder) (arrival, error) {
	ctx, cancel := context.WithTimeout(s.Context(), orderTimeout)
	defer cancel()
	body, err := json.Marshal(o)
	if err != nil {
		return arrival{}, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.addrs[languageOf(o.Sender)], bytes.NewReader(body))
	if err != nil {
		return arrival{}, err
	}
	answer, err := orderClient.Do(request)
	if err != nil {
		return arrival{}, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return arrival{string(text), answer.StatusCode != http.StatusOK}, err
}

func (t trip) order() valueOrder {
	o := valueOrder{Sender: t.sender, Actor: t.actor, Endpoint: "give", Row: t.row.id}
	if t.part == "argument" {
		o.Endpoint = "take"
	}
	return o
}

func (s *senders) travel(t trip) arrival { return s.finish(t, s.store(t)) }

// store leaves the run or the schedule of a trip with the server, and returns its id or name. A call stores nothing.
func (s *senders) store(t trip) arrival {
	o := t.order()
	switch t.way {
	case "call":
		return arrival{}
	case "schedule":
		o.Name = rand.Text()
		if got := s.ask("schedule", o); got.isError {
			return got
		}
		return arrival{text: o.Name}
	default:
		return s.ask("queue", o)
	}
}

// finish makes the rest of a trip, after store.
func (s *senders) finish(t trip, stored arrival) arrival {
	o, run := t.order(), stored
	switch {
	case stored.isError:
	case t.way == "call":
		return s.ask("call", o)
	case t.way == "schedule":
		o.Name = stored.text
		run = s.ask("tick", o)
	case t.way == "step":
		o.Actor, o.Endpoint = t.reader, "step"
		o.After = stored.text
		run = s.ask("queue", o)
	}
	if run.isError {
		return run
	}
	o.ID = run.text
	got := s.ask("wait", o)
	if t.way == "step" && got.isError { // If the first run has failed, its error has the advice.
		o = t.order()
		o.ID = stored.text
		if first := s.ask("wait", o); first.isError && strings.Contains(got.text, "cancel") {
			return first
		}
	}
	return got
}

func travelAll(trips []trip, travel func(trip) arrival) map[trip]arrival {
	arrivals := make([]arrival, len(trips))
	var wg sync.WaitGroup
	for first := range tripsAtOnce {
		wg.Go(func() {
			for i := first; i < len(trips); i += tripsAtOnce {
				arrivals[i] = travel(trips[i])
			}
		})
	}
	wg.Wait()
	all := map[trip]arrival{}
	for i, trip := range trips {
		all[trip] = arrivals[i]
	}
	return all
}

// judge returns how an arrival differs from the table, or "".
func (s *senders) judge(t trip, got arrival) string {
	source, refusal := t.wanted()
	if refusal != nil {
		if got.isError && refusal.MatchString(got.text) {
			return ""
		}
		return fmt.Sprintf("got %s, want an error like %s", got, refusal)
	}
	o := valueOrder{Sender: languageOf(t.to()) + "-client", Row: t.row.id, Source: source}
	want, ok := s.described.Load(o)
	if !ok {
		want = s.ask("describe", o)
		s.described.Store(o, want)
	}
	if got.isError || got != want {
		return fmt.Sprintf("got %s, want %s", got, want)
	}
	return ""
}

func (a arrival) String() string {
	if a.isError {
		return fmt.Sprintf("the error %q", idOfRun.ReplaceAllString(a.text, "ID"))
	}
	return a.text
}

// valueFaults has the trips for each fault, because one fault shows on many trips.
type valueFaults map[string][]string

func (f valueFaults) add(t trip, fault string) {
	if fault != "" {
		key := t.row.name + ": " + fault
		f[key] = append(f[key], t.String())
	}
}

func (f valueFaults) report(t *testing.T) {
	t.Helper()
	for _, fault := range slices.Sorted(maps.Keys(f)) {
		t.Errorf("%s\n\t%s", fault, strings.Join(slices.Sorted(slices.Values(f[fault])), "\n\t"))
	}
}
