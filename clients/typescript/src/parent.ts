import { currentVisit } from "./middleware.js";
import { variable } from "./platform.js";

/** The W3C headers of these names. */
export interface Trace {
  traceparent?: string;
  tracestate?: string;
  baggage?: string;
}

/** The job in which the client runs. */
export interface Parent extends Trace {
  jobId?: string;
  node?: string;
  /** Only in a pool with the setting calls. */
  token?: string;
  /** When the job's time is up, by performance.now. */
  deadline?: number;
  /** Aborts when the job is canceled. */
  signal?: AbortSignal;
  /** Aborts when the web request that is being handled no longer wants its work. Its reason is a text. */
  visit?: AbortSignal;
}

/** The worker helper sets this global to a function that returns the job of its caller. */
const currentJob = Symbol.for("tandem.currentJob");

/** Returns the job of the calling handler or of this program, and the request of the middleware. */
export function findParent(): Parent {
  const find = Reflect.get(globalThis, currentJob) as (() => Parent | undefined) | undefined;
  const parent = find?.() ?? {
    jobId: variable("TANDEM_JOB_ID"),
    node: variable("TANDEM_JOB_NODE"),
    token: variable("TANDEM_JOB_TOKEN"),
    traceparent: variable("TRACEPARENT"),
    tracestate: variable("TRACESTATE"),
    baggage: variable("BAGGAGE"),
  };
  // What a job starts after its cancel is cleanup, which neither that cancel nor the deadline may end.
  const cleanup = parent.signal?.aborted ? { signal: undefined, deadline: undefined } : {};
  return { ...parent, ...cleanup, visit: currentVisit() };
}

/** Returns the header that ties a request to the job. */
export function parentHeader({ jobId, node }: Parent): string | undefined {
  return jobId && node && `${jobId}@${encodeURIComponent(node)}`;
}
