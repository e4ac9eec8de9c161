// Schedules: runs that the cluster queues at certain times.

import type { Gateway } from "./gateway.js";
import { stringify } from "./json.js";
import { checkUTF8 } from "./loss.js";
import { offline } from "./offline.js";
import { type AttemptOptions, checkWords, retryOnText } from "./queue.js";
import { leaseOf, type RunState, type StartOptions } from "./runs.js";
import { duration } from "./waiting.js";
import { namesOf, type Target } from "./work.js";

/** A schedule as the gateway describes it. Times are in the format of RFC 3339. */
export interface Schedule {
  owner: string;
  name: string;
  cron: string;
  timezone: string;
  overlap: "skip" | "wait" | "replace";
  actor: string;
  endpoint: string;
  /** Whether it comes from the code of a worker. */
  declared: boolean;
  paused: boolean;
  next?: string;
  /** The id of its latest run. */
  last_run?: string;
  last_at?: string;
  last_state?: RunState;
  /** How many ticks have got no run. */
  skipped?: number;
  /** How many of its runs have failed since the last success. */
  failures?: number;
  reason?: string;
}

export interface AddScheduleOptions
  extends AttemptOptions, Pick<StartOptions, "timeout" | "lostAfter" | "priority" | "label" | "onBehalfOf" | "signal"> {
  /** Five fields like "0 3 * * *", six with the seconds first, or a text like "@daily" or "@every 10m". */
  cron: string;
  /** Like "Europe/Berlin". By default UTC. */
  timezone?: string;
  /** What a tick does while the last run is still open. By default `skip`. */
  overlap?: Schedule["overlap"];
  /** The unique text of its runs. `overlap` then applies to any open run with this text, and cannot be `replace`. */
  unique?: string;
  /** A run ends as `deadline` if it has not begun after so many milliseconds. */
  expires?: number;
  /** The argument of a function. */
  arg?: unknown;
  /** The arguments of a program, whose target is like "pool/run". */
  args?: readonly string[];
  env?: Record<string, string>;
}

export interface ScheduleOptions {
  /** The owner, if it is not you. That of a declared schedule is its pool's `owner`, or else `app:POOL`. */
  by?: string;
  /** For whom the client asks, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
  signal?: AbortSignal;
}

function pathOf(name: string): string[] {
  if (typeof name !== "string" || /^\.{0,2}$/.test(name)) throw new TypeError("pass the name of a schedule");
  return ["schedules", name];
}

/** How many schedules one request asks for, so that no proxy times out. */
const pageSize = 1024;

export async function list(gateway: Gateway, { by, name, signal }: ScheduleOptions & { name?: string }): Promise<Schedule[]> {
  type Page = { schedules: Schedule[]; next?: string };
  const get = (query: object): Promise<Page> =>
    gateway.json({ method: "GET", path: ["schedules"], query: { by, ...query }, signal, deadline: gateway.briefDeadline() });
  const all: Schedule[] = [];
  let after: string | undefined;
  do {
    const page: Page = await get({ name, limit: pageSize, after });
    all.push(...page.schedules);
    after = page.next;
  } while (after);
  return all;
}

export function add(gateway: Gateway, name: string, target: Target, options: AddScheduleOptions): Promise<Schedule> {
  const [actor, endpoint] = namesOf(target);
  checkWords(options);
  const { cron, timezone, overlap, arg, args, env, retries, retryOn, priority, label, signal } = options;
  checkUTF8("the args or env of a schedule", args, Object.entries(env ?? {}));
  const body = stringify({
    cron, timezone, overlap, actor, endpoint, arg, args, env, retries, priority, label,
    at_most_once: options.atMostOnce,
    at_least_once: options.atLeastOnce,
    retry_on: retryOn && retryOnText(retryOn),
    retry_delay: duration(options.retryDelay, "retryDelay"),
    requeue_on_drain: options.requeueOnDrain,
    deploy_wait: duration(options.deployWait, "deployWait"),
    timeout: duration(options.timeout, "timeout"),
    lost_after: leaseOf(options),
    unique: options.unique,
    expires: duration(options.expires, "expires"),
  }, "options");
  const recorder = offline.recorder?.();
  if (recorder) return recorder({ path: pathOf(name), body }, options) as Promise<Schedule>;
  const headers = { "Content-Type": "application/json" };
  return gateway.json({ method: "PUT", path: pathOf(name), headers, body, signal, deadline: gateway.queueDeadline() });
}

export function change(
  gateway: Gateway,
  name: string,
  action: "pause" | "resume" | "run",
  { by, signal }: ScheduleOptions,
): Promise<Schedule> {
  return gateway.json({ method: "POST", path: [...pathOf(name), action], query: { by }, signal, deadline: gateway.queueDeadline() });
}

export function remove(gateway: Gateway, name: string, { by, signal }: ScheduleOptions): Promise<Schedule> {
  return gateway.json({ method: "DELETE", path: pathOf(name), query: { by }, signal, deadline: gateway.queueDeadline() });
}
