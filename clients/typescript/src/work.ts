// Requests that own their work: calls, streams and programs.

import { maxSilence } from "./connection.js";
import { BadRequest, ConnectionLost, errorOf, extend, NotFound, Unavailable } from "./errors.js";
import type { Frame } from "./frames.js";
import type { Gateway, Request } from "./gateway.js";
import { type CancelOptions, Job, type JobSpec, type Output } from "./job.js";
import { bytesOf, fromBase64, stringify } from "./json.js";
import { checkFilled } from "./options.js";
import { pageShown } from "./page.js";
import { type Parent, parentHeader } from "./parent.js";
import { duration } from "./waiting.js";

/**
 * An endpoint: `"actor/endpoint"`, split at the last slash, or both names in an array. The actor `entity:KIND:KEY` is
 * the one for that key, which must be encoded with `encodeURIComponent`.
 */
export type Target = string | readonly [actor: string, endpoint: string];

export interface WorkOptions {
  /**
   * Cancels the work when it aborts, and others see its reason. The client waits up to 5 seconds for the work to end,
   * and then throws that reason.
   */
  signal?: AbortSignal;
  /**
   * After how many milliseconds the work is canceled, including retries and the wait for a worker. Without it, a call
   * or the wait for a worker may take an hour.
   */
  timeout?: number;
  /** For whom the client asks, in place of the client's own option. */
  onBehalfOf?: string | number | bigint;
}

export interface LogOptions {
  /** Gets what the function prints, piece by piece. If it throws, the job is left. */
  onLog?: (output: Output) => void;
}

/** For a call or a stream of an entity, which loses its state when it starts again. */
export interface InstanceOptions {
  /** Runs the work only if the entity is still the actor with this id. Otherwise the error has the code `state-gone`. */
  instance?: string;
  /** Gets the id of the actor that was chosen, also before an error. It may be called more than once. */
  onInstance?: (id: string) => void;
}

export function namesOf(target: Target): [actor: string, endpoint: string] {
  const names = typeof target === "string" ? /^(.+)\/([^/]+)$/.exec(target)?.slice(1) : target;
  if (!names?.[0] || !names[1]) throw new TypeError(`${stringify(target, "target")} is not like "actor/endpoint"`);
  return [names[0], names[1]];
}

/** Returns the request that runs an endpoint. Bytes are sent as they are, and everything else as JSON. */
export function actorRequest(target: Target, arg: unknown): Request {
  const path = ["actors", ...namesOf(target)];
  const bytes = arg instanceof Blob ? arg : bytesOf(arg);
  if (bytes) { // Nothing is heard while a large body is on its way.
    const headers = { "Content-Type": "application/octet-stream" };
    return { method: "POST", path, body: bytes, headers, silence: Infinity };
  }
  if (arg instanceof ReadableStream || (typeof arg === "object" && arg !== null && Symbol.asyncIterator in arg)) {
    throw new TypeError("a stream cannot be an argument; pass it as the option input of stream or exec");
  }
  return jsonRequest(path, arg);
}

/**
 * Reports whether a gateway can pass the body on while it arrives. X-Tandem-Resend allows that. After the code `busy`, the
 * client owes one more try without that header, whatever the option `retry` says.
 */
function isLarge(body: Request["body"]): boolean {
  const size = body instanceof Blob ? body.size : (bytesOf(body)?.length ?? 0);
  return size > 2 << 20;
}

/** The slowest upload that gets its time, in bytes per millisecond. */
const minRate = 4;

export function jsonRequest(path: string[], value: unknown): Request {
  const body = stringify(value, "argument");
  const silence = maxSilence + Math.floor(body.length / minRate);
  return { method: "POST", path, body, headers: { "Content-Type": "application/json" }, silence };
}

export interface CancelAnswer {
  canceller?: string;
  ending?: boolean;
  descendants?: number;
  go_on?: number;
}

/** Sends a cancel, and resolves when the work has ended. A gateway may answer before that, and is then asked again. */
export async function sendCancel(
  gateway: Gateway,
  request: Pick<Request, "path" | "signal" | "patience">,
  { reason, kill, tree, chain }: CancelOptions,
): Promise<CancelAnswer> {
  // The gateway refuses a longer reason.
  const query = { reason: reason?.slice(0, 1024), kill: kill || undefined, tree: tree || undefined, chain: chain || undefined };
  // With that header, the gateway answers if its store or the machine of a run is silent.
  const headers = { ...gateway.traceHeaders(), "X-Tandem-Max-Silence": duration(request.patience, "queueTimeout") };
  let mayHaveArrived = false;
  const note = (error: unknown): boolean => (mayHaveArrived ||= error instanceof ConnectionLost);
  const ask = (): Promise<CancelAnswer> => gateway.json({ ...request, method: "DELETE", query, headers, silence: Infinity }, note);
  const first = await ask().catch((error: unknown) => {
    if (error instanceof Unavailable || (error instanceof ConnectionLost && !error.hint)) {
      extend(error, mayHaveArrived ? "the cancel may have arrived, and then goes on" : "the cancel is not stored");
    }
    throw error;
  });
  try {
    for (let answer = first; answer.ending; ) answer = await ask();
  } catch (error) {
    if (!(error instanceof NotFound)) throw error; // The work has ended between two requests.
  }
  return first;
}

/** Starts work that ends with its job. */
export function openWork<Value, Result>(
  gateway: Gateway,
  request: Request,
  parent: Parent,
  options: WorkOptions & InstanceOptions & LogOptions & Pick<JobSpec, "input" | "keepsInput" | "isProgram">,
): Promise<Job<Value, Result>> {
  const { signal, timeout, input, keepsInput, isProgram, instance, onInstance, onLog } = options;
  duration(timeout, "timeout");
  checkFilled({ instance });
  const deadline = Math.min(performance.now() + (timeout ?? Infinity), parent.deadline ?? Infinity);
  const { traceparent, tracestate, baggage } = parent;
  const own = { "X-Tandem-Parent": parentHeader(parent), "X-Tandem-Instance": instance, "X-Tandem-Logs": onLog && "true" };
  const headers = { ...request.headers, traceparent, tracestate, baggage, ...own };
  const whole = { ...request, headers, deadline, sendsDeadline: true, onInstance };

  async function* frames(stopped: AbortSignal, hangUp: AbortSignal): AsyncGenerator<Frame, void> {
    await pageShown(stopped);
    const free = await gateway.reserve(input === undefined ? 1 : 2, { signal: stopped, deadline });
    try {
      const pause = gateway.retries(stopped, deadline);
      let resends = gateway.waits && isLarge(request.body);
      for (let isStarted = false; ; ) {
        stopped.throwIfAborted();
        try {
          const attempt = resends ? { ...whole, headers: { ...headers, "X-Tandem-Resend": "true" } } : whole;
          for await (const frame of gateway.frames({ ...attempt, signal: hangUp, withdrawn: stopped })) {
            isStarted ||= frame.type === "started";
            if (frame.problem && !isStarted) throw errorOf(frame.problem);
            if (frame.type === "value" && request.query?.call) { // Only this shows that a queued call streams.
              throw new BadRequest({ code: "streams", detail: "the endpoint returns a stream; use start and attach" });
            }
            const { run, result } = frame; // A queued call is a run, which keeps bytes as base64 text.
            yield run?.result_is_bytes && typeof result === "string" ? { ...frame, result: fromBase64(result) } : frame;
          }
          return;
        } catch (error) {
          if (isStarted) throw error;
          yield { type: "heartbeat", context: "" }; // The next attempt has another id.
          if (resends && error instanceof Unavailable && error.code === "busy") resends = false;
          else await pause(error);
        }
      }
    } finally {
      free();
    }
  }

  const cancel: JobSpec["cancel"] = (id, why, signal) => sendCancel(gateway, { path: ["contexts", id], signal }, why);
  const inherited = { parent: parent.signal, visit: parent.visit };
  return Job.open(gateway, { frames, cancel, signal, deadline, input, keepsInput, isProgram, onLog, ...inherited });
}
