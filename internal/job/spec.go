package job

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Spec says what a job does. Queued runs store it, so the names of its fields must stay.
type Spec struct {
	Endpoint string
	Arg      []byte `cbor:",omitempty"` // JSON.
	// Format is that of the argument and the answers; see package tagged. It travels with the call.
	Format string `cbor:"-"`
	// If not nil, the endpoint's program runs as an [Exec], without Arg.
	Program *ExecArgs `cbor:",omitempty"`
	NoInput bool      `cbor:",omitempty"` // The work finds its input ended.
	// Avoid has the actors, as name@node, that must not get the job. Managers do not get it.
	Avoid []string `cbor:"-"`

	// Only the manager of a run, and the queue of the registrars, act on the following fields.

	runopt.Options
	Unattended time.Duration // If not zero, the job is a run, which is canceled after this long without a reader.
	// IsCall says that the client waits for the queued run, and cancels it when it stops waiting.
	IsCall bool          `cbor:",omitempty"`
	Kill   bool          `cbor:",omitempty"` // The timeout is a [cluster.Kill].
	Batch  identity.UUID `cbor:",omitzero"`  // Runs of one batch are listed and canceled together.
	AtOnce int           `cbor:",omitempty"` // How many runs of its Batch may work at once. Zero sets no limit.
	// Key, Request and Aliases are set by [Spec.SetKey].
	Key     journal.Hash  `cbor:",omitzero"`
	Request journal.Hash  `cbor:",omitzero"`
	Aliases queue.Aliases `cbor:",omitempty"`
	// Repeats is the earlier run of the batch whose job this one does again.
	Repeats identity.UUID `cbor:",omitzero"`
	// Parent is the run or job that starts this one. If that is no run, Ancestors has the jobs above it, up to the
	// nearest run. The dispatcher knows the rest.
	Parent    identity.UUID   `cbor:",omitzero"`
	Ancestors journal.Lineage `cbor:",omitempty"`

	Inputs queue.Inputs `cbor:",omitzero"`
	// HideResults lets the job learn only how After has ended, because its starter may not read that work.
	HideResults bool          `cbor:",omitempty"`
	Reach       actorname.Set `cbor:",omitempty"` // Replace leaves the runs of other actors alone.
}

// SetKey makes s start at most one run in the cluster for this key of this owner. request covers all that must be
// the same when the request is repeated.
func (s *Spec) SetKey(owner, key string, request queue.RequestHashes) {
	s.Key = sha256.Sum256(fmt.Appendf(nil, "%q %q", owner, key))
	s.Request, s.Aliases = request.Split()
}

// Hashes returns those of the request that has given s its key or its id.
func (s *Spec) Hashes() queue.RequestHashes { return queue.JoinHashes(s.Request, s.Aliases) }

// Plan returns what the queue needs of the options of s, or nil if s has none of that.
func (s *Spec) Plan() *queue.Plan {
	plan := queue.PlanOf(&s.Options)
	if s.Reach != "" {
		plan = cmp.Or(plan, new(queue.Plan))
		plan.Extras.Reach = s.Reach
	}
	return plan
}

// Kind says which defaults s has if it is queued.
func (s *Spec) Kind() runopt.Kind {
	if s.IsCall {
		return runopt.Call
	}
	return runopt.Work
}

// AwaitsEndpoint reports whether s may be queued for an endpoint that no actor has yet.
func (s *Spec) AwaitsEndpoint() bool {
	return runopt.Resolve(s.Kind(), &s.Options, runopt.Policy{}).DeployWait > 0
}

// Relate sets the fields by which a new run of s refers to others.
func (s *Spec) Relate(r *journal.Run) {
	r.Unique, r.After = s.Unique, s.After
	r.Parent, r.Ancestors = s.Parent, s.Ancestors.With(s.Parent)
}

// CheckRun returns an error if s is not valid for a run. It reports only the first mistake.
func (s *Spec) CheckRun() error {
	switch {
	case s.Program != nil && len(s.Program.Fetch) > 0:
		return errors.New("a run cannot fetch files, because nobody may be there to take them")
	case s.AtOnce < 0:
		return fmt.Errorf("the limit of a batch cannot be negative, and this one is %d", s.AtOnce)
	case s.AtOnce > 0 && s.Batch == identity.UUID{}:
		return errors.New("a limit applies to the runs of a batch, and this run has no batch")
	}
	return s.Check()
}

// NeedsQueue reports whether only a queued run can do what s says.
func (s *Spec) NeedsQueue() bool {
	setsOrder := s.Priority != 0 || s.Group != "" || s.Replace
	hasPlan := s.Plan() != nil || s.Inputs != queue.Inputs{}
	return setsOrder || s.AtOnce != 0 || hasPlan
}

// BypassesQueue reports whether a run of s starts directly even if its client asks for the queue. The call of an entity
// does unless it needs the queue, and so keeps its order with the client's other calls.
func (s *Spec) BypassesQueue(actor string) bool {
	return s.IsCall && lease.IsEntity(actor) && !s.NeedsQueue()
}

// Wanted returns the name of the endpoint that the actor must declare. To run a program with arguments, a job needs a
// companion of s.Endpoint, whose name has a suffix.
func (s *Spec) Wanted() string {
	if s.Program != nil {
		return string(ExecOf(s.Endpoint))
	}
	return s.Endpoint
}

// Size returns the number of bytes in the argument, plus those in a program's arguments, environment and working
// directory.
func (s *Spec) Size() int {
	size := len(s.Arg)
	if s.Program == nil {
		return size
	}
	for _, arg := range s.Program.Args {
		size += len(arg)
	}
	for name, text := range s.Program.Env {
		size += len(name) + len(text)
	}
	return size + len(s.Program.Dir)
}

// Owner returns the owner of the jobs of a caller: alice for alice/bob.
func Owner(caller string) string { return spread.OwnerOf(caller) }

// An Input is a message to a job. At most one of its fields is set. With none, it is zero bytes.
type Input struct {
	Value []byte `cbor:",omitempty"` // JSON. A program gets it as a line.
	Bytes []byte `cbor:",omitempty"`
	End   bool   `cbor:",omitempty"` // No more input follows.
}

// data converts the message for a task. A message without content becomes an empty byte string, because the encoding
// between nodes turns empty bytes into nil.
func (in Input) data() value.Data {
	if len(in.Value) == 0 && in.Bytes == nil {
		return value.Data{Bytes: []byte{}}
	}
	return value.Data{Bytes: in.Bytes, JSON: in.Value}
}

// stdin returns the message as a program gets it.
func (in Input) stdin() []byte { return append(in.Bytes, Line(in.Value)...) }

// Line formats a JSON value as a line for people: a string without quotes, and other values as JSON. It returns nil for
// no value, null and {}.
func Line(v []byte) []byte {
	var text string
	switch {
	case IsEmpty(v):
		return nil
	case json.Unmarshal(v, &text) == nil:
		return []byte(text + "\n")
	}
	return slices.Concat(v, []byte("\n"))
}

// IsEmpty reports whether the JSON value v is what an endpoint sends when it has nothing to say.
func IsEmpty(v []byte) bool { return len(v) == 0 || string(v) == value.Null || string(v) == "{}" }
