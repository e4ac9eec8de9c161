// The worker of traces.test.js. With the argument "bare", it registers no propagator.
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

import { Client } from "tandem-actors";
import { serve } from "tandem-actors/worker";

const require = createRequire(import.meta.url);
const { propagation, trace } = require("@opentelemetry/api");
const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require("@opentelemetry/sdk-trace-node");

const exporter = new InMemorySpanExporter();
const tracer = trace.getTracer("test");
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register(process.argv[2] === "bare" ? { propagator: null } : {});

function seen() {
  trace.getActiveSpan()?.setAttribute("a", 1).addEvent("b");
  const parent = tracer.startSpan("query").parentSpanContext;
  return { parent: parent && `00-${parent.traceId}-${parent.spanId}-01`, user: propagation.getActiveBaggage()?.getEntry("user")?.value };
}

serve({
  plain: seen,
  later: () => sleep(1).then(seen),
  async *generator() {
    yield seen();
    return seen();
  },
  calling: (options) => new Client(options).call("a/b"),
  async *waiting(_, { signal }) {
    tracer.startSpan("before").end();
    const inactive = tracer.startSpan("inactive");
    const aborted = once(signal, "abort");
    tracer.startActiveSpan("active", (span) => aborted.then(() => span.end()));
    signal.addEventListener("abort", () => tracer.startSpan("cleanup").end());
    try {
      yield await sleep(0);
      await aborted;
    } finally {
      inactive.end();
    }
  },
  ended: () => Object.fromEntries(exporter.getFinishedSpans().map((span) => [span.name, [span.spanContext().traceId, span.attributes]])),
});
