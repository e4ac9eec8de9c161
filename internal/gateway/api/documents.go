package api

import (
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
)

// Title is that of the OpenAPI document, in all releases.
const Title = "Tandem gateway"

// CodeScheduleNotFound is the code of the problem that an owner has no schedule with that name.
const CodeScheduleNotFound = "schedule-not-found"

// ActorNames lists the names of the actors that are up.
type ActorNames struct {
	API   string   `json:"api" enum:"v1"`
	Names []string `json:"names" doc:"Sorted, and each name once."`
}

// Explained says who stopped something, when and why, and what else it stopped.
type Explained struct {
	API string `json:"api" enum:"v1"`
	journal.Explanation
	lookup.Details
	Detailed bool `json:"detailed,omitempty" doc:"Whether attempts, schedule, call, error and descendant_cancels were looked up. Absent if the history could not tell in time."`
}

// Queues describes the queued runs of the cluster.
type Queues struct {
	API string `json:"api" enum:"v1"`
	queue.Status
}

// Released says how many runs are no longer on hold.
type Released struct {
	API      string `json:"api" enum:"v1"`
	Released int    `json:"released"`
}

// Schedules lists schedules.
type Schedules struct {
	API       string                `json:"api" enum:"v1"`
	Schedules []queue.ScheduleState `json:"schedules"`
	Next      string                `json:"next,omitempty" doc:"If limit has left some out, the value of after for the next page."`
}

// Sent says how many messages were sent.
type Sent struct {
	API   string `json:"api" enum:"v1"`
	Sent  int    `json:"sent"`
	Bytes int64  `json:"bytes,omitempty" doc:"How many bytes they had, if they were bytes."`
}

// A SizedBatch confirms the size of a batch.
type SizedBatch struct {
	API  string `json:"api" enum:"v1"`
	Size int    `json:"size"`
}
