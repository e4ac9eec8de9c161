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
import { dirname, join } from "node:path";
import { after, beforeEach, describe, test } from "node:test";
import { rootCertificates } from "node:tls";
import { inspect } from "node:util";

import { Client } from "tandem-actors";

import { readCases, shell, words } from "./cases.js";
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

/** Returns the port of the gateway that a client takes. Nothing is sent there. */
const chosen = () => Number(choose().url.port);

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

const errors = {
  "no cluster": /run `tandem local` or `tandem login`/,
  "another cluster": /set \$TANDEM_GATEWAY; no local or saved .* because \$(TANDEM_CLUSTER|REGISTRAR_ADDR) is set/,
  "both": /not both/,
  "unknown name": /(names "\w+", but no saved .*|clusters\.json: choose one with `tandem use`); saved are a, b/,
  "nothing saved": /has saved no cluster/,
  "no local cluster": /`tandem local` does not run; saved are a, b/,
  "version": /\.json is not of version 1/,
  "unreadable": /cannot read .*local\.json/,
  "damaged": /\.json is damaged/,
  "no gateway": /has no gateway in .*clusters\.json/,
  "token file": /must hold exactly one token/,
  "no job": /runs for no job/,
  "no pool": /no pool with the setting calls/,
  "no login": /does not act with a login .* the setting calls/,
};

const isError = (kind) => (error) => errors[kind].test(error.message) && !inspect(error).includes("secret");

/** Answers a call with the name of the cluster and the token. */
function where({ url, headers }, response) {
  end(response, url.split("/")[1] + (headers.authorization ?? "").replace(/^Bearer/, ""));
}

for (const c of readCases("clusters.txt")) {
  test(c.name, async (t) => {
    const [url, home] = [`http://${await listening(t, http.createServer(where))}`, process.env.HOME];
    const expand = (text) => text.replaceAll("$URL", url).replaceAll("$HOME", home).replaceAll("%20", " ");
    process.chdir(home);
    t.after(() => process.chdir(tmpdir()));
    process.env.XDG_CONFIG_HOME = ".config"; // For write.
    if (c.saved) write("clusters.json", expand(c.saved));
    const pid = c.local === "runs" ? process.pid : 2 ** 31 - 1;
    if (c.local) local({ gateway: `${url}/local`, pid, ...JSON.parse(c["local-fields"]) });
    delete process.env.XDG_CONFIG_HOME;
    shell(c.before);
    for (const [name, value] of words(c.env).map((variable) => variable.split("="))) process.env[name] = expand(value);
    const connect = () => new Client({ url: expand(c.url) || undefined, use: c.use || undefined, token: c.token || undefined });
    const kind = /^error: (.*)/.exec(c.finds)?.[1];
    if (!kind) assert.equal(await connect().call("a/b"), c.finds);
    else if (["token file", "no job"].includes(kind)) await assert.rejects(connect().call("a/b"), isError(kind));
    else assert.throws(connect, isError(kind));
  });
}

test("the process of another user is no local cluster", (t) => {
  save({ a: { gateway: "127.0.0.1:1" } });
  local();
  t.mock.method(process, "kill", () => assert.fail("EPERM"));
  assert.equal(chosen(), 1);
});

test("the authority and the process id are checked before they are used", () => {
  save({ a: { gateway: "https://127.0.0.1:1", ca: `a:${secret}\nb` } });
  assert.throws(chosen, isError("damaged"));
  for (const pid of [-1, 2 ** 31, null]) {
    local({ pid });
    assert.throws(chosen, /local\.json is damaged/);
  }
});

test("an empty token, a function or a header overrides a saved token", async (t) => {
  const sent = (options) => new Client(options).call("a/b");
  save({ a: { gateway: await listening(t, http.createServer(mock)), token: secret } });
  assert.equal(await sent({ token: "" }), "none");
  assert.equal(await sent({ token: () => "given" }), "Bearer given");
  assert.equal(await sent({ headers: { authorization: "Basic mine" } }), "Basic mine");
});

test("a program of a pool uses the token of its job even without a parent", async (t) => {
  Object.assign(process.env, { TANDEM_JOB_GATEWAY: await listening(t, http.createServer(mock)), TANDEM_JOB_TOKEN: "job" });
  assert.equal(await new Client({ parent: false }).call("a/b"), "Bearer job");
  await assert.rejects(new Client().call("a/refuse"), { name: "Denied", hint: /only while it runs/ });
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

test("a function that returns no token gives a job no login", async (t) => {
  const gateway = await listening(t, http.createServer(mock));
  Object.assign(process.env, { TANDEM_JOB_NO_LOGIN: "1" });
  for (const announce of [() => save({ a: { gateway, token: secret } }), () => local({ gateway, token: secret, keys: "/k" })]) {
    announce();
    assert.equal(await new Client({ token: () => undefined }).call("a/b"), "none");
  }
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
    await assert.rejects(client.call("a/b"), { code: "tls", begun: false, hint: /token is whole and from its cluster/ });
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
  async function servingTwo(t, isInTrouble = () => false) {
    const [paths, down] = [[], new Set()];
    function answer(request, response) {
      paths.push(request.url.split("?")[0]);
      response.setHeader("Connection", "close");
      if (request.headers["x-tandem-servers"] === "old") {
        response.setHeader("X-Tandem-Servers", `new ${a.gateway} ${a.gateways.join(" ")}`);
      }
      if (request.headers["x-tandem-failover"] && isInTrouble(request.url)) {
        response.writeHead(503, { "Content-Type": "application/problem+json" });
        return response.end(JSON.stringify({ status: 503, code: "cannot-serve", begun: false }));
      }
      if (request.headers["idempotency-key"] && paths.length === 1) {
        response.writeHead(409, { "Content-Type": "application/problem+json" });
        return response.end(JSON.stringify({ status: 409, code: "key-running" }));
      }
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

  test("an upload that breaks off is sent again, but not once it is complete", async (t) => {
    let count = 0;
    const server = https.createServer({ cert, key }, (request, response) => {
      if (++count === 1) response.destroy();
      else request.resume().on("end", () => response.destroy());
    });
    save({ a: { gateway: `https://${await listening(t, server)}`, ca, token: secret } });
    await assert.rejects(new Client().call("x/y", new Uint8Array(20 << 20)), { name: "ConnectionLost" });
    assert.equal(count, 2);
  });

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

  test("a client learns of new servers from an answer", async (t) => {
    const { paths, down, a } = await servingTwo(t);
    save({ a: { ...a, gateways: [], any_name: true, stamp: "old" } });
    const client = new Client({ retry: 0 });
    for (const away of ["", "/a/gateway", "/b"]) {
      down.clear();
      down.add(away);
      await client.call("x/y");
    }
    assert.deepEqual(paths, ["/a/gateway", "/b", "/a/gateway"].map((base) => base + "/v1/actors/x/y"));
  });

  for (const change of ["nothing", "a newer login", "damage", "read-only logins", "sudo"]) {
    test(`the next client has the latest servers, after ${change}`, async (t) => {
      const { down, a } = await servingTwo(t);
      const login = { ...a, gateways: [], any_name: true };
      const logins = save({ a: { ...login, stamp: "old" } });
      if (change === "read-only logins") fs.chmodSync(logins, 0o400);
      if (change === "sudo") t.mock.method(process, "geteuid", () => fs.statSync(logins).uid + 1);
      await new Client({ retry: 0 }).call("x/y");
      if (change === "a newer login") save({ a: { ...login, stamp: "later" } });
      if (change === "damage") {
        const digest = createHash("sha256").update(`${a.gateway}\n${ca}`).digest("hex"); // As in the command.
        const kept = join(dirname(logins), `servers-${digest.slice(0, 16)}`);
        fs.writeFileSync(kept, fs.readFileSync(kept).subarray(0, -1));
      }
      down.add("/a/gateway");
      const call = new Client({ retry: 0 }).call("x/y");
      await (change === "nothing" ? call : assert.rejects(call, { code: "connect" }));
      assert.equal(choose().saved.further.length, change === "nothing" ? 1 : 0);
    });
  }

  test("a client leaves a server in trouble", async (t) => {
    const { paths } = await servingTwo(t, (path) => path.startsWith("/a/"));
    const client = new Client({ retry: 0 });
    for (const n of [1, 2]) await client.call(`x/${n}`);
    assert.deepEqual(paths, ["/a/gateway/v1/actors/x/1", "/b/livez", "/b/v1/actors/x/1", "/b/v1/actors/x/2"]);
  });

  test("a call stays with the gateway where its key runs", async (t) => {
    const { paths } = await servingTwo(t, (path) => paths.length > 1 && path.startsWith("/a/"));
    await new Client().call("x/y", 1, { key: "k" });
    assert.deepEqual(paths, Array(2).fill("/a/gateway/v1/actors/x/y"));
  });

  test("behind one address, a client connects again", async (t) => {
    const { paths, a } = await servingTwo(t, () => paths.length < 3);
    save({ a: { ...a, gateways: [] } });
    await new Client({ retry: 0 }).call("x/y");
    assert.equal(paths.length, 3);
  });

  test("a client stays if no server is better", async (t) => {
    const { paths, down } = await servingTwo(t, () => true);
    t.mock.method(performance, "now", () => paths.length);
    down.add("/b");
    const client = new Client({ retry: 0 });
    for (const n of [1, 2]) await client.call(`x/${n}`);
    assert.deepEqual(paths, [...Array(7).fill("/a/gateway/v1/actors/x/1"), "/a/gateway/v1/actors/x/2"]);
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
