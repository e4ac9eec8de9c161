// Runs work in a Tandem cluster and stops it reliably. docs/typescript.md is the manual.

export type { Batch, BatchOptions, Retried, RetryOptions } from "./batches.js";
export { type CallOptions, Client, type StreamOptions, type TypedClient } from "./client.js";
export {
  BadRequest, Canceled, type Completed, ConnectionLost, Denied, type Exit, ExitError, FetchConflict, NotFound,
  OutputLost, RemoteError, TandemError, Timeout, Unavailable,
} from "./errors.js";
export type { Progress } from "./frames.js";
export { InputClosed } from "./input.js";
export type { CancelOptions, Job, Output } from "./job.js";
export type { MapOptions } from "./map.js";
export { middleware, type MiddlewareOptions, middlewareWith } from "./middleware.js";
export type { ExecOptions, Files, Pool, ProgramOptions, SpawnOptions } from "./programs.js";
export type { AttemptOptions, QueuedRunOptions, QueueOptions, RunID } from "./queue.js";
export type { ClientOptions } from "./route.js";
export type {
  ActorID, AttachOptions, Attempt, Descendants, Run, RunError, RunFilter, RunList, RunState, StartOptions, Wait,
  WaitOptions,
} from "./runs.js";
export type { AddScheduleOptions, Schedule, ScheduleOptions } from "./schedules.js";
export { newRunId } from "./start.js";
export type { Sink, Source } from "./streams.js";
export type { Entry } from "./tar.js";
export type { TypedRun } from "./typed.js";
export type { InstanceOptions, LogOptions, Target, WorkOptions } from "./work.js";
