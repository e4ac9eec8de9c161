// Finds the active span of OpenTelemetry. Its API keeps what a program registers in a global, so that several copies of it
// work together. The client reads that, and needs no copy.

import { findParent, type Parent, type Trace } from "./parent.js";
import { decode, encode } from "./streams.js";

interface API {
  context?: { active(): { getValue(key: symbol): unknown } };
}

interface Span {
  spanContext(): { traceId: string; spanId: string; traceFlags: number; traceState?: { serialize(): string } };
}

interface Baggage {
  getAllEntries(): [string, { value: string }][];
}

// The limits of W3C Baggage. A gateway ignores all of a larger header.
const maxBaggage = 8192;
const maxMembers = 64;

/** Returns what a request inherits from the calling code. options are those of the client. */
export function inherit(options: { parent?: boolean; headers?: Record<string, string> }): Parent {
  const job = options.parent === false ? {} : findParent();
  return { ...job, ...activeTrace(job, options.headers) };
}

/**
 * Returns what replaces the inherited headers: the active span, and the active baggage added to the inherited one.
 * headers are those of the client. A traceparent among them is more specific than the span. The span and the baggage
 * that the worker has made active do not count: inherited has them, unless the work is not to inherit them.
 */
function activeTrace(inherited: Trace, headers: Record<string, string> | undefined): Trace {
  const api = Reflect.get(globalThis, Symbol.for("opentelemetry.js.api.1")) as API | undefined;
  const context = api?.context?.active();
  if (!context) return {};
  const span = context.getValue(Symbol.for("OpenTelemetry Context Key SPAN")) as Span | undefined;
  const active = context.getValue(Symbol.for("OpenTelemetry Baggage Key")) as Baggage | undefined;
  const given = new Headers(headers);
  const job = findParent();
  const ofJob = new Set(job.baggage?.split(",").map(plainMember));
  const added = (active?.getAllEntries() ?? [])
    .filter(([key, { value }]) => !ofJob.has(`${key}=${value}`))
    .map(([key, { value }]) => `${escape(key)}=${escape(value)}`);
  const baggage = added.length > 0 ? merge([inherited.baggage, ...added, given.get("baggage")]) : inherited.baggage;
  const { traceId = "", spanId = "", traceFlags = 0, traceState } = span?.spanContext() ?? {};
  if (/^0*$/.test(traceId) || /^0*$/.test(spanId) || given.has("traceparent")) return { baggage };
  const flags = (traceFlags & 0xff).toString(16).padStart(2, "0");
  const traceparent = `00-${traceId}-${spanId}-${flags}`;
  return traceparent === job.traceparent ? { baggage } : { traceparent, tracestate: traceState?.serialize(), baggage };
}

/** Returns a member of the header baggage as key=value, without escapes and properties. */
function plainMember(member: string): string {
  try {
    return decodeURIComponent(member.split(";")[0] ?? "");
  } catch {
    return member;
  }
}

/** Returns one header for several. A later member replaces one with its key, and the longest may be left out. */
function merge(headers: (string | null | undefined)[]): string {
  const members = new Map(headers.join().split(",").map((each) => [each.split("=")[0]?.trim(), each.trim()]));
  const kept = [...members.values()].filter(Boolean).sort((a, b) => a.length - b.length).slice(0, maxMembers);
  while (kept.join().length > maxBaggage) kept.pop();
  return kept.join();
}

const escape = (text: string): string => encodeURIComponent(decode(encode(text))); // Half of a surrogate pair would throw.
