// Checks that an id, which may come from a browser, is the whole id of a run of one endpoint.

import { Denied, NotFound } from "./errors.js";
import type { Gateway } from "./gateway.js";
import type { Run } from "./runs.js";
import { newRunId } from "./start.js";
import { namesOf, type Target } from "./work.js";

const unknown = "run-not-found";

/** Returns the run of target with that whole id. All other ids get the same error. */
export async function findRun(gateway: Gateway, target: Target, id: unknown, signal?: AbortSignal): Promise<Run> {
  const [actor, endpoint] = namesOf(target);
  const text = typeof id === "string" ? id : "";
  const digits = text.replaceAll("-", "");
  const run = /^[\da-f]{32}$/i.test(digits) && await visibleRun(gateway, digits, signal); // A part of an id is easy to guess.
  if (run && run.endpoint.replace(/:exec$/, "") === endpoint && await isOf(run, actor)) return run;
  const detail = `no run of ${actor}/${endpoint} has the id ${JSON.stringify(text.slice(0, 40))}`;
  const hint = "give the whole id of a run of this endpoint; tandem runs lists them";
  throw new NotFound({ status: 404, code: unknown, detail, hint, begun: false });
}

/** Returns the run with that id, unless there is none that the client may see. */
async function visibleRun(gateway: Gateway, id: string, signal?: AbortSignal): Promise<Run | undefined> {
  const deadline = gateway.briefDeadline();
  const get = (id: string): Promise<Run | undefined> =>
    gateway.json<Run>({ method: "GET", path: ["runs", id], signal, deadline }).catch((error: unknown) => {
      if (error instanceof NotFound && error.code === unknown) return undefined;
      throw error;
    });
  try {
    return await get(id);
  } catch (error) {
    if (!(error instanceof Denied)) throw error;
    return get(newRunId()); // If this is not refused, too, the refusal was about the run of another owner.
  }
}

/** Reports whether run is for actor. Unless the queue has had it, the key of an entity may begin with the owner. */
async function isOf(run: Run, actor: string): Promise<boolean> {
  const [, kind, key] = /^entity:([^:]*):(.*)$/s.exec(actor)?.map(decodeURIComponent) ?? [];
  if (kind === undefined || key === undefined) return run.actor.name === actor;
  const [name, hash] = run.actor.name.split("%%"); // A long name is cut, and ends in the hash of the whole.
  for (const each of [key, `${run.by.split("/")[0] ?? ""}/${key}`]) {
    const address = `entity:${escapeAll(kind)}:${escapeAll(each)}`;
    if (hash === undefined ? address === name : run.actor.name.endsWith(await hashOf(address))) return true;
  }
  return false;
}

/** Writes a kind or a key as the cluster has it. */
function escapeAll(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);
}

async function hashOf(address: string): Promise<string> {
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(address)));
  return btoa(String.fromCharCode(...sum)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
