// How a client finds `tandem local` and saved clusters. These tests need no cluster.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { createServer } from "node:net";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { after, beforeEach, describe, test } from "node:test";
import { rootCertificates } from "node:tls";
import { inspect } from "node:util";

import { Client } from "tandem-actors";

import { all, eventually } from "./helpers.js";
import { stopClock } from "./mock.js";

const { choose } = await import(new URL("saved.js", import.meta.resolve("tandem-actors")));
const { protocolsFor } = await import(new URL("pin.js", import.meta.resolve("tandem-actors")));

const secret = "admin~secret";
const root = fs.mkdtempSync(join(tmpdir(), "tandem-"));
after(() => fs.rmSync(root, { recursive: true }));

beforeEach(() => {
  for (const name in process.env) if (/^(TANDEM_.*|GATEWAY|REGISTRAR_ADDR)$/.test(name)) delete process.env[name];
  process.env.XDG_CONFIG_HOME = process.env.HOME = fs.mkdtempSync(join(root, "config-"));
});

function write(name, content) {
  const directory = join(process.env.XDG_CONFIG_HOME, "tandem");
  fs.mkdirSync(directory, { recursive: true });
  fs.writeFileSync(join(directory, name), typeof content === "string" ? content : JSON.stringify(content));
  return join(directory, name);
}

const save = (clusters, current = "a") => write("clusters.json", { version: 1, current, clusters, unknown: [] });
const local = (fields) =>
  write("local.json", { version: 1, host: hostname(), pid: process.pid, gateway: "127.0.0.1:3", new: [], ...fields });
const two = { b: { gateway: "127.0.0.1:2" }, a: { gateway: "127.0.0.1:1" } };

/** Returns the port of the gateway that a client takes. Nothing is sent there. */
const chosen = ({ url, use } = {}) => Number(choose(url, use).url.port);

/** Starts a server for one test, and returns its address. */
async function listening(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections?.());
  return `127.0.0.1:${server.address().port}`;
}

/** Returns the address of a server that has ended before anybody has connected to it. */
async function ended(t) {
  const server = createServer();
  const address = await listening(t, server);
  await once(server.close(), "close");
  return address;
}

const ndjson = { "Content-Type": "application/x-ndjson" };
const end = (response, result) => response.writeHead(200, ndjson).end(JSON.stringify({ type: "end", result }) + "\n");

/** Answers a call with its Authorization. The endpoint "refuse" refuses that, and "drop" and "cut" break off. */
function mock({ url, headers }, response) {
  if (url.endsWith("/drop")) return response.destroy();
  if (url.endsWith("/cut")) return response.writeHead(200, ndjson).write("\n", () => response.destroy());
  if (!url.endsWith("/refuse")) return end(response, headers.authorization ?? "none");
  response.writeHead(401, { "Content-Type": "application/problem+json" });
  response.end(JSON.stringify({ status: 401, code: "token", detail: "unknown token" }));
}

test("each source overrides the earlier ones", () => {
  assert.throws(() => new Client(), /run `tandem local` or `tandem login`/);
  save(two);
  assert.equal(chosen(), 1);
  local();
  assert.equal(chosen(), 3);
  process.env.TANDEM_USE = "b";
  assert.equal(chosen(), 2);
  for (const name of ["REGISTRAR_ADDR", "TANDEM_CLUSTER"]) {
    process.env[name] = "127.0.0.1:9";
    assert.throws(chosen, new RegExp(`set .TANDEM_GATEWAY; no local or saved .* because .${name} is set`));
  }
  for (const [name, port] of [["GATEWAY", 4], ["TANDEM_GATEWAY", 5]]) {
    process.env[name] = `127.0.0.1:${port}`;
    assert.equal(chosen(), port);
  }
  assert.deepEqual([{ url: "127.0.0.1:6" }, { use: "a" }, { use: "local" }].map(chosen), [6, 1, 3]);
  assert.throws(() => new Client({ url: "127.0.0.1:6", use: "a" }), /not both/);
});

test("an unknown name never means another cluster", () => {
  assert.throws(() => new Client({ use: "a" }), /has saved no cluster/);
  save(two);
  assert.throws(() => new Client({ use: "local" }), /`tandem local` does not run; saved are a, b/);
  local();
  process.env.TANDEM_USE = "constructor";
  assert.throws(() => new Client(), /TANDEM_USE names "constructor", .* saved are a, b/);
});

test("a local cluster counts only while it runs here", (t) => {
  save(two);
  for (const fields of [{ host: "another" }, { pid: 2 ** 31 - 1 }]) {
    local(fields);
    assert.equal(chosen(), 1);
  }
  local();
  t.mock.method(process, "kill", () => assert.fail("EPERM"));
  assert.equal(chosen(), 1);
});

test("without a current cluster, none is taken", () => {
  write("clusters.json", { version: 1, clusters: two });
  assert.throws(chosen, /tandem login/);
  save(two, "gone");
  assert.throws(chosen, /clusters\.json: choose one with `tandem use`; saved are a, b/);
});

test("only an absolute $XDG_CONFIG_HOME counts", () => {
  process.env.XDG_CONFIG_HOME = join(process.env.HOME, ".config");
  save(two);
  process.env.XDG_CONFIG_HOME = "relative";
  assert.equal(chosen(), 1);
  delete process.env.XDG_CONFIG_HOME;
  assert.equal(chosen(), 1);
});

test("a damaged file is named and never quoted", () => {
  function check(file) {
    assert.throws(() => new Client(), (error) => error.message.includes(file) && !inspect(error).includes("secret"));
    assert.equal(chosen({ url: "127.0.0.1:6" }), 6);
  }
  for (const name of ["clusters.json", "local.json"]) {
    for (const content of ["", secret, `{"version":1,"token":"${secret}`, null, [secret], {}, { version: 2 }]) {
      check(write(name, content));
    }
    fs.rmSync(write(name, ""));
  }
  for (const clusters of [[secret], { a: secret }, { a: { token: secret } }]) check(save(clusters));
  check(save(two, [secret]));
  for (const field of ["gateway", "token", "ca"]) {
    for (const value of [[secret], `a:${secret}\nb`]) {
      check(save({ a: { gateway: "https://127.0.0.1:1", [field]: value } }));
    }
  }
  for (const pid of [0, -1, 2 ** 31, 1.5, true, secret, null]) check(local({ pid }));
  const file = local();
  fs.rmSync(file);
  fs.mkdirSync(file);
  check(file);
});

test("a saved token goes only to its own cluster", async (t) => {
  const gateway = await listening(t, http.createServer(mock));
  const sent = (options) => new Client(options).call("a/b");
  save({ a: { gateway, token: secret }, b: { gateway } });
  assert.equal(await sent(), `Bearer ${secret}`);
  for (const options of [{ use: "b" }, { url: gateway }, { token: "" }]) assert.equal(await sent(options), "none");
  assert.equal(await sent({ headers: { authorization: "Basic mine" } }), "Basic mine");
  process.env.TANDEM_GATEWAY = gateway;
  assert.equal(await sent(), "none");
  process.env.TANDEM_TOKEN_FILE = write("token", "file");
  assert.notEqual(await sent({ use: "a" }), "Bearer file"); // It is the token of that gateway.
  delete process.env.TANDEM_GATEWAY;
  assert.equal(await sent({ use: "a" }), "Bearer file");
  process.env.TANDEM_TOKEN = "variable";
  assert.equal(await sent({ use: "a" }), "Bearer variable");
  assert.equal(await sent({ use: "a", token: () => "given" }), "Bearer given");
});

test("a program of a pool uses the token of its job, unless it is given another", async (t) => {
  const [forJobs, other] = [await listening(t, http.createServer(mock)), await listening(t, http.createServer(mock))];
  const sent = (options) => new Client(options).call("a/b");
  assert.throws(() => new Client({ use: "job" }), /no pool with the setting calls/);
  save({ a: { gateway: other, token: secret } });
  Object.assign(process.env, { TANDEM_JOB_GATEWAY: forJobs, TANDEM_JOB_TOKEN: "job" });
  const options = [{}, { parent: false }, { url: other }, { use: "a" }, { token: "own" }];
  const tokens = ["Bearer job", "Bearer job", "none", `Bearer ${secret}`, "Bearer own"];
  assert.deepEqual(await Promise.all(options.map(sent)), tokens);
  await assert.rejects(new Client().call("a/refuse"), { name: "Denied", hint: /only while it runs/ });
  process.env.TANDEM_GATEWAY = other;
  assert.deepEqual([await sent(), await sent({ use: "job" })], ["none", "Bearer job"]);
  process.env.TANDEM_USE = "job";
  assert.equal(await sent(), "Bearer job");
  assert.throws(() => new Client({ use: "job", token: "own" }), /not both/);
});

test("a client takes a new saved token, but only that of its own gateway", async (t) => {
  const gateway = await listening(t, http.createServer(mock));
  let now = 0;
  t.mock.method(performance, "now", () => now);
  save({ a: { gateway, token: "one" } });
  const client = new Client();
  for (const a of [{ gateway, token: "two" }, { gateway: "127.0.0.1:1", token: "three" }]) {
    save({ a });
    now += 1000;
    assert.equal(await client.call("a/b"), "Bearer two");
  }
});

test("a client follows the local cluster only when that has ended", async (t) => {
  const start = async (token) => local({ gateway: await listening(t, http.createServer(mock)), token });
  local({ gateway: await listening(t, http.createServer(mock)), token: "first", pid: process.ppid });
  const client = new Client();
  await start("second");
  assert.equal(await client.call("a/b"), "Bearer first");
  t.mock.method(process, "kill", (pid) => pid === process.pid || assert.fail("ESRCH"));
  assert.equal(await client.call("a/b"), "Bearer second");
});

test("a client that cannot reach the local cluster takes the next one, but no saved one", async (t) => {
  const gateway = await listening(t, http.createServer(mock));
  save({ a: { gateway, token: "production" } });
  const file = local({ gateway: await ended(t) });
  const [hasty, patient] = [new Client({ retry: 200 }), new Client()];
  fs.rmSync(file);
  await assert.rejects(hasty.call("a/b"), { code: "connect" });
  local({ gateway, token: "next" });
  assert.equal(await patient.call("a/b"), "Bearer next");
});

test("a job has a login only if it names one", async (t) => {
  const gateway = await listening(t, http.createServer(mock));
  Object.assign(process.env, { TANDEM_JOB_NO_LOGIN: "1", TANDEM_USE: "local" });
  for (const announce of [() => save({ a: { gateway, token: secret } }), () => local({ gateway, token: secret, keys: "/k" })]) {
    announce();
    assert.throws(() => new Client(), /the setting calls/);
    assert.equal(await new Client({ token: "own" }).call("a/b"), "Bearer own");
    assert.equal(await new Client({ token: () => undefined }).call("a/b"), "none");
    assert.equal(await new Client({ use: "a" }).call("a/b"), `Bearer ${secret}`);
  }
  local();
  assert.equal(chosen(), 3);
});

test("errors name the local cluster", async (t) => {
  local({ gateway: await listening(t, http.createServer(mock)) });
  await assert.rejects(new Client().call("a/refuse"), { name: "Denied", message: /`tandem local`/ });
  await assert.rejects(new Client().call("a/drop"), { name: "ConnectionLost", message: /`tandem local`/ });
  local({ gateway: await ended(t) });
  await assert.rejects(new Client({ retry: 0 }).call("a/b"), { name: "Unavailable", message: /`tandem local`/ });
});

/** Returns a new authority, and a certificate for 127.0.0.1 with its key. Without openssl, it returns nothing. */
function newAuthority() {
  const create = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
  const openssl = (args) => execFileSync("openssl", `${create} ${args}`.split(" "), { cwd: root, stdio: "pipe" });
  try {
    openssl("-subj /CN=authority -keyout ca.key -out ca.pem");
  } catch (error) {
    if (error.code === "ENOENT") return undefined;
    throw error;
  }
  openssl("-subj /CN=gateway -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key " +
    "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1");
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => fs.readFileSync(join(root, `${name}.pem`), "utf8"));
  return { ca, cert, key };
}

const authority = newAuthority();

describe("with a saved authority", { skip: !authority && "needs openssl" }, () => {
  const { ca, cert, key } = authority ?? {};

  /** Starts a server, and saves it as the current cluster. */
  async function serving(t, handler) {
    const server = https.createServer({ cert, key }, handler);
    const gateway = `https://${await listening(t, server)}`;
    save({ a: { gateway, ca, token: secret } });
    return { server, gateway };
  }

  test("without a login, only a token with its pin reaches a server", async (t) => {
    const tokenFor = (pem) => `alice~tdm_${"A".repeat(26)}.${protocolsFor(pem)[1].slice(-26)}`;
    const serve = async (pair) => `https://${await listening(t, https.createServer({ ...pair, cert: pair.cert + ca }, mock))}`;
    let token = tokenFor(ca);
    const client = new Client({ url: await serve({ cert, key }), token: () => token });
    assert.equal(await client.call("a/b"), `Bearer ${token}`);
    const other = newAuthority(); // Its authority has the same name, and anybody can show the true one.
    const stranger = new Client({ url: await serve({ cert: other.cert, key: other.key }), token });
    await assert.rejects(stranger.call("a/b"), { code: "tls", begun: false });
    token = tokenFor(other.ca);
    await assert.rejects(client.call("a/b"), { code: "tls", begun: false, hint: /token is from its cluster/ });
  });

  test("only that is trusted, and only by the clients of that cluster", async (t) => {
    const { gateway } = await serving(t, mock);
    assert.equal(await new Client().call("a/b"), `Bearer ${secret}`); // Its connection stays open.
    await assert.rejects(new Client({ url: gateway }).call("a/b"), { code: "tls" });
    await assert.rejects(once(https.get(gateway), "response"), /certificate/);
    const plain = `https://${await listening(t, http.createServer(mock))}`;
    for (const a of [
      { gateway, ca: rootCertificates[0] },
      { gateway: gateway.replace("127.0.0.1", "localhost"), ca },
      { gateway: plain, ca },
      { gateway },
    ]) {
      save({ a });
      await assert.rejects(new Client().call("a/b"), { code: "tls", begun: false, message: /saved cluster "a"/ });
    }
  });

  test("any_name applies only to that authority, and only to the clients of that cluster", async (t) => {
    const gateway = (await serving(t, mock)).gateway.replace("127.0.0.1", "localhost");
    save({ a: { gateway, ca, any_name: true } });
    assert.equal(await new Client().call("a/b"), "none"); // Its connection stays open.
    for (const a of [{ gateway, ca }, { gateway, ca: rootCertificates[0], any_name: true }, { gateway, any_name: true }]) {
      save({ a });
      await assert.rejects(new Client().call("a/b"), { code: "tls" });
    }
  });

  /** Saves a cluster with gateways below /a/gateway and /b. Those in the set down close each new connection. */
  async function servingTwo(t) {
    const [paths, down] = [[], new Set()];
    function answer(request, response) {
      paths.push(request.url.split("?")[0]);
      response.setHeader("Connection", "close");
      if (request.url.includes("/contexts/")) return response.end("{}");
      if (!request.url.endsWith("/stream")) return mock(request, response);
      response.writeHead(200, ndjson).write('{"type":"started","context":"id"}\n');
    }
    const start = async (path) => {
      const server = https.createServer({ cert, key }, answer);
      server.on("connection", (socket) => down.has(path) && socket.destroy());
      return `https://${await listening(t, server)}${path}`;
    };
    const plain = `http://${await listening(t, http.createServer(answer))}`;
    const a = { gateway: await start("/a/gateway"), gateways: [plain, await start("/b")], ca, token: secret };
    save({ a });
    return { paths, down, a };
  }

  test("a client fails over, and stays with the gateway that answers", async (t) => {
    const { paths, down } = await servingTwo(t);
    const client = new Client({ retry: 0 });
    for (const away of ["", "/a/gateway", "", "/b"]) {
      down.clear();
      down.add(away);
      assert.equal(await client.call("x/y"), `Bearer ${secret}`);
    }
    down.add("/a/gateway");
    await assert.rejects(client.call("x/y"), { code: "connect", message: /a\/gateway/ });
    assert.deepEqual(paths, ["/a/gateway", "/b", "/b", "/a/gateway"].map((base) => base + "/v1/actors/x/y"));
  });

  test("a request that was sent never fails over", async (t) => {
    const { paths } = await servingTwo(t);
    await assert.rejects(new Client().call("x/drop"), { name: "ConnectionLost" });
    assert.deepEqual(paths, ["/a/gateway/v1/actors/x/drop"]);
  });

  test("input and cancels go to the gateway of the work", async (t) => {
    const { paths, down } = await servingTwo(t);
    const client = new Client();
    const job = await client.stream("x/stream");
    down.add("/a/gateway");
    await client.call("x/y");
    down.clear();
    await job.send(1);
    await job.close();
    assert.deepEqual(paths.slice(1), ["/b/v1/actors/x/y", "/a/gateway/v1/contexts/id/messages", "/a/gateway/v1/contexts/id"]);
  });

  test("without it, there are no further gateways", () => {
    save({ a: { gateway: "https://127.0.0.1:1", gateways: ["https://127.0.0.1:2"] } });
    assert.deepEqual(choose().saved.further, []);
  });

  const isOld = /^v(20\.1[67]|21|22\.[0-8])\./.test(process.version);
  test("it need not be a root", { skip: isOld && "needs Node.js 20.18 or 22.9" }, async (t) => {
    const { gateway } = await serving(t, mock);
    save({ a: { gateway, ca: cert } });
    assert.equal(await new Client().call("a/b"), "none");
  });

  test("errors name the cluster and not its token, and say whether work may have begun", async (t) => {
    await serving(t, mock);
    async function fails(target, expected) {
      const client = new Client({ retry: 0 });
      const call = client.call(target);
      await assert.rejects(call, { message: /saved cluster "a"/, ...expected });
      assert.doesNotMatch(inspect([client, await call.catch((e) => e)], { depth: null, showHidden: true }), /secret/);
    }
    await fails("a/refuse", { name: "Denied", hint: /`tandem login` again/ });
    await assert.rejects(new Client({ token: "given" }).call("a/refuse"), { hint: /override a saved one/ });
    for (const target of ["a/drop", "a/drop", "a/cut"]) await fails(target, { name: "ConnectionLost", begun: true });
    save({ a: { gateway: `https://${await ended(t)}`, ca, token: secret } });
    await fails("a/b", { name: "Unavailable", begun: false });
  });

  test("a handshake that gets no answer ends", async (t) => {
    const server = createServer((socket) => socket.on("error", () => {}).resume());
    save({ a: { gateway: `https://${await listening(t, server)}`, ca } });
    const tick = stopClock(t);
    const call = new Client({ retry: 0 }).call("a/b");
    await once(server, "connection");
    await Promise.all([tick(10_000), assert.rejects(call, { name: "Unavailable", message: /timed out/ })]);
  });

  test("bodies and headers arrive whole, on one connection", async (t) => {
    const hash = (data) => createHash("sha256").update(data).digest("hex");
    const { server } = await serving(t, async (request, response) => {
      const user = Buffer.from(request.headers["x-tandem-for"], "latin1").toString();
      end(response, [user, hash(Buffer.concat(await all(request)))]);
    });
    let connections = 0;
    server.on("connection", () => connections++);
    const [client, data] = [new Client({ onBehalfOf: "zoë 語" }), randomBytes(1 << 20)];
    const flush = () => new Promise((resolve) => setTimeout(resolve, 100));
    const endsLate = new Blob([data]);
    endsLate.stream = () => new Blob([data]).stream().pipeThrough(new TransformStream({ flush }));
    const blobs = [[endsLate, data], [new Blob([data, ""]), data], [new Blob([]), ""]];
    for (const [arg, sent] of [["é", '"é"'], ...blobs, [data, data]]) {
      assert.deepEqual(await client.call("a/b", arg), ["zoë 語", hash(sent)]);
    }
    assert.equal(connections, 1);
  });

  test("a redirect is not followed, and an empty answer is no gateway's", async (t) => {
    const statuses = [307, 204];
    await serving(t, (_, response) => response.writeHead(statuses.shift(), { Location: "/elsewhere" }).end());
    while (statuses.length > 0) await assert.rejects(new Client().call("a/b"), { code: "http", status: statuses[0] });
  });

  test("a slow reader holds back the stream, and leaving it closes the connection", async (t) => {
    const frame = `{"type":"value","size":65536}\n${"x".repeat(65536)}`;
    let [sent, isClosed] = [0, false];
    await serving(t, async ({ method }, response) => {
      if (method === "DELETE") return response.destroy();
      response.on("close", () => (isClosed = true));
      response.writeHead(200, ndjson).write('{"type":"started","context":"abcdef"}\n');
      for (; sent < 2000; sent++) if (!response.write(frame)) await once(response, "drain");
    });
    const job = await new Client({ retry: 0 }).stream("a/b");
    for (let before = -1; sent !== before; await new Promise((resolve) => setTimeout(resolve, 100))) before = sent;
    assert.ok(sent < 2000, "the client has read everything");
    await job.close().catch(() => {});
    await eventually(() => isClosed);
  });
});
