// Batches: runs that are counted, paused, limited and repeated together.

import type { Limits } from "./connection.js";
import type { Gateway } from "./gateway.js";
import { checkUTF8 } from "./loss.js";
import { patiently, type Run, type RunState } from "./runs.js";

/** The runs that the id of a batch, or a label, stands for. */
interface Selection {
  /** It is missing if a label stands for runs without a batch. */
  id?: string;
  /** Only the runs with this label are meant. */
  only_label?: string;
  /** Only the runs of this owner are meant. */
  only_by?: string;
}

/** A batch as the gateway describes it. Times are in the format of RFC 3339. */
export interface Batch extends Selection {
  /** The label, the owner and the actor are there if all runs have the same one. */
  label?: string;
  by?: string;
  actor?: string;
  /** The first of running, queued, unknown, canceled, lost, deadline, error and ok in which a run is. */
  state: RunState;
  /** Whether all runs are known to have ended. */
  over: boolean;
  total: number;
  /** How many runs have ended. */
  done: number;
  counts: Record<RunState, number>;
  /** Failed runs that a later run repeats. No other number includes them. */
  repeated: number;
  /** How many jobs its client has announced. */
  size?: number;
  /** How many of these have no run. The state is not ok while there are any. */
  missing?: number;
  /** Whether its client still seems to add the missing runs. */
  adding?: boolean;
  since: string;
  ended?: string;
  paused: boolean;
  /** How many of its runs may work at once, if there is a limit. */
  at_once?: number;
  /** How many queued runs are on hold, because they may have run already. */
  held?: number;
  /** Why runs may be missing, or why paused, at_once and held may be wrong. */
  doubt?: string;
  /** Its page in the dashboard, if the gateway knows that address. Batches in a list have none. */
  link?: string;
}

/** What `retryBatch` has done. */
export interface Retried extends Selection {
  queued: number;
  /** How many failed runs another run repeats already. */
  repeated: number;
  /** How many runs were left alone, by the value of `also` that would repeat them. */
  left_out?: Record<string, number>;
  /** How many runs should have been repeated, and could not be. */
  skipped: number;
  /** The first 100 of these. */
  reasons?: { run: string; why: string }[];
  /** The variables in `env` that none of the runs had. */
  unused?: string[];
}

export interface BatchOptions {
  /** Only the runs of this owner. */
  by?: string;
  /** For whom the client asks, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
  signal?: AbortSignal;
}

export interface RetryOptions extends BatchOptions {
  /** Also repeats runs that were lost and may have begun, that were canceled, or that a newer run has replaced. */
  also?: readonly ("lost" | "canceled" | "replaced")[];
  /** The values of the variables that the runs had. The cluster does not keep these. */
  env?: Record<string, string>;
  /** Repeats runs that had input with an empty one. */
  noInput?: boolean;
  /** Only says what would be queued. */
  dryRun?: boolean;
}

function pathOf(batch: string): string[] {
  if (typeof batch !== "string" || batch === "") throw new TypeError("pass the id of a batch, or a label");
  return ["batches", batch];
}

export function get(gateway: Gateway, batch: string, { by, signal }: BatchOptions): Promise<Batch> {
  return gateway.json({ method: "GET", path: pathOf(batch), query: { by }, signal, deadline: gateway.briefDeadline() });
}

export function change(
  gateway: Gateway,
  batch: string,
  action: "pause" | "resume" | "limit",
  { by, signal }: BatchOptions,
  atOnce?: number,
): Promise<Batch> {
  const query = { by, at_once: atOnce };
  return gateway.json({ method: "POST", path: [...pathOf(batch), action], query, signal, deadline: gateway.briefDeadline() });
}

export async function setSize(gateway: Gateway, batch: string, size: number, signal?: AbortSignal): Promise<void> {
  await gateway.json({ method: "POST", path: [...pathOf(batch), "size"], query: { size }, signal, deadline: gateway.briefDeadline() });
}

export function retry(gateway: Gateway, batch: string, options: RetryOptions): Promise<Retried> {
  return sendRetry(gateway, pathOf(batch), options, { patience: gateway.patience }); // A large batch may take long.
}

export function retryRun(gateway: Gateway, id: string, options: RetryOptions): Promise<Run> {
  return sendRetry(gateway, ["runs", id], options, { deadline: gateway.briefDeadline() });
}

function sendRetry<T>(gateway: Gateway, of: string[], options: RetryOptions, limits: Limits): Promise<T> {
  const { by, signal, also, env, noInput, dryRun } = options;
  checkUTF8("the env of a retry", Object.entries(env ?? {}));
  const body = JSON.stringify({ also, env, no_input: noInput, dry_run: dryRun });
  const [path, headers] = [[...of, "retry"], { "Content-Type": "application/json" }];
  return patiently(gateway, { method: "POST", path, query: { by }, headers, body, signal, silence: Infinity, ...limits });
}
