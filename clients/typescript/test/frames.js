// Plays the node for a worker.
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { after } from "node:test";
import { fileURLToPath } from "node:url";

/** Starts a worker, which ends with the test t, or with the file. */
export async function start(file, args, env, t = { after }) {
  const program = [fileURLToPath(new URL(file, import.meta.url)), ...args];
  const stdio = ["ignore", "ignore", "inherit", "pipe", "pipe"];
  const worker = spawn(process.execPath, program, { stdio, env: { ...process.env, TANDEM_WORKER: "1", ...env } });
  t.after(() => worker.kill());
  return connect(worker.stdio[3], worker.stdio[4]);
}

/** Talks to a worker through the other ends of its descriptors 3 and 4. */
export async function connect(calls, answers) {
  const frames = new EventEmitter(); // By the id of the job.
  let data = Buffer.alloc(0);
  answers.on("data", (chunk) => {
    data = Buffer.concat([data, chunk]);
    while (data.length >= 4 && data.length >= 4 + data.readUInt32BE()) {
      const end = 4 + data.readUInt32BE();
      const frame = JSON.parse(data.subarray(4, end));
      data = data.subarray(end);
      frames.emit(frame.id ?? frame.frame, frame);
    }
  });

  function send(frame) {
    const data = Buffer.from("size" + JSON.stringify(frame));
    data.writeUInt32BE(data.length - 4);
    calls.write(data);
  }

  let lastId = 0;

  /** Returns the last frame of a job, with its items. With a grace, it cancels the job at its first item. */
  function run(endpoint, arg, grace, members) {
    const [id, items] = [++lastId, []];
    const end = new Promise((resolve) => frames.on(id, (frame) => {
      if (frame.frame !== "message") return resolve({ ...frame, items });
      items.push(frame.value);
      if (grace) void cancel(grace);
    }));
    function cancel(grace = 60_000) {
      send({ frame: "cancel", id, grace_ms: grace, canceller: "ann", reason: "wrong input" });
      return end;
    }
    send({ frame: "call", id, endpoint, arg, ...members });
    return Object.assign(end, { cancel });
  }

  const [hello] = await once(frames, "hello");
  return { hello, run };
}
