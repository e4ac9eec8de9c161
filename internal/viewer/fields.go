package viewer

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// shown lists the fields of records, and of their parts, that clients may see of another owner's work.
// docs/security.md states the same rule for users.
var shown = map[reflect.Type]struct{ status, reasons string }{
	reflect.TypeFor[journal.Run](): {
		status: `ID Call Actor Endpoint By Node State Exit Canceller Drained LostByTime Kept Attached Progress Waits
			Since Begun Ended SettlesAt NotBefore Expires Attempt Retries Attempts
			Label Group Unique Priority Batch Repeats Parent After Schedule Tick Format ResultIsBytes`,
		reasons: "Reason",
	},
	reflect.TypeFor[listing.ActiveJob](): {
		status:  "ID Kind State Actor Endpoint Node By Since Label Batch Priority Group Attempt Retries NotBefore Parent After Progress Waits",
		reasons: "Reason",
	},
	reflect.TypeFor[journal.Attempt]():  {status: "Number Node Begun Ended State Exit Drained", reasons: "Reason"},
	reflect.TypeFor[journal.Progress](): {status: "Done Total"},
	reflect.TypeFor[journal.Wait]():     {status: "Cause Text Pool Run Batch Until"}, // The dispatcher makes Text from names.

	reflect.TypeFor[batches.Batch](): {
		status: "Selection Label By Actor State Run Over Total Done Counts Repeated Size Missing Adding Since Ended Doubt Paused AtOnce Held",
	},
	reflect.TypeFor[batches.Selection](): {status: "ID OnlyLabel OnlyBy"},
	reflect.TypeFor[batches.RunCounts](): {status: "Queued Running OK Error Canceled Deadline Lost Unknown"},

	reflect.TypeFor[queue.ScheduleState](): { // Reason is the dispatcher's own text.
		status: "ScheduleKey Timing Actor Endpoint Declared Paused Next LastRun LastAt LastState Failures Skipped Reason Options",
	},
	reflect.TypeFor[runopt.ScheduleOptions](): {status: "Timeout Retries RetryOn RetryDelay RequeueOnDrain AtLeastOnce AtMostOnce DeployWait LostAfter Priority Label Unique Expires"},

	reflect.TypeFor[queue.ScheduleKey](): {status: "Owner Name"},
	reflect.TypeFor[queue.Timing]():      {status: "Cron Timezone Overlap"},

	reflect.TypeFor[journal.Event](): {
		status:  "Seq Time Kind Node Actor Endpoint Context Opener Peer Canceller Wave Hop Origin Outcome TookMS Count Trace",
		reasons: "Reason Cause OriginReason",
	},

	reflect.TypeFor[journal.Explanation](): {
		status: `ID Of Job Actor Endpoint Opener Outcome Time Waits Canceller Origin Wave Trace TraceURL
			Path Contexts Actors Others Cancels MoreCancels`,
		reasons: "Reason Cause",
	},
	reflect.TypeFor[journal.Step](): {
		status: `Depth Actor By Context Endpoint Opener Tasks For ByRun Told AfterMS Answer AnswerMS Absorbed Outcome EndedMS
			GivenUpMS Ignored Process`,
	},
	reflect.TypeFor[journal.Rung]():   {status: "What MS Left"},
	reflect.TypeFor[journal.Cancel](): {status: "Canceller Time Runs Run", reasons: "Reason"},

	reflect.TypeFor[lease.EndedTerm](): {status: "Holder Fence At"}, // Why may be the error of the actor.
}

// levelOf returns the level of a field of the struct t. A struct that is not listed only carries records, like a page
// of a list, or is a plain value, like an id.
func levelOf(t reflect.Type, name string) level {
	lists, isListed := shown[t]
	if !isListed || slices.Contains(strings.Fields(lists.status), name) {
		return status
	}
	if slices.Contains(strings.Fields(lists.reasons), name) {
		return reasons
	}
	return content
}

// An Excerpt holds parts of records, such as attempts or cancels, which do not name their owner themselves.
type Excerpt interface {
	// OwnerOfParts returns the owner of all those records, or "" if they may have several.
	OwnerOfParts() string
}

// ownerOf returns the name under which the work of a record was started. ok is false for a part of a record, which
// belongs to the owner of the whole.
func ownerOf(record any) (name string, ok bool) {
	switch r := record.(type) {
	case *journal.Run:
		return r.By, true
	case *listing.ActiveJob:
		return r.By, true
	case *batches.Batch:
		return cmp.Or(r.By, r.OnlyBy), true
	case *queue.ScheduleState:
		return r.Owner, true
	case *journal.Explanation:
		if r.Of == "cancel" && !r.Opener.IsZero() { // Its reasons are from that work; see [Viewer.KeepOwnReasons].
			return r.Opener.Name, true
		}
		return SubjectOf(r).Name, true
	case *journal.Event:
		return cancels.StarterOf(r).Name, true
	case Excerpt:
		return r.OwnerOfParts(), true
	}
	return "", false
}
