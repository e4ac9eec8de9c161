// Gives a run its id, so that its start can be repeated.

import { ConnectionLost, extend, TandemError, Timeout, Unavailable } from "./errors.js";
import type { Gateway, Request } from "./gateway.js";

let lastTicks = 0n;

/** Returns a value for the option `id` or `runId`: a UUID of version 7. As `runId`, it is good for an hour. */
export function newRunId(): string {
  const now = BigInt(Date.now()) << 12n;
  lastTicks = now > lastTicks ? now : lastTicks + 1n; // The queue orders runs by id.
  const [random = 0n] = crypto.getRandomValues(new BigUint64Array(1));
  const digits = lastTicks.toString(16).padStart(15, "0") + ((random >> 2n) | (1n << 63n)).toString(16);
  return digits.replace(/(.{8})(.{4})(.{3})(.{4})/, "$1-$2-7$3-$4-");
}

const isUnanswered = (error: TandemError): boolean => error.begun && (error instanceof ConnectionLost || error instanceof Timeout);

/** Starts a run. Its error says whether the run may exist. */
export async function sendStart<T>(gateway: Gateway, request: Request, chosen: string | undefined): Promise<T> {
  try {
    return await sendWithId(gateway, request, chosen);
  } catch (error) {
    if (!(error instanceof TandemError)) throw error;
    error.mayExist = error.runId !== undefined || isUnanswered(error) || error.code === "key-running";
    const mayPass = error instanceof Unavailable || error instanceof Timeout;
    if (error.mayExist) extend(error, `the run ${error.runId ? error.runId + " " : ""}may exist`);
    else if (mayPass && request.headers?.["X-Tandem-Queue"]) extend(error, "nothing was queued");
    throw error;
  }
}

/**
 * Sends the request that starts a run. If the run has an id, it also repeats the request while that is in doubt.
 * A run without a queue or a key gets only an id that the caller has chosen, because the gateway must look that up first.
 */
async function sendWithId<T>(gateway: Gateway, request: Request, chosen: string | undefined): Promise<T> {
  if (chosen === "") throw new TypeError("runId is empty; leave it out, or pass the result of newRunId()");
  const id = request.headers?.["X-Tandem-Run"];
  if (id && chosen) throw new TypeError("pass id or runId, not both");
  const hasKey = !!request.headers?.["Idempotency-Key"];
  if (!chosen && !hasKey && !request.headers?.["X-Tandem-Queue"]) return gateway.json(request);
  const run = id ?? chosen ?? newRunId();
  // The gateway refuses a fresh id if our clock would put the run in the wrong position.
  const fresh = id || chosen || gateway.clock.isRight ? undefined : true;
  const query = { ...request.query, run: id ? undefined : run, fresh };
  const doubts: ConnectionLost[] = [];
  const isSafe = (error: unknown, isSilent: boolean): boolean => {
    if (!(error instanceof ConnectionLost) || error.code === "key-in-doubt") return false;
    doubts.push(error);
    query.fresh = undefined;
    return !isSilent; // Silence has used up the time.
  };
  try {
    const started = await gateway.json<T>({ ...request, query }, isSafe);
    if (query.fresh) gateway.clock.isRight = true;
    return started;
  } catch (error) {
    if (!(error instanceof TandemError)) throw error;
    const doubt = doubts.at(-1);
    if (!doubt && !chosen && !id && error.code === "run-id") return gateway.json(request); // A wrong clock, or the token of a job.
    if (doubt || (error instanceof Timeout && error.begun)) error.runId = run;
    if (!doubt || (error.begun && error !== doubt)) throw error;
    const how = hasKey ? "the same key" : `${id ? "id" : "runId"}: "${run}"`;
    const hint = doubt.status === 0 && doubt.hint ? doubt.hint : `a start with ${how} returns the run, or starts it`;
    const lost = new ConnectionLost({ code: doubt.code, status: doubt.status, detail: doubt.message, hint }, { cause: error });
    lost.runId = run;
    throw lost;
  }
}
