// Tests in Chromium, against a gateway of another origin. e2e/typescript_test.go calls each export.
/* global dispatchEvent, PageTransitionEvent */
import { Client } from "tandem-actors";

import { examplesOf, run } from "./examples.js";
import { all, eventually, isGone, reasonOf, sleeper } from "./helpers.js";

function check(got, want) {
  if (want instanceof RegExp ? !want.test(got) : JSON.stringify(got) !== JSON.stringify(want)) {
    throw new Error(`got ${JSON.stringify(got)}, want ${want}`);
  }
}

export async function examples(options) {
  Object.assign(globalThis, { client: new Client(options), options });
  const page = await (await fetch("/node_modules/tandem-actors/docs/typescript.md")).text();
  for (const example of examplesOf(page).filter((each) => !each.needsNode)) {
    const printed = await run(example, (source) => { // A page has no environment that names the gateway.
      const blob = new Blob([source.replace("new Client()", "new Client(options)")], { type: "text/javascript" });
      return import(URL.createObjectURL(blob));
    });
    check(printed, example.prints);
  }
}

export async function files(options) {
  const client = new Client(options);
  const { files } = await client.exec("gzip", ["a.txt"], { send: { "a.txt": "one" }, fetch: ["*.gz"] });
  const output = await all(await client.spawn("gzip", ["-d"], { input: files.get("a.txt.gz") }));
  check(output.map(({ stream, data }) => [stream, new TextDecoder().decode(data)]), [["stdout", "one"]]);
}

export async function largeFile(options) {
  let size = 0;
  const input = new File(["a".repeat(2_200_000)], "a.txt"); // It takes three requests.
  await new Client(options).exec("sh", ["cat"], { input, stdout: (chunk) => (size += chunk.length) });
  check(size, input.size);
}

export async function refusalsCanBeRead(options) {
  check(await new Client({ ...options, token: "wrong" }).call("probe/same").catch((error) => error.name), "Denied");
}

export async function abortLeavesNoProcess(options) {
  const [client, stop] = [new Client(options), new AbortController()];
  const { pid } = await sleeper(client, { signal: stop.signal });
  stop.abort();
  await eventually(() => isGone(client, pid));
}

export async function stopGetsThroughWithMoreJobsThanConnections(options) {
  const client = new Client(options);
  const opening = Array.from({ length: 8 }, (_, i) => client.stream("probe/hold", `many ${i}`));
  await Promise.all(opening.slice(0, 5));
  for (const opened of opening) {
    const job = await opened;
    await client.cancel(job.id, { reason: "Stop" }); // This needs a connection of its own.
    check(await all(job).catch((error) => error.reason), "Stop");
  }
  for (const i of opening.keys()) check(await reasonOf(client, `many ${i}`), /Stop/);
}

export async function stopGetsThroughWithoutASpareConnection(options) {
  const client = new Client({ ...options, connections: Infinity }); // As if another tab had the sixth connection.
  const jobs = await Promise.all(Array.from({ length: 6 }, (_, i) => client.stream("probe/hold", `full ${i}`)));
  await jobs[0].close("Stop");
  check(await reasonOf(client, "full 0"), /Stop|client disconnected/);
  await Promise.all(jobs.map((job) => job.close()));
}

// A real navigation would end these tests, so they send its events themselves.
export async function leavingThePageEndsWorkButNoRun(options) {
  const client = new Client(options);
  const run = await client.start("probe/mirror");
  const [attached, job] = [await client.attach(run), await client.stream("probe/hold", "page")];
  const called = client.call("probe/wait", "page call").catch((error) => error.reason);
  await eventually(() => client.call("probe/isHeld", "page call"));

  dispatchEvent(new PageTransitionEvent("pagehide", { persisted: true }));
  let isBack = false;
  const later = client.call("probe/same", 1).then(() => isBack);
  check(await all(job).catch((error) => [error.name, error.reason]), ["Canceled", "the visitor has left the page"]);
  check(await called, "the visitor has left the page");
  check((await client.getRun(run)).state, "running");

  isBack = true;
  dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }));
  check(await later, true);
  for (const name of ["page", "page call"]) check(await reasonOf(client, name), /left the page|client disconnected/);
  await Promise.all([attached.send(1), attached.endInput()]);
  check(await all(attached), [1]);
}
