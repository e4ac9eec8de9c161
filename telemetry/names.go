package telemetry

import "go.opentelemetry.io/otel/attribute"

// Instrumentation is the name of the tracer, meter and logger of this module.
const Instrumentation = "github.com/tandem-actors/tandem"

// Names of spans, each with its span kind. Ids and keys go into attributes, so that there are few distinct names.
const (
	SpanRun             = "run"              // + actor/endpoint, see [RunSpan]; SERVER
	SpanAttempt         = "attempt"          // + actor/endpoint; CONSUMER, the start of an attempt of a queued run, and the parent of its work
	SpanWait            = "wait"             // + actor/endpoint; INTERNAL, the time until a worker takes a run or a call
	SpanCancelRequest   = "cancel request"   // INTERNAL, the root of a wave
	SpanCancelPropagate = "cancel propagate" // PRODUCER, one per linked peer, ends at the ack
	SpanCancelApply     = "cancel apply"     // CONSUMER, links to the run that it ends
)

// Names of metrics. Each comment gives the unit and, after a colon, the attributes. No attribute is an id,
// because each id would create a time series. Where an attribute could have many values, the measuring code
// limits them and reports the rest as [Other].
const (
	MetricTasks          = "tandem.tasks.active"    // {task}: KeyActorKind
	MetricTaskDuration   = "tandem.task.duration"   // s: KeyActorKind, KeyTaskOutcome, KeyErrorType
	MetricJobsEnded      = "tandem.jobs.ended"      // {job}: KeyActorKind, KeyTaskOutcome
	MetricTasksAbandoned = "tandem.tasks.abandoned" // {task}
	// MetricOpenDuration is the time until a Task has started, in s: KeyTaskOutcome.
	MetricOpenDuration = "tandem.context.open.duration"
	// MetricCallDuration is the time until a Func has returned, in s: KeyRPCSystem, KeyTaskOutcome,
	// KeyErrorType.
	MetricCallDuration   = "rpc.client.call.duration"
	MetricContexts       = "tandem.contexts.active"          // {context}
	MetricStreamMessages = "tandem.stream.messages"          // {message}: KeyDirection
	MetricStreamOverruns = "tandem.stream.overruns"          // {overrun}: KeyPolicy
	MetricMailboxDepth   = "tandem.mailbox.depth"            // {message}: KeyActorKind
	MetricMessagesFailed = "tandem.messages.failed"          // {message}
	MetricEntityEnds     = "tandem.entity.routine_ends"      // {entity}: KeyActorKind
	MetricLinksLost      = "tandem.links.lost"               // {link}
	MetricCancels        = "tandem.cancel.requests"          // {request}: KeyCancelScope, KeyCancelRelation
	MetricCancelAck      = "tandem.cancel.ack.duration"      // s: KeyCancelAck
	MetricCancelFanout   = "tandem.cancel.fanout"            // {context} that the cancel of an actor reached
	MetricLookupDuration = "tandem.registry.lookup.duration" // s: KeyLookupResult

	MetricDisconnected      = "tandem.nats.disconnected"  // {node} without a connection to NATS
	MetricCertificateExpiry = "tandem.certificate.expiry" // s since 1970; only nodes and registrars with TLS

	// MetricRegistryEntries and the next two are metrics of a registrar.
	MetricRegistryEntries = "tandem.registry.entries"   // {entry}: state
	MetricEvictions       = "tandem.registry.evictions" // {entry}
	MetricMembers         = "tandem.gossip.members"     // {registrar}: state

	// MetricWorkers and the other metrics of pools also have the attribute KeyPool.
	MetricWorkers           = "tandem.workers"              // {worker}: KeyWorkerState
	MetricWorkersFailed     = "tandem.workers.failed"       // {worker}
	MetricWorkersKilled     = "tandem.worker.kill.duration" // s: KeyKillRung
	MetricWorkerJobs        = "tandem.worker.jobs"          // {job}: KeyJobResult
	MetricWorkerJobsQueue   = "tandem.worker.jobs.waiting"  // {job}
	MetricWorkerJobsRunning = "tandem.worker.jobs.running"  // {job}
	MetricPoolsDown         = "tandem.pools.down"           // {pool}
	MetricPoolsNoStorage    = "tandem.pools.no_storage"     // {pool}
)

// Keys of attributes of metrics.
const (
	KeyActorKind    = attribute.Key("tandem.actor.kind") // Name of the Kind, or of the actor if it has none.
	KeyDirection    = attribute.Key("tandem.stream.direction")
	KeyPolicy       = attribute.Key("tandem.stream.policy")
	KeyLookupResult = attribute.Key("tandem.registry.result")
	KeyPool         = attribute.Key("tandem.pool") // Name of the pool in the node's settings.
	KeyWorkerState  = attribute.Key("tandem.worker.state")
	KeyKillRung     = attribute.Key("tandem.kill.rung")
	KeyJobResult    = attribute.Key("tandem.job.result")
)

// Other replaces the value of an attribute that has too many different ones.
const Other = "_OTHER"

// Keys of attributes that many spans carry.
const (
	KeyNode      = attribute.Key("tandem.node")
	KeyActorID   = attribute.Key("tandem.actor.id")   // spans and logs only, never metrics
	KeyContextID = attribute.Key("tandem.context.id") // spans and logs only, never metrics
	KeyPeerID    = attribute.Key("tandem.peer.id")
	// KeyActorName is the whole name of the actor that does the work, if the name of the span has only a part of it.
	KeyActorName = attribute.Key("tandem.actor.name")
	KeyEntityKey = attribute.Key("tandem.entity.key") // spans only, never metrics
)

// Keys of attributes of running tasks and of links.
const (
	KeyTaskOutcome = attribute.Key("tandem.task.outcome")
	// KeyTaskContinues marks a span whose task continues in another span, which links to this one.
	KeyTaskContinues = attribute.Key("tandem.task.continues")
	KeyLinkRole      = attribute.Key("tandem.link.role")
)

// Keys of attributes of a [SpanAttempt].
const (
	KeyRunID   = attribute.Key("tandem.run.id")
	KeyAttempt = attribute.Key("tandem.run.attempt") // From 1.
	KeyRepeats = attribute.Key("tandem.run.repeats") // The id of the earlier run whose job this one does again.
)

// Keys of attributes of a cancel wave, which is everything that one cancel reaches. All spans of
// the wave have the first two, so a query for the id finds the whole wave.
const (
	KeyCancelID = attribute.Key("tandem.cancel.id")
	// KeyCancelOrigin is the actor that asked first. The canceller may only have forwarded the cancel.
	KeyCancelOrigin = attribute.Key("tandem.cancel.origin")
	KeyCanceller    = attribute.Key("tandem.cancel.canceller")
	KeyCancelReason = attribute.Key("tandem.cancel.reason")
	// KeyCancelCause is what started the cancel, if that differs from the reason.
	KeyCancelCause    = attribute.Key("tandem.cancel.cause")
	KeyCancelScope    = attribute.Key("tandem.cancel.scope")
	KeyCancelHop      = attribute.Key("tandem.cancel.hop")
	KeyCancelAck      = attribute.Key("tandem.cancel.ack")
	KeyCancelRelation = attribute.Key("tandem.cancel.relation")
	// KeyCancelTruncated marks the last span that a node makes for a large cancel. Further work has no spans.
	KeyCancelTruncated = attribute.Key("tandem.cancel.truncated")
)

// Keys that OpenTelemetry's conventions name, as of semconv 1.43.
const (
	KeyErrorType       = attribute.Key("error.type")
	KeyRPCMethod       = attribute.Key("rpc.method")
	KeyRPCSystem       = attribute.Key("rpc.system.name")
	KeyServiceInstance = attribute.Key("service.instance.id")
	KeyServiceName     = attribute.Key("service.name")
)

// RPCSystem is the value of [KeyRPCSystem].
const RPCSystem = "tandem"

// Values of [KeyTaskOutcome].
const (
	OutcomeOK       = "ok"
	OutcomeError    = "error"
	OutcomeCanceled = "canceled"
	OutcomeOverrun  = "overrun"
	OutcomeDeadline = "deadline"
	OutcomeLost     = "lost"
	// OutcomeRefused is no error: the endpoint has done nothing, and its caller may ask elsewhere.
	OutcomeRefused = "refused"
	// OutcomeSnoozed is no error either: the job of a run has asked to run again later.
	OutcomeSnoozed = "snoozed"
)

// Values of [KeyLinkRole].
const (
	RoleVictim    = "victim"
	RoleCanceller = "canceller"
	RolePrevious  = "previous" // Links a span to the one that it continues, and an attempt to the one before.
)

// Values of [KeyCancelScope]: what the cancel should end.
const (
	ScopeContext = "context"
	ScopeActor   = "actor"
	ScopeRun     = "run" // One run, or a selection of runs.
	ScopeBatch   = "batch"
	ScopeTree    = "tree"
	ScopeOwner   = "owner"
	ScopeGroup   = "group" // The runs that a newer one replaces.
)

// Values of [KeyCancelAck]: how a peer responded to a cancel.
const (
	AckAcked       = "acked"
	AckAlreadyDone = "already_done"
	AckUnreachable = "unreachable"
	AckTimeout     = "timeout"
)

// Values of [KeyCancelRelation]: who asked, from the point of view of the canceled side.
const (
	RelationSelf    = "self"
	RelationForeign = "foreign"
)

// Values of [KeyDirection].
const (
	DirectionSent     = "sent"
	DirectionReceived = "received"
)

// Values of [KeyLookupResult].
const (
	LookupHit        = "hit"
	LookupMiss       = "miss"       // There is no actor of that name.
	LookupUnanswered = "unanswered" // No registrar gave a definite answer.
)

// Values of [KeyWorkerState].
const (
	WorkerStarting = "starting"
	WorkerIdle     = "idle"
	WorkerBusy     = "busy"
	WorkerDying    = "dying"
)

// Values of [KeyJobResult].
const (
	JobAccepted = "accepted"
	JobRefused  = "refused" // Too many jobs were waiting.
)

// OpenSpan returns the name of the CLIENT span that opens a context. It ends
// when the child has started, not when the context ends. For an entity, actor is "entity:KIND".
func OpenSpan(actor, endpoint string) string { return actor + "/" + endpoint }

// RunSpan returns the name of the SERVER span in which an endpoint runs. For an entity, actor is "entity:KIND".
func RunSpan(actor, endpoint string) string { return SpanRun + " " + actor + "/" + endpoint }
