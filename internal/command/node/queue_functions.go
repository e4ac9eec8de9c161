package node

import (
	"iter"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// A functionQueueList is a queueList that is printed by function.
type functionQueueList queueList

// A functionQueue is one row of it.
type functionQueue struct {
	Actor string `json:"actor"`
	queue.FunctionQueue
}

func (l functionQueueList) all() (all []functionQueue) {
	for _, q := range l.Queues {
		for _, f := range q.Functions {
			all = append(all, functionQueue{q.Actor, f})
		}
	}
	return all
}

// Table has a row for each function.
func (l functionQueueList) Table() cli.Table {
	t := cli.Table{Header: []string{"ACTOR", "FUNCTION", "WAITING", "READY", "LATER", "HELD", "RUNNING", "OLDEST", "OLDEST-READY", "SINCE"}, Wide: 1}
	now := time.Now()
	for _, f := range l.all() {
		t.Rows = append(t.Rows, []string{
			squeeze(f.Actor), squeeze(f.Function), strconv.Itoa(f.Waiting), strconv.Itoa(f.Ready), strconv.Itoa(f.Later), strconv.Itoa(f.Held),
			strconv.Itoa(f.Running), cli.Ago(now, f.Oldest), cli.Ago(now, f.OldestReady), cli.Moment(f.Oldest),
		})
	}
	return t
}

// Names returns ACTOR/FUNCTION for each function.
func (l functionQueueList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, f := range l.all() {
			if !yield(f.Actor + "/" + f.Function) {
				return
			}
		}
	}
}

// Items returns the functions.
func (l functionQueueList) Items() iter.Seq[any] {
	return func(yield func(any) bool) {
		for _, f := range l.all() {
			if !yield(f) {
				return
			}
		}
	}
}
