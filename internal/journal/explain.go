package journal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
)

// An Explanation says who stopped some work, when and why, and what else the cancel reached.
type Explanation struct {
	ID       string           `json:"id" doc:"What is explained."`
	Of       string           `json:"of" enum:"context,actor,cancel,trace,run,batch" doc:"What has that id."`
	Job      identity.UUID    `json:"job,omitzero" doc:"The id of the job, if that was asked about. What is explained is then its last context, or the request that has opened none, which counts as an actor."`
	Actor    identity.ActorID `json:"actor,omitzero" doc:"The actor, or whose endpoint the context runs."`
	Endpoint string           `json:"endpoint,omitempty"`
	Opener   identity.ActorID `json:"opener,omitzero" doc:"Who opened the context."`
	Outcome  string           `json:"outcome" doc:"running, ok, canceled, or what went wrong; unknown if the events do not tell. An actor that had a part in a cancel and was not canceled itself asked for it, or was told."`
	Time     time.Time        `json:"time,omitzero" doc:"When it ended, or was canceled."`
	Waits    *Wait            `json:"waits,omitempty" doc:"Why a queued run has not begun, or one run of a queued batch. Missing if that is not known."`

	Canceller identity.ActorID `json:"canceller,omitzero" doc:"Who canceled it, as it was told itself."`
	Reason    string           `json:"reason,omitempty" doc:"Why, as it was told itself."`
	Origin    identity.ActorID `json:"origin,omitzero" doc:"Who began it all; others passed it on."`
	Cause     string           `json:"cause,omitempty" doc:"Why, in the words of who began it."`
	Wave      identity.UUID    `json:"wave,omitzero" doc:"The cancel id."`
	Trace     TraceID          `json:"trace,omitzero"`
	TraceURL  string           `json:"trace_url,omitempty"`

	Path     []Step          `json:"path,omitempty" doc:"Whom the cancel reached, each after who told it."`
	Contexts int             `json:"contexts,omitempty" doc:"How many contexts it ended, as far as is known."`
	Actors   int             `json:"actors,omitempty" doc:"How many actors it reached."`
	Others   []identity.UUID `json:"others,omitempty" doc:"Other cancels that concern it, too."`

	Cancels     []Cancel `json:"cancels,omitempty" doc:"The cancels that have stopped runs of the batch, or that share this id, the oldest first. Absent if the other members describe the only one."`
	MoreCancels bool     `json:"more_cancels,omitempty" doc:"Whether there may be more of these."`

	process identity.UUID // The node of an actor that has a process of its own.
}

// A Step is one actor that a cancel reached, or should have reached. Requests and runs also act under an
// [identity.ActorID], so they have steps, too. Registrars do not count them in Explanation.Actors.
type Step struct {
	Depth    int              `json:"depth" doc:"How many steps are above it: it was told by the last one before that has one less."`
	Actor    identity.ActorID `json:"actor"`
	By       identity.ActorID `json:"by" doc:"Who told it."`
	Context  identity.UUID    `json:"context,omitzero" doc:"Over which context; absent if the whole actor was canceled."`
	Endpoint string           `json:"endpoint,omitempty"`
	Opener   bool             `json:"opener,omitempty" doc:"Whether it had opened the context, and so got an error."`
	Tasks    int              `json:"tasks,omitempty" doc:"How many tasks of the actor were told."`

	For   identity.ActorID `json:"for,omitzero" doc:"Who asked first, if by only passed the cancel on and no step above says so."`
	ByRun bool             `json:"by_run,omitempty" doc:"With for: whether by is known to be a run. A run has its own id, and the name of its owner."`

	Told     bool    `json:"told" doc:"Whether it is known to have been told."`
	AfterMS  float64 `json:"after_ms,omitempty" doc:"When it was told, since the cancel began, by the clocks of both nodes."`
	Answer   string  `json:"answer,omitempty" doc:"How it took the request: acked, already_done, unreachable or timeout."`
	AnswerMS float64 `json:"answer_ms,omitempty" doc:"After how long, by one clock."`
	Absorbed bool    `json:"absorbed,omitempty" doc:"Whether what came back was no error to who asked."`
	Outcome  string  `json:"outcome,omitempty" doc:"How its task ended."`
	EndedMS  float64 `json:"ended_ms,omitempty" doc:"When that was, as after_ms."`

	GivenUpMS float64 `json:"given_up_ms,omitempty" doc:"When who asked did not wait for its end any more, as after_ms."`

	Ignored int `json:"ignored,omitempty" doc:"How many of its endpoints ignored the cancel, and were abandoned."`

	Process []Rung `json:"process,omitempty" doc:"What it took to end its process."`
}

// A Rung is one step that was taken to end a process.
type Rung struct {
	What string  `json:"what"`
	MS   float64 `json:"ms"`
	Left int     `json:"left,omitempty" doc:"How many processes of it were left then."`
}

// OutcomeRunning is the Outcome of something that has not ended, as far as is known.
const OutcomeRunning = "running"

// The Outcome of an actor that took part in a cancel and was not ended by it.
const (
	outcomeAsked = "asked"
	outcomeTold  = "told"
)

// Explain explains the context, actor, run, cancel or trace whose ID begins or ends with id, which must
// have at least six hex digits. It uses only events, which may be of any nodes and in any order.
// The error is an [*UnknownError] or an [*AmbiguousError].
func Explain(events []Event, id string) (*Explanation, error) {
	events = slices.Clone(events)
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	of, err := resolve(events, id)
	if err != nil {
		return nil, err
	}
	if x := explainRun(events, of.id); x != nil {
		return x, nil
	}
	x, hasEnded := explain(events, of)
	if !hasEnded || x.Outcome == outcomeAsked || x.Outcome == outcomeTold {
		// The id may be that of a job, which ends with its last context. It passes on a cancel, or is told of one.
		if context := requestContext(events, of); context != "" {
			x, _ = explain(events, subject{"context", context})
			x.Job = wholeID(of.id)
		}
	}
	return x, nil
}

// explain builds the explanation for a resolved ID from events. hasEnded is false if no event shows how the subject
// ended.
func explain(events []Event, of subject) (x *Explanation, hasEnded bool) {
	x = &Explanation{ID: of.id, Of: of.of, Outcome: OutcomeRunning}
	x.findProcess(events)
	key := x.findOutcome(events)
	if key == nil {
		return x, false
	}
	x.Canceller = key.Canceller
	x.Reason = key.Reason
	x.Wave = key.Wave
	x.Time, x.Trace = key.Time, cmp.Or(x.Trace, key.Trace)
	// Only a request is reached without a context. An actor is canceled.
	if x.Of == "actor" && key.Kind == CancelReached && key.Context == (identity.UUID{}) {
		x.Job = key.Actor.UUID
	}
	if x.Wave != (identity.UUID{}) {
		x.findPath(key, events)
	} else {
		x.findFailedOpener(key)
		x.findCause(events)
	}
	if x.Of == "cancel" {
		x.findCancels(events)
	}
	if x.Of == "context" && key.Kind == CancelRequested && cameTooLate(key, events) {
		x.Outcome, x.Reason = RunUnknown, "it had already ended when the cancel arrived"
		x.Canceller, x.Cause = identity.ActorID{}, ""
	}
	return x, true
}

// findFailedOpener says whose error the Reason of a trace is, because a trace may have the work of several owners.
func (x *Explanation) findFailedOpener(key *Event) {
	if x.Of != "trace" || key.Kind != ContextEnded || key.Outcome == OutcomeOK {
		return
	}
	x.Opener = key.Peer
	if key.Opener {
		x.Opener = key.Actor
	}
}

// cameTooLate reports whether the answer to a request for a cancel was that its context had ended.
func cameTooLate(request *Event, events []Event) bool {
	return slices.ContainsFunc(events, func(e Event) bool {
		return e.Kind == CancelAnswered && e.Context == request.Context && e.Outcome == "already_done"
	})
}

// explainRun explains the run with that full ID. It returns nil if there is none.
func explainRun(events []Event, id string) *Explanation {
	for i, e := range slices.Backward(events) {
		if !e.isOfRun() || e.Actor.UUID.String() != id {
			continue
		}
		r := e.run()
		x := r.Explain()
		if x.Wave = e.Wave; x.Wave != (identity.UUID{}) {
			x.findPath(&events[i], events)
		}
		return x
	}
	return nil
}

// requestContext returns the ID of the last context that a request opened, or "" if of is not a request. A
// gateway acts for each request under a separate ID, and clients know only that ID. Unlike an actor, a
// request is never registered and runs no endpoint.
func requestContext(events []Event, of subject) (context string) {
	for _, e := range events {
		opener, callee := e.Peer, e.Actor
		if e.Opener {
			opener, callee = callee, opener
		}
		isOfContext := e.Kind == ContextOpened || e.Kind == ContextEnded
		switch {
		case callee.UUID.String() == of.id:
			return ""
		case isOfContext && opener.UUID.String() == of.id && opener.UUID != opener.Node.UUID:
			context = e.Context.String()
		}
	}
	return context
}

// findProcess finds the process of the actor that x is about, if it has one. Canceling the context
// that has started the actor there cancels it.
func (x *Explanation) findProcess(events []Event) {
	i := slices.IndexFunc(events, func(e Event) bool { return e.isOwnProcess() && e.Peer.UUID.String() == x.ID })
	if i >= 0 {
		x.Actor, x.process = events[i].Peer, events[i].Peer.Node.UUID
	}
}

// findOutcome fills in the actors that x is about, its Outcome, and the other cancels that concern it. It
// returns the event that best explains the end, or nil if there is none.
func (x *Explanation) findOutcome(events []Event) (key *Event) {
	for i := range events {
		e := &events[i]
		if !x.concerns(e) {
			continue
		}
		if x.Of == "context" && e.Kind != ProcessStep {
			x.setSides(e)
		} else if x.Of == "actor" && e.Actor.UUID.String() == x.ID {
			x.Actor = e.Actor
		}
		if e.Wave != (identity.UUID{}) && !slices.Contains(x.Others, e.Wave) {
			x.Others = append(x.Others, e.Wave)
		}
		if key == nil || x.weight(e) > x.weight(key) {
			key = e
		}
	}
	if key == nil || x.weight(key) == 0 {
		if x.Of != "actor" { // An actor outlives the cancels of its jobs.
			x.Others = nil
		}
		return nil
	}
	x.Others = slices.DeleteFunc(x.Others, func(w identity.UUID) bool { return w == key.Wave })
	switch {
	case key.Kind == ContextEnded || key.Kind == ContextAbandoned:
		x.Outcome = cmp.Or(key.Outcome, string(key.Kind))
	case x.Of == "actor" && key.Kind == CancelRequested && key.Actor.UUID.String() == x.ID:
		x.Outcome = outcomeAsked
	case x.Of == "actor" && key.Kind == CancelReached && key.Opener:
		x.Outcome = outcomeTold
	case key.Wave != identity.UUID{}:
		x.Outcome = "canceled"
	case key.Kind == ProcessStep:
		x.Outcome = "exited"
	default:
		x.Outcome = string(key.Kind)
	}
	return key
}

// findCause sets x.Cause for an end without a cancel, from what happened to the actor's node. It prefers the
// exit of the node's process to another node's report of a lost link.
func (x *Explanation) findCause(events []Event) {
	for i := range events {
		e := &events[i]
		if e.Peer.Node.UUID != x.Actor.Node.UUID || e.Reason == "" {
			continue
		}
		if e.isOwnProcess() || e.Kind == LinkLost && x.Cause == "" {
			x.Origin, x.Cause = identity.ActorID{}, e.Reason
		}
	}
}

// setSides copies the endpoint and the two sides of the context from one of its events.
func (x *Explanation) setSides(e *Event) {
	// The Actor of such an event is a third party, not a side of the context.
	if isThirdParty := (e.Kind == CancelRequested || e.Kind == CancelAnswered) && !e.Opener; isThirdParty {
		return
	}
	x.Endpoint = e.Endpoint
	if e.Opener {
		x.Actor, x.Opener = e.Peer, e.Actor
	} else {
		x.Actor, x.Opener = e.Actor, e.Peer
	}
}

// concerns reports whether e is about the context, cancel, trace or actor that x explains.
func (x *Explanation) concerns(e *Event) bool {
	switch x.Of {
	case "context":
		return e.Context.String() == x.ID
	case "cancel":
		return e.Wave.String() == x.ID
	case "trace":
		return e.Trace.String() == x.ID
	}
	isPeerInProcess := x.process != (identity.UUID{}) && e.Peer.Node.UUID == x.process
	endsActor := e.Kind == CancelRequested && (e.Context == identity.UUID{} || e.Endpoint == "start")
	if isPeerInProcess && (e.isOwnProcess() || endsActor) {
		return true
	}
	return e.Actor.UUID.String() == x.ID
}

// weight ranks how well e explains the end of x's subject. Higher is better, and zero means not at all.
func (x *Explanation) weight(e *Event) int {
	switch e.Kind {
	case ContextEnded:
		if x.Of == "actor" { // The end of one context does not end the actor.
			return 0
		}
		if x.Of == "trace" && e.Outcome == OutcomeOK {
			return 1
		}
		if e.Opener { // Prefer the event of the side that ran the endpoint.
			return 5
		}
		return 6
	case ActorCanceled:
		return 7
	case CancelReached:
		if x.Of == "actor" && !e.Opener && e.Context != (identity.UUID{}) { // It reached only one of its jobs.
			return 0
		}
		return 4
	case CancelRequested:
		if x.Of == "cancel" || x.Of == "trace" {
			return 8
		}
		return 3
	case Overrun, ContextAbandoned:
		if x.Of == "actor" {
			return 0
		}
		return 2
	case ProcessStep:
		if x.Of == "actor" && e.Reason != "" && e.isOwnProcess() {
			return 1
		}
		return 0
	default:
		return 0
	}
}

// An UnknownError says that no event is about an ID.
type UnknownError struct {
	ID     string
	Oldest time.Time // The time of the oldest event; zero if there are no events.
}

// Error says how far back the events go.
func (e *UnknownError) Error() string {
	if e.Oldest.IsZero() {
		return fmt.Sprintf("nothing is known about %q: no event is", e.ID)
	}
	return fmt.Sprintf("nothing is known about %q: events reach back to %s", e.ID, e.Oldest.UTC().Format(time.RFC3339))
}

// An AmbiguousError says that several IDs match the text.
type AmbiguousError struct {
	ID      string
	Matches []string // For people.
	// IDs has the whole id of each match, if the error is from a search for running work.
	IDs []identity.UUID
}

// Error lists up to four of the matches.
func (e *AmbiguousError) Error() string {
	some, more := e.Matches, ""
	if len(some) > 4 {
		some, more = some[:4], fmt.Sprintf(" and %d more", len(some)-4)
	}
	return fmt.Sprintf("%q may be %s%s", e.ID, strings.Join(some, ", "), more)
}

// minID is how many hex digits of an ID are needed.
const minID = 6

// IsID reports whether text is an ID, or enough of one for [Explain].
func IsID(text string) bool {
	d := idtext.Digits(text)
	return len(d) >= minID && len(d) <= 32 && strings.Trim(d, "0123456789abcdef") == ""
}

// A subject is what an ID stands for: of is "context", "cancel", "actor" or "trace", and id is the full ID.
type subject struct{ of, id string }

// resolve finds the one full ID in events that begins or ends with id. events must be sorted by time.
func resolve(events []Event, id string) (subject, error) {
	short := idtext.Digits(id)
	found := make(map[string]string)
	match := func(of, full string) {
		if all := idtext.Digits(full); found[full] == "" && (strings.HasPrefix(all, short) || strings.HasSuffix(all, short)) {
			found[full] = of
		}
	}
	oldest := time.Time{}
	if len(events) > 0 {
		oldest = events[0].Time
	}
	if !IsID(id) {
		return subject{}, &UnknownError{id, oldest}
	}
	seen := map[identity.UUID]bool{{}: true} // Most ids are in many events, and their text is costly.
	for i := range events {
		e := &events[i]
		for _, u := range []struct {
			of string
			id identity.UUID
		}{{"context", e.Context}, {"cancel", e.Wave}, {"actor", e.Actor.UUID}, {"actor", e.Peer.UUID}, {"actor", e.Canceller.UUID}} {
			if !seen[u.id] {
				seen[u.id] = true
				match(u.of, u.id.String())
			}
		}
	}
	// Clients choose the ids of traces, so a trace must not hide something else with the same digits.
	for i := range events {
		if trace := events[i].Trace; !seen[identity.UUID(trace)] {
			seen[identity.UUID(trace)] = true
			match("trace", trace.String())
		}
	}
	matches := make([]string, 0, len(found))
	for full := range found {
		matches = append(matches, full)
	}
	slices.Sort(matches)
	switch len(matches) {
	case 0:
		return subject{}, &UnknownError{id, oldest}
	case 1:
		return subject{found[matches[0]], matches[0]}, nil
	}
	for i, full := range matches {
		matches[i] = noun(found[full]) + " " + full
	}
	return subject{}, &AmbiguousError{ID: id, Matches: matches}
}
