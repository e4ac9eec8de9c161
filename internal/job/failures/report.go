// Package failures groups failed runs, their earlier attempts and failed calls by function, cause and machine. It says
// which machines and schedules need attention, and retries the runs of a group.
//
// A [Source] reads the history of a registrar, and a [Client] asks one from another process. Groups are not stored. The
// id of a group is a hash of what its failures share, so every registrar finds the same runs for it.
//
// message.go masks the numbers and paths in a message. shape.go finds the words that may be names, and merge.go joins
// the groups that differ only in names.
//
// Only the owner of the work and admins may read its error. For other readers it affects neither the text, nor the id,
// nor the size of a group.
package failures

import (
	"cmp"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// DefaultSpan is how far back a [Query] reaches by default.
const DefaultSpan = 24 * time.Hour

// A Filter narrows the failures. Each field must match exactly, unless it is empty.
type Filter struct {
	By       string `query:"by" maxLength:"255" doc:"Only the work of this owner. alice also selects alice/bob."`
	Pool     string `query:"pool" maxLength:"1024" doc:"Only the work of this pool, actor or kind of entity."`
	Function string `query:"function" maxLength:"1024" doc:"Only this function or endpoint."`
	Machine  string `query:"machine" maxLength:"1024" doc:"Only failures on the machine or node with this name."`
	Schedule string `query:"schedule" maxLength:"1024" doc:"Only the runs that this schedule started."`
	Group    string `query:"group" maxLength:"64" doc:"Only the group of failures with this id."`
}

// A Query selects failures for a reader. The entrance must set By if the reader may not see the work of all owners.
type Query struct {
	Filter
	Since  time.Time // The earliest end. If zero, it is [DefaultSpan] ago.
	Until  time.Time // Unless it is zero, only work that was requested before this time counts.
	Reader Reader
	Reach  actorname.Set // Only the work of these actors counts.
}

// A Reader says whose records a client may read. It may retry the same runs. The zero value reads none.
type Reader struct {
	All   bool
	Owner string
}

func (r Reader) reads(by string) bool {
	return r.All || r.Owner != "" && journal.IsOwnedBy(by, r.Owner)
}

func matches(want, got string) bool { return want == "" || want == got }

// selects applies the filters that also narrow the totals: all but those of the machine and the group.
func (f *Filter) selects(name Name, schedule string) bool {
	return name.IsOf(f.Pool) && matches(f.Function, name.Function) && matches(f.Schedule, schedule)
}

// A Name identifies a function.
type Name struct {
	Pool     string `json:"pool" doc:"The name of the pool or actor, or the kind of the entity."`
	Function string `json:"function"`
}

// NameOf returns the function that an endpoint of an actor stands for. All entities of a kind share their functions.
func NameOf(actor, endpoint string) Name {
	if actorname.IsEntity(actor) { // Its name is entity:KIND:KEY.
		actor = strings.Split(actorname.Shown(actor), ":")[1]
	}
	// The endpoint of a program has a suffix that users do not type.
	return Name{actor, strings.TrimSuffix(endpoint, spread.ProgramSuffix)}
}

// IsOf reports whether a filter for that pool, which may be empty, selects n. A kind may also be spelled entity:KIND, as in
// tandem top, or kind:KIND, as in /v1/pools.
func (n Name) IsOf(pool string) bool {
	if matches(pool, n.Pool) {
		return true
	}
	kind, key, ok := actorname.Parse(cmp.Or(actorname.HostedQueue(pool), pool) + ":")
	return ok && key == "" && kind == n.Pool
}

// Path returns POOL/FUNCTION.
func (n Name) Path() string { return strings.TrimSuffix(n.Pool+"/"+n.Function, "/") }

// A Report describes the failures that a [Query] selects.
type Report struct {
	Groups    []*Group         `json:"groups" doc:"Those with the most open failures first."`
	Functions []FunctionTotals `json:"functions" doc:"The functions of these groups on all machines."`
	Attention []Attention      `json:"attention"`
	Total     int              `json:"total" doc:"How many failures were found."`
	Others    int              `json:"others" doc:"How many of these are in no listed group."`
	Until     time.Time        `json:"until,omitzero" doc:"All of this work was requested before this time. A retry with it leaves newer runs alone."`
	Doubt     string           `json:"doubt,omitempty" doc:"Why the report may be incomplete."`
}

// A Group is the failures of one function on one machine that have the same cause.
type Group struct {
	ID string `json:"id"`
	Name
	Machine   string      `json:"machine" doc:"The name of the node. It is empty if none had the work."`
	State     string      `json:"state"`
	Error     string      `json:"error" doc:"The cause. Names, numbers and paths are masked if they differ. Only the owner and admins get more than an exit status."`
	Count     int         `json:"count" doc:"The sum of open, attempts and retried."`
	Open      int         `json:"open" doc:"Failed calls, and runs that no other run repeats."`
	Calls     int         `json:"calls" doc:"Failed calls. Only their callers can repeat them."`
	Attempts  int         `json:"attempts" doc:"Attempts after which the queue tried the run again."`
	Retried   int         `json:"retried" doc:"Runs that another run repeats."`
	Retryable int         `json:"retryable" doc:"Open runs that nobody has canceled, and that the client has the right to retry."`
	First     time.Time   `json:"first"`
	Last      time.Time   `json:"last"`
	Runs      []FailedRun `json:"runs" doc:"The newest examples."`
}

// A FailedRun is a run, an earlier attempt or a call in a [Group].
type FailedRun struct {
	journal.Run
	RetriedAs identity.UUID `json:"retried_as,omitzero" doc:"The run that repeats it."`

	isAttempt bool
	order     int // Its place among the failures of a grouping.
}

// FunctionTotals say how often a function failed on each machine.
type FunctionTotals struct {
	Name
	Machines []MachineTotals `json:"machines" doc:"Those with the most failures first."`
}

// MachineTotals count the ends of one function on one machine.
type MachineTotals struct {
	Machine string `json:"machine"`
	Failed  int    `json:"failed" doc:"Failed runs and attempts, also those that were retried."`
	Ended   int    `json:"ended" doc:"These and the successful runs."`
	Calls   int    `json:"calls" doc:"Failed calls. They are counted apart, because successful calls are not stored."`
}

// An Attention names a machine on which a function fails while it works elsewhere, or a schedule that keeps failing.
type Attention struct {
	Kind     string `json:"kind" enum:"machine,schedule"`
	Machine  string `json:"machine,omitempty"`
	Schedule string `json:"schedule,omitempty"`
	Owner    string `json:"owner,omitempty" doc:"That of the schedule."`
	Name
	Text string `json:"text" doc:"What is wrong."`
}
