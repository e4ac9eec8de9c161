// Tests against a real cluster. e2e/typescript_test.go starts it, installs the package and runs them.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { connect, createServer } from "node:net";
import { describe, test } from "node:test";
import { pathToFileURL } from "node:url";

import { Client, newRunId } from "tandem-actors";
import { fromDisk, toDisk } from "tandem-actors/disk";

import { examplesOf, run } from "./examples.js";
import { all, decode, eventually, isGone, reasonOf, sleeper } from "./helpers.js";

const client = (globalThis.client = new Client());
const sh = (script, options) => client.exec("sh", [script], options);
const isHeld = (name) => eventually(() => client.call("probe/isHeld", name));

test("any key addresses an entity", async () => {
  for (const key of ["", "..", "a/b 100% é ", "x".repeat(1000)]) {
    await assert.rejects(client.call(`entity:room:${encodeURIComponent(key)}/say`, "hi"), /entities of kind "room"/);
  }
});

test("runs and errors have their links", async () => {
  const started = await client.start("probe/reject");
  assert.match(started.link, new RegExp(`^http://[^/]+/runs/${started.id}$`));
  assert.equal((await client.wait(started)).link, started.link);
  await assert.rejects((await client.attach(started)).result(), { link: started.link });
  const link = /^http:\/\/[^/]+\/explain\/[-0-9a-f]{36}$/;
  await assert.rejects(client.call("probe/reject"), { link });
  await assert.rejects(sh("exit 3"), { name: "ExitError", link });
  await assert.rejects(client.call("nobody/run"), { link: "" });
});

describe("docs/typescript.md", () => {
  const examples = examplesOf(fs.readFileSync("node_modules/tandem-actors/docs/typescript.md", "utf8"));
  assert.ok(examples.length >= 9);
  for (const [i, example] of examples.entries()) {
    test(example.title, async () => {
      const printed = await run(example, (source) => {
        fs.writeFileSync(`example${i}.mjs`, source);
        return import(pathToFileURL(`example${i}.mjs`));
      });
      assert.deepEqual(printed, example.prints);
    });
  }
});

test("a function of a worker keeps large integers exact", async () => {
  assert.equal(await client.call("demo/square", 10n ** 16n + 1n), 100000000000000020000000000000001n);
});

test("a queued call returns bytes as bytes, and text as text", async () => {
  const queued = { retries: 1 };
  assert.deepEqual(await client.call("probe/decoded", "AP8B", queued), new Uint8Array([0, 255, 1]));
  assert.deepEqual(await client.call("probe/decoded", "", queued), new Uint8Array());
  assert.equal(await client.call("probe/same", "AP8B", queued), "AP8B");
});

test("text for a program that UTF-8 cannot hold fails the job", async () => {
  for (const options of [{ input: "\ud83d" }, { send: { "a.txt": "\ud83d" } }]) {
    await assert.rejects(sh("cat", options), { name: "TypeError", message: /surrogate/ });
  }
});

test("map takes a function, and exec collects fetched files", async () => {
  const pack = (input, signal) => client.exec("gzip", ["a.txt"], { send: { "a.txt": input }, fetch: ["*.gz"], signal });
  const results = await all(client.map(pack, ["a", "bb"]));
  assert.deepEqual(results.map(({ files }) => [...files.keys()]), [["a.txt.gz"], ["a.txt.gz"]]);
});

describe("values", () => {
  test("bytes arrive as they were sent", async () => {
    const bytes = new Uint8Array(randomBytes(300_000));
    assert.deepEqual(await client.call("probe/same", bytes), bytes);
    assert.deepEqual(await client.call("probe/same", new Blob([bytes])), bytes);
    assert.deepEqual(await client.call("probe/same", { in: Buffer.from("hi") }), { in: "aGk=" });
  });

  test("a number stays a number, and a BigInt a BigInt", async () => {
    const values = [2 ** 53, -(2 ** 60), 1e16, 1.2345e20, 1e21, Number.MAX_VALUE, 0.1 + 0.2, 2n ** 53n, -(10n ** 21n)];
    assert.deepEqual(await client.call("probe/types", values), values.map((value) => typeof value));
    for (const value of [...values, values, { in: 1e16 }]) assert.deepEqual(await client.call("probe/same", value), value);
    assert.deepEqual(await all(await client.stream("probe/mirror", null, { input: values })), values);
    assert.deepEqual((await client.wait(await client.start("probe/same", values))).result, values);
  });

  test("messages keep their order and bounds, also if nobody awaits send", async () => {
    const messages = [1, new Uint8Array([10, 0]), new Uint8Array(), new Uint8Array(200_000), "a\nb", null, 2n ** 64n];
    const job = await client.stream("probe/mirror");
    const [values] = await Promise.all([all(job), ...messages.map((each) => job.send(each)), job.endInput()]);
    assert.deepEqual(values, messages);
    await assert.rejects(job.send(1), { name: "InputClosed" });
  });

  test("the worker learns for whom the client asks", async () => {
    assert.match((await new Client({ onBehalfOf: "Zoë 李" }).call("probe/info")).caller, /\/Zoë 李$/);
  });

  test("a failed run has its error", async () => {
    const { id, error } = await client.wait(await client.start("probe/reject", null, { queue: true }));
    assert.equal(error.type, "bad_request");
    assert.match(error.message, /not this/);
    assert.match(error.source, /^probe@/);
    assert.deepEqual((await client.getRun(id)).error, error);
  });

  test("errors have their classes", async () => {
    await assert.rejects(client.call("nobody/there"), { name: "NotFound", code: "actor-not-found", begun: false });
    await assert.rejects(client.call("probe/reject"), { name: "BadRequest", message: "not this" });
    await assert.rejects(client.call("probe/mirror"), { name: "BadRequest", code: "streams" });
    await assert.rejects(new Client({ token: "wrong" }).call("probe/same"), { name: "Denied", status: 401 });
    await assert.rejects(client.exec("seq", ["1"], { env: { A: "b" } }), { name: "Denied", begun: false });
    await assert.rejects(sh("echo oops >&2; exit 3"), { name: "ExitError", status: 3, stderr: "oops\n" });
    await assert.rejects(sh("true", { fetch: ["missing"] }), { name: "NotFound", code: "fetch" });
    await assert.rejects(client.getRun(randomUUID()), { name: "NotFound" });
  });
});

describe("work ends with its scope", { concurrency: true }, () => {
  test("break says why, and returns when the process is gone", async () => {
    for await (const value of await client.stream("probe/hold", "break")) if (value) break;
    assert.match(await reasonOf(client, "break"), /left its loop/);
    const { output, pid } = await sleeper(client);
    await output.return();
    await eventually(() => isGone(client, pid));
  });

  test("abort throws its reason and tells it to the worker", async () => {
    const stop = new AbortController();
    const failure = client.call("probe/wait", "abort", { signal: stop.signal }).catch((error) => error);
    const { job, pid } = await sleeper(client, { signal: stop.signal });
    await isHeld("abort");
    stop.abort(new Error("café closed"));
    assert.equal(await failure, stop.signal.reason);
    assert.match(await reasonOf(client, "abort"), /café closed/);
    await assert.rejects(job.result(), (error) => error === stop.signal.reason);
    await eventually(() => isGone(client, pid));
  });

  test("a timeout leaves no process", async () => {
    for (let timeout = 200, pid = ""; !pid; timeout *= 2) { // On a busy machine, the program may not have started.
      const stdout = (chunk) => (pid += decode(chunk));
      await assert.rejects(sh("sleep 1000 & echo $!; wait", { timeout, stdout }), { name: "Timeout" });
      if (pid) await eventually(() => isGone(client, Number(pid)));
    }
  });

  test("kill -9 of the client leaves no process", async () => {
    const code = `import { Client } from "tandem-actors";
      await new Client().exec("sh", ["sleep 1000 & echo $!; wait"], { stdout: process.stdout });`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", code]);
    child.stderr.pipe(process.stderr);
    const pid = Number(await once(child.stdout, "data"));
    assert.equal(await isGone(client, pid), false);
    child.kill("SIGKILL");
    await eventually(() => isGone(client, pid));
  });

  test("a cancel by somebody else names the canceller", async () => {
    const job = await client.stream("probe/hold", "other");
    await new Client({ onBehalfOf: "bob" }).cancel(job.id, { reason: "my turn" });
    await assert.rejects(all(job), { name: "Canceled", canceller: /\/bob@/, reason: "my turn" });
  });

  test("cancel gets through while neither side reads", async () => {
    const zeros = new ReadableStream({ pull: (stream) => stream.enqueue(new Uint8Array(65536)) });
    const job = await client.spawn("sh", ["yes"], { input: zeros });
    await job[Symbol.asyncIterator]().next();
    await job.cancel({ reason: "enough" });
    await assert.rejects(job.result(), { name: "Canceled", reason: "enough" });
  });

  test("input that fails cancels the work instead of ending its input", async () => {
    await assert.rejects(sh("cat", { input: fs.createReadStream("missing") }), { code: "ENOENT" });
    await assert.rejects(sh("cat", { input: fs.createReadStream("missing"), send: {} }), { code: "ENOENT" });
    await assert.rejects(sh("cat", { send: fromDisk("missing") }), { code: "ENOENT" });
    await assert.rejects(sh("yes", { stdout: fs.createWriteStream("missing/file") }), { code: "ENOENT" });
  });

  test("a failure in map cancels the other jobs", async () => {
    const work = (name, signal) => name ? client.call("probe/wait", name, { signal })
      : isHeld("map").then(() => client.call("probe/reject"));
    await assert.rejects(all(client.map(work, ["map", ""])), { name: "BadRequest" });
    assert.match(await reasonOf(client, "map"), /another job .* has failed: not this/);
  });

  test("a job passes on its deadline and its cancel, and its worker stays", async () => {
    const pid = await client.call("probe/pid");
    const { deadlineMs } = await client.call("probe/relay", ["info"], { timeout: 100_000 });
    assert.ok(deadlineMs > 0 && deadlineMs <= 100_000, String(deadlineMs));
    const stop = new AbortController();
    const bob = new Client({ onBehalfOf: "bob" });
    const failure = bob.call("probe/relay", ["wait", "leaf"], { signal: stop.signal }).catch((error) => error);
    await isHeld("leaf");
    stop.abort("changed my mind");
    assert.equal(await failure, "changed my mind");
    assert.match(await reasonOf(client, "leaf"), /\/bob@.*changed my mind/);
    assert.equal(await client.call("probe/pid"), pid);
  });
});

describe("the token of a job", () => {
  test("jobs that share a client act for their own callers", async () => {
    const found = await Promise.all(["ann", "bob"].map((onBehalfOf) => client.call("caller/callers", null, { onBehalfOf })));
    assert.deepEqual(found.map((all) => all.map((name) => name.split("/")[1])), [Array(4).fill("ann"), Array(4).fill("bob")]);
  });

  test("a cancel has the token of the job that has started the work", async () => {
    const held = client.call("caller/held", "job token");
    await isHeld("job token");
    await client.call("caller/stop", "from another job");
    assert.equal(await held, "from another job");
    assert.match(await reasonOf(client, "job token"), /from another job/);
  });

  test("a job for the owner of its pool uses lists, cancels, groups and batches", async () => {
    const label = randomUUID();
    const run = await client.start("probe/info", null, { label, delay: 3_600_000 });
    await client.wait(await client.start("probe/pid", null, { label }));
    await assert.rejects(client.call("caller/manage", label), /the token of a job does not allow/);
    const { canceled, last } = await client.call("owned/manage", label);
    assert.deepEqual(canceled, [run.id]);
    assert.deepEqual([(await client.wait(run)).state, (await client.wait(last)).state], ["canceled", "ok"]);
  });

  test("it is only for jobs and for the actors in calls, and is not printed", async () => {
    const refusals = ["this code runs for no job, or for one that has ended", "not-allowed", false];
    assert.deepEqual(await client.call("caller/refusals"), refusals);
  });
});

describe("files", () => {
  test("input and output larger than every buffer flow at once", async () => {
    const [sent, received] = [createHash("sha1"), createHash("sha1")];
    function* input() {
      const chunk = randomBytes(700_001); // The generator uses it again.
      for (let i = 0; i < 40; i++) {
        sent.update(chunk.fill(i, 0, 1000));
        yield chunk;
      }
    }
    await sh("cat", { input: input(), stdout: new WritableStream({ write: (chunk) => void received.update(chunk) }) });
    assert.equal(received.digest("hex"), sent.digest("hex"));
  });

  test("a program may end without reading all of its input", async () => {
    const endless = new ReadableStream({ pull: (stream) => stream.enqueue("y\n".repeat(10_000)) });
    assert.equal((await sh("head -n 1", { input: endless })).text, "y\n");
  });

  test("a tree goes to the job and back", async () => {
    const odd = `tree/${"é ".repeat(60)}/a\nb`;
    fs.mkdirSync(odd.slice(0, -4), { recursive: true });
    fs.mkdirSync("tree/empty");
    fs.writeFileSync(odd, "odd");
    fs.writeFileSync("tree/run", "#!/bin/sh\ncat", { mode: 0o755 });
    fs.symlinkSync("run", "tree/link");
    fs.symlinkSync("/bin/sh", "tree/leads out");
    const files = { send: fromDisk("tree"), fetch: ["tree"], into: toDisk("back") };
    assert.equal((await sh("tree/link", { input: "in", ...files })).text, "in");
    assert.equal(fs.readFileSync(`back/${odd}`, "utf8"), "odd");
    assert.equal(fs.readlinkSync("back/tree/link"), "run");
    assert.ok(!fs.existsSync("back/tree/leads out"));
    assert.ok(fs.statSync("back/tree/run").mode & 0o100);
    assert.ok(fs.statSync("back/tree/empty").isDirectory());
  });

  test("a spawned program gets files, and then what is sent", async () => {
    const job = await client.spawn("sh", ["cat a.txt -"], { send: [new File(["one "], "a.txt")] });
    await job.send("two");
    await job.endInput();
    assert.equal((await all(job)).map(({ data }) => decode(data)).join(""), "one two");
    assert.equal((await job.result()).status, 0);
  });
});

describe("runs", () => {
  test("attach loses and repeats nothing if its connection breaks", async (t) => {
    const { hostname, port } = new URL(process.env.TANDEM_GATEWAY);
    const sockets = [];
    const proxy = createServer((near) => {
      const far = connect(port, hostname);
      sockets.push(near.on("error", () => {}), far.on("error", () => {}));
      near.pipe(far).pipe(near);
    }).listen(0, "127.0.0.1");
    const cut = () => sockets.splice(0).forEach((socket) => socket.destroy());
    t.after(() => cut(proxy.close()));
    await once(proxy, "listening");
    const { id } = await client.start("probe/mirror");
    const direct = await client.attach(id);
    const job = await new Client({ url: `127.0.0.1:${proxy.address().port}` }).attach(id);
    const values = [];
    await direct.send(1);
    for await (const n of job) {
      values.push(n);
      cut();
      await (n < 3 ? direct.send(n + 1) : direct.endInput());
    }
    assert.deepEqual(values, [1, 2, 3]);
    assert.deepEqual(await all(await client.attach(id, { after: job.seq - 1 })), [3]);
  });

  test("leaving a run does not cancel it, but cancel does", async () => {
    const { id } = await client.start("probe/hold", "run", { key: "clé" });
    assert.equal((await client.start("probe/hold", "run", { key: "clé" })).id, id);
    for await (const value of await client.attach(id)) if (value) break;
    assert.deepEqual(await all(await client.attach(id, { follow: false })), ["holding"]);
    await assert.rejects(client.wait(id, { timeout: 1 }), { name: "Timeout" });
    const job = await client.attach(id);
    await job.cancel({ reason: "late" });
    await assert.rejects(job.result(), { name: "Canceled", reason: "late" });
    assert.equal((await client.wait(id)).state, "canceled");
  });

  test("a run replaces the older one of its group", async () => {
    const group = `é ${randomUUID()}%`;
    const older = await client.startExec("sh", ["echo $$; sleep 1000"], { group, priority: -3 });
    assert.deepEqual([older.group, older.priority], [group, -3]);
    const job = await client.attach(older);
    const pid = decode((await job[Symbol.asyncIterator]().next()).value.data);
    const newer = await client.startExec("sh", [`! kill -0 ${pid}`], { group, replace: true });
    await assert.rejects(job.result(), { name: "Canceled", reason: `replaced by run ${newer.id.slice(-8)}` });
    assert.equal((await client.wait(newer)).state, "ok");
  });

  test("a batch says how many of its jobs have no run", async () => {
    const batch = randomUUID();
    await client.setBatchSize(batch, 3);
    await client.startExec("sh", ["true"], { batch, queue: true });
    const { size, missing } = await client.getBatch(batch);
    assert.deepEqual([size, missing], [3, 2]);
  });

  test("a batch is paused, limited and repeated", async () => {
    const options = { batch: randomUUID(), label: `a/é ${randomUUID()}`, atOnce: 1 };
    const { batch, label } = options;
    const first = await client.startExec("sh", ["sleep 1000"], options);
    const second = await client.startExec("sh", ["exit 3"], options);
    await eventually(async () => (await client.getRun(first)).state === "running");
    assert.equal((await client.pauseBatch(label)).paused, true);
    assert.equal((await client.limitBatch(batch, 0)).at_once, undefined);
    await client.cancel(first);
    assert.equal((await client.getRun(second)).state, "queued");
    assert.equal((await client.resumeBatch(batch)).paused, false);
    await eventually(async () => (await client.getBatch(batch)).over);
    const { queued, left_out } = await client.retryBatch(batch);
    assert.deepEqual([queued, left_out], [1, { canceled: 1 }]);
    await eventually(async () => (await client.getBatch(label)).repeated === 1);
  });

  test("the runs of a batch are queued, listed and canceled together", async () => {
    const options = { queue: true, batch: randomUUID(), label: "nuit d'été" };
    const failing = await client.startExec("sh", ["echo out; exit 4"], options);
    const sleeping = await client.startExec("sh", ["sleep 1000"], options);
    const output = [];
    await assert.rejects(async () => {
      for await (const { stream, data } of await client.attach(failing.id)) output.push(stream, decode(data));
    }, { name: "ExitError", status: 4 });
    assert.deepEqual(output, ["stdout", "out\n"]);
    await client.cancel(options.batch, { reason: "all of it" });
    assert.equal((await client.wait(sleeping.id)).reason, "all of it");
    const first = await client.runs({ label: options.label, since: "1h", limit: 1 });
    const second = await client.runs({ label: options.label, after: first.next });
    assert.deepEqual([...first.runs, ...second.runs].map((each) => each.id), [sleeping.id, failing.id]);
  });
});

describe("background work", { concurrency: true }, () => {
  test("a run and a call are retried as their function says", async () => {
    const id = newRunId();
    await client.start("probe/flaky", null, { id });
    const { result, attempts, progress } = await client.wait(id);
    assert.deepEqual([result, attempts[0].state, progress], [2, "error", { done: 2, total: 2, text: "é" }]);
    assert.equal(await client.call("probe/flaky", null, { priority: 1 }), 2);
    const failed = await client.wait(await client.start("probe/flaky", null, { retries: 0 }));
    assert.equal((await client.retry(failed)).repeats, failed.id);
  });

  test("a run reads the list for which it has waited, and one cancel stops a chain", async () => {
    const [a, b] = await Promise.all(["a", "b"].map((text) => client.start("probe/same", text, { queue: true })));
    const gather = (after) => client.start("probe/gather", null, { after, afterAny: true });
    const long = [...Array(100).fill(a), a.id.replaceAll("-", "")];
    for (const [after, want] of [[[], ""], [[b, a.id, b], "bab"], [long, "a".repeat(101)]]) {
      assert.equal((await client.wait(await gather(after))).result.join(""), want);
    }
    const large = await client.start("probe/same", 2n ** 60n + 1n, { queue: true });
    assert.deepEqual((await client.wait(await gather(large))).result, [2n ** 60n + 1n]);
    const first = await client.start("probe/same", null, { delay: 3_600_000 });
    assert.deepEqual(await client.cancel(await gather([a, first]), { chain: true }), { canceled: 1, goOn: 0 });
    assert.equal((await client.wait(await gather(first))).result, "canceled");
  });

  test("the cancel of a tree reaches what an ended run has queued", async () => {
    const root = await client.wait(await client.start("probe/fork", null, { queue: true }));
    const last = await client.start("probe/flaky", null, { after: root.result, afterAny: true });
    assert.deepEqual(await client.cancel(root, { tree: false }), { canceled: 0, goOn: 1 });
    assert.deepEqual(await client.cancel(root, { tree: true }), { canceled: 1, goOn: 0 });
    assert.equal((await client.wait(root, { tree: true })).tree.failed, 1);
    assert.equal((await client.wait(last)).result, "canceled");
  });

  test("a schedule is added, paused, run and removed", async () => {
    await client.addSchedule("yearly", "probe/same", { cron: "@yearly", arg: 7 });
    assert.equal((await client.pauseSchedule("yearly")).paused, true);
    assert.equal((await client.wait((await client.runSchedule("yearly")).last_run)).result, 7);
    await client.removeSchedule("yearly");
    assert.deepEqual(await client.schedules(), []);
  });
});

test("a caller can see what a function prints", async () => {
  let printed = "";
  const onLog = ({ stream, data }) => (printed += `${stream} ${decode(data)}`);
  assert.equal(await client.call("probe/say", "é", { onLog }), "é");
  assert.equal(await client.call("probe/say", "queued", { onLog, priority: 1 }), "queued");
  const run = await client.start("probe/say", "run");
  assert.deepEqual(await all(await client.attach(run)), []);
  assert.deepEqual(await all(await client.attach(run, { onLog })), []);
  assert.equal(printed, "stdout é\nstdout queued\nstdout run\n");
});
